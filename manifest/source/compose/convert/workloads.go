package convert

import (
	"maps"
	"math"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// addWorkloads adds the workload of each Pod.
func (c *converter) addWorkloads() {
	for _, s := range c.all {
		containerBuilder{c.report, c.output, s}.build()
		c.checkSchedule(s)
	}
	setOrder(c.report, c.all)
	for _, s := range c.all {
		if s.pod.owner == s {
			origins := podBuilder{c.report, c.output, s.pod, c.all}.build()
			workloadBuilder{c.report, c.output, s.pod}.build(origins)
		}
	}
}

// kind returns the kind of a Pod's workload.
func (p *pod) kind() string {
	switch {
	case p.owner.isScheduled():
		return "CronJob"
	case p.isJob():
		return "Job"
	case p.owner.deploy().Mode == "global" && !p.hasClaim():
		return "DaemonSet"
	}
	return "Deployment"
}

// isJob reports whether a Pod runs to completion.
func (p *pod) isJob() bool {
	completes := p.owner.mustComplete || p.owner.isScheduled() || p.owner.deploy().Mode == "replicated-job"
	return len(p.services) == 1 && completes
}

// workloadBuilder adds the workload of a Pod.
type workloadBuilder struct {
	*report
	*output
	*pod
}

// build takes the origins of the template's fields.
func (b workloadBuilder) build(origins map[string]project.Key) {
	meta := b.meta(b.owner.name)
	meta.Labels, meta.Annotations = b.selector(b.owner), b.annotations
	var workload object.Object
	switch b.kind() {
	case "CronJob":
		workload, origins = b.cronJob(meta), b.owner.cronJobOrigins(origins)
	case "Job":
		workload = b.job(meta)
	case "DaemonSet":
		workload = b.daemonSet(meta)
	default:
		workload = b.deployment(meta)
	}
	b.noteObstacles()
	o := b.add(workload, b.owner.key)
	maps.Copy(o.Origins, origins)
	o.Origins["metadata.annotations["+object.AfterAnnotation+"]"] = b.owner.key.Child("depends_on")
	o.Origins["spec.replicas"] = b.owner.scaleKey()
	o.Origins["spec.strategy"] = b.owner.key.Child("deploy", "update_config")
}

func (b workloadBuilder) deployment(meta metav1.ObjectMeta) *appsv1.Deployment {
	d := &appsv1.Deployment{ObjectMeta: meta}
	d.Annotations[object.RollOnConfigAnnotation] = "true"
	b.annotateOverlap(d)
	d.Spec = appsv1.DeploymentSpec{
		Replicas:        new(clamp32(int64(b.owner.GetScale()))),
		Selector:        &metav1.LabelSelector{MatchLabels: b.selector(b.owner)},
		Template:        b.template,
		Strategy:        b.strategy(),
		MinReadySeconds: b.owner.updateDelay(),
	}
	if slowest := b.secondsUntilUnhealthy() + int64(d.Spec.MinReadySeconds); slowest >= defaultDeadlineSeconds {
		d.Spec.ProgressDeadlineSeconds = new(clamp32(slowest + defaultDeadlineSeconds))
	}
	return d
}

const defaultDeadlineSeconds = int64(object.ProgressDeadline / time.Second)

func (b workloadBuilder) daemonSet(meta metav1.ObjectMeta) *appsv1.DaemonSet {
	d := &appsv1.DaemonSet{ObjectMeta: meta}
	d.Annotations[object.RollOnConfigAnnotation] = "true"
	d.Spec = appsv1.DaemonSetSpec{
		Selector:        &metav1.LabelSelector{MatchLabels: b.selector(b.owner)},
		Template:        b.template,
		MinReadySeconds: b.owner.updateDelay(),
	}
	surge, unavailable := b.updateLimits()
	d.Spec.UpdateStrategy.RollingUpdate = &appsv1.RollingUpdateDaemonSet{MaxSurge: &surge, MaxUnavailable: &unavailable}
	return d
}

func (b workloadBuilder) job(meta metav1.ObjectMeta) *batchv1.Job {
	j := &batchv1.Job{ObjectMeta: meta}
	j.Spec.Template = b.template
	j.Spec.Template.Spec.RestartPolicy, j.Spec.BackoffLimit = corev1.RestartPolicyNever, new(int32(0))
	if policy := b.owner.restartPolicy(b.report); policy.condition != dockeropts.RestartNo {
		j.Spec.Template.Spec.RestartPolicy = corev1.RestartPolicyOnFailure
		j.Spec.BackoffLimit = new(ptr.Deref(policy.retries, math.MaxInt32))
	}
	if replicas := clamp32(int64(b.owner.GetScale())); replicas != 1 {
		j.Spec.Completions, j.Spec.Parallelism = &replicas, &replicas
	}
	return j
}

func clamp32(n int64) int32 { return int32(min(n, math.MaxInt32)) }
