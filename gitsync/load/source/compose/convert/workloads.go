package convert

import (
	"fmt"
	"maps"
	"math"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/project"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// addNamespace adds the project's Namespace.
func (c *converter) addNamespace() {
	namespace := &corev1.Namespace{ObjectMeta: c.meta(c.Namespace)}
	namespace.APIVersion, namespace.Kind = "v1", "Namespace"
	namespace.Namespace = ""
	c.namespace = c.add(namespace, nil)
}

// addWorkloads adds the workload of each Pod.
func (c *converter) addWorkloads() {
	for _, s := range c.services {
		c.setContainer(s)
	}
	c.setOrder()
	for _, s := range c.services {
		if s.pod.owner == s {
			c.addWorkload(s.pod)
		}
	}
}

// kindOf returns the kind of a Pod's workload.
func (c *converter) kindOf(p *pod) string {
	switch {
	case c.isJob(p):
		return "Job"
	case p.owner.deploy().Mode == "global" && !p.hasClaim():
		return "DaemonSet"
	}
	return "Deployment"
}

// isJob reports whether a Pod runs to completion.
func (c *converter) isJob(p *pod) bool {
	return len(p.services) == 1 && (p.owner.mustComplete || p.owner.deploy().Mode == "replicated-job")
}

func (c *converter) addWorkload(p *pod) {
	c.keepImageVolumes(p)
	origins := c.finishTemplate(p)
	meta := c.meta(p.owner.name)
	meta.Labels, meta.Annotations = c.selector(p.owner), p.annotations
	var workload any
	switch c.kindOf(p) {
	case "Job":
		workload = c.job(p, meta)
	case "DaemonSet":
		workload = c.daemonSet(p, meta)
	default:
		workload = c.deployment(p, meta)
	}
	o := c.add(workload, p.owner.key)
	maps.Copy(o.Origins, origins)
	o.Origins["metadata.annotations["+object.AfterAnnotation+"]"] = p.owner.key.Child("depends_on")
	o.Origins["spec.replicas"] = p.owner.scaleKey()
	o.Origins["spec.strategy"] = p.owner.key.Child("deploy", "update_config")
}

// finishTemplate gives a template its containers and options. It returns their origins within the workload.
func (c *converter) finishTemplate(p *pod) map[string]project.Key {
	spec, origins := &p.template.Spec, map[string]project.Key{}
	spec.EnableServiceLinks, spec.AutomountServiceAccountToken = new(false), new(false)
	c.setSharedSettings(p)
	for _, s := range c.startOrder(p) {
		c.setRole(s)
		list, field := &spec.Containers, "containers"
		if s.isInit() {
			list, field = &spec.InitContainers, "initContainers"
		}
		path := fmt.Sprintf("spec.template.spec.%s[%d]", field, len(*list))
		*list = append(*list, s.container)
		origins[path] = s.key
		for field, key := range s.origins {
			origins[path+"."+field] = key
		}
		options := map[string]string{}
		s.options.Annotate(options, s.name)
		for name, value := range options {
			p.template.Annotations[name] = value
			origins[annotationPath(name)] = s.optionKey(name)
		}
	}
	for field, key := range p.origins {
		origins["spec.template."+field] = key
	}
	p.options.Annotate(p.template.Annotations)
	return origins
}

func annotationPath(name string) string { return "spec.template.metadata.annotations[" + name + "]" }

func (c *converter) deployment(p *pod, meta metav1.ObjectMeta) *appsv1.Deployment {
	d := &appsv1.Deployment{ObjectMeta: meta}
	d.APIVersion, d.Kind = "apps/v1", "Deployment"
	d.Annotations[object.RollOnConfigAnnotation] = "true"
	d.Spec = appsv1.DeploymentSpec{
		Replicas:        new(clamp32(int64(p.owner.GetScale()))),
		Selector:        &metav1.LabelSelector{MatchLabels: c.selector(p.owner)},
		Template:        p.template,
		Strategy:        c.strategy(p),
		MinReadySeconds: p.owner.updateDelay(),
	}
	if slowest := p.secondsUntilUnhealthy() + int64(d.Spec.MinReadySeconds); slowest >= defaultDeadlineSeconds {
		d.Spec.ProgressDeadlineSeconds = new(clamp32(slowest + defaultDeadlineSeconds))
	}
	return d
}

const defaultDeadlineSeconds = int64(object.ProgressDeadline / time.Second)

func (c *converter) daemonSet(p *pod, meta metav1.ObjectMeta) *appsv1.DaemonSet {
	d := &appsv1.DaemonSet{ObjectMeta: meta}
	d.APIVersion, d.Kind = "apps/v1", "DaemonSet"
	d.Annotations[object.RollOnConfigAnnotation] = "true"
	d.Spec = appsv1.DaemonSetSpec{
		Selector:        &metav1.LabelSelector{MatchLabels: c.selector(p.owner)},
		Template:        p.template,
		MinReadySeconds: p.owner.updateDelay(),
	}
	surge, unavailable := c.updateLimits(p)
	d.Spec.UpdateStrategy.RollingUpdate = &appsv1.RollingUpdateDaemonSet{MaxSurge: &surge, MaxUnavailable: &unavailable}
	return d
}

func (c *converter) job(p *pod, meta metav1.ObjectMeta) *batchv1.Job {
	j := &batchv1.Job{ObjectMeta: meta}
	j.APIVersion, j.Kind = "batch/v1", "Job"
	j.Spec.Template = p.template
	j.Spec.Template.Spec.RestartPolicy, j.Spec.BackoffLimit = corev1.RestartPolicyNever, new(int32(0))
	if policy := c.restartPolicy(p.owner); policy.condition != object.RestartNo {
		j.Spec.Template.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
		j.Spec.BackoffLimit = new(ptr.Deref(policy.retries, math.MaxInt32))
	}
	if replicas := clamp32(int64(p.owner.GetScale())); replicas != 1 {
		j.Spec.Completions, j.Spec.Parallelism = &replicas, &replicas
	}
	return j
}

func clamp32(n int64) int32 { return int32(min(n, math.MaxInt32)) }
