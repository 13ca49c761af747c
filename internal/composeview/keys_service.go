package composeview

import (
	"cmp"
	"fmt"
	"math"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// defaultStopSeconds is Docker's time between the stop signal and SIGKILL.
const defaultStopSeconds = 10

// readService reads a workload. The keys of other services that use its network begin with services.NAME.
func (r reader) readService() {
	template := object.KindOf(r.obj).Workload.Template(r.obj)
	options, _ := object.PodOptionsOf(template.Annotations) // validated
	for c := range object.Containers(&template.Spec) {
		own, prefix := r, ""
		own.Keys = Keys{}
		own.readContainer(template, c)
		if c.Name != r.obj.GetName() {
			prefix = "services." + r.nameOf("Service", c.Name) + "."
			own.set("network_mode", "service:"+PartOf(r.obj).Name)
		}
		for key, value := range own.Keys {
			r.Keys[prefix+key] = value
		}
	}
	r.readNetworking(template, options)
	r.readMetadata(template)
	r.readDependencies()
	r.readDeploy()
	r.readPlacement(&template.Spec)
	if template.Spec.HostPID {
		r.set("pid", "host")
	} else if ptr.Deref(template.Spec.ShareProcessNamespace, false) {
		r.set("pid", "shared")
	}
	if template.Spec.HostIPC {
		r.set("ipc", "host")
	}
}

func (r reader) readMetadata(template *corev1.PodTemplateSpec) {
	for name, value := range template.Labels {
		if !strings.Contains(name, "mainstay.dev/") && !strings.Contains(name, "job-name") &&
			!strings.Contains(name, "controller-uid") {
			r.Keys["labels."+name] = value
		}
	}
	for name, value := range template.Annotations {
		switch {
		case name == "kubectl.kubernetes.io/restartedAt":
			r.set("x-mainstay.restarted_at", value)
		case !strings.Contains(name, ".mainstay.dev/") && !IsDerived("spec.template."+annotationField(name)):
			r.Keys["annotations."+name] = value
		}
	}
}

func (r reader) readDependencies() {
	for _, entry := range object.SplitList(r.obj.GetAnnotations()[object.AfterAnnotation]) {
		d, _ := object.ParseDependency(entry) // validated
		key, condition := "depends_on."+r.nameOf(d.Kind, d.Name), "service_healthy"
		if d.Started {
			condition = "service_started"
		} else if d.Kind == "Job" {
			condition = "service_completed_successfully"
		}
		r.set(key, condition)
		r.set(key+".restart", d.Restart)
		if d.Optional {
			r.Keys[key+".required"] = false
		}
	}
}

// Mode returns the deploy.mode of a kind of workload.
func Mode(kind string) string {
	return cmp.Or(map[string]string{"DaemonSet": "global", "Job": "replicated-job"}[kind], "replicated")
}

func (r reader) readDeploy() {
	switch w := r.obj.(type) {
	case *appsv1.Deployment:
		replicas := ptr.Deref(w.Spec.Replicas, 1)
		r.Keys["deploy.replicas"] = replicas
		r.set("deploy.update_config.delay", duration(w.Spec.MinReadySeconds))
		if update := w.Spec.Strategy.RollingUpdate; update != nil {
			r.setUpdateOrder(update.MaxSurge, update.MaxUnavailable)
		} else if replicas > 1 {
			r.Keys["deploy.update_config.parallelism"] = 0
		}
	case *appsv1.DaemonSet:
		r.set("deploy.update_config.delay", duration(w.Spec.MinReadySeconds))
		if update := w.Spec.UpdateStrategy.RollingUpdate; update != nil {
			r.setUpdateOrder(update.MaxSurge, update.MaxUnavailable)
		}
	case *batchv1.Job:
		r.Keys["deploy.replicas"], r.Keys["restart"] = ptr.Deref(w.Spec.Completions, 1), object.RestartNo
		if w.Spec.Template.Spec.RestartPolicy == corev1.RestartPolicyOnFailure {
			retries := unless(ptr.Deref(w.Spec.BackoffLimit, 0), math.MaxInt32)
			r.set("restart", strings.TrimSuffix(fmt.Sprint(object.RestartOnFailure, ":", retries), ":0"))
		}
	}
}

func (k Keys) setUpdateOrder(surge, unavailable *intstr.IntOrString) {
	added, stopped := ptr.Deref(surge, intstr.IntOrString{}).IntVal, ptr.Deref(unavailable, intstr.IntOrString{}).IntVal
	if added > 0 {
		k.set("deploy.update_config.order", "start-first")
	}
	if step := max(added, stopped); step > 1 {
		k["deploy.update_config.parallelism"] = unless(step, math.MaxInt16) // 0 is all at once
	}
}

func (r reader) readPlacement(spec *corev1.PodSpec) {
	var constraints, preferences []string
	affinity := ptr.Deref(spec.Affinity, corev1.Affinity{})
	required := ptr.Deref(affinity.NodeAffinity, corev1.NodeAffinity{}).RequiredDuringSchedulingIgnoredDuringExecution
	for _, term := range ptr.Deref(required, corev1.NodeSelector{}).NodeSelectorTerms {
		for _, e := range term.MatchExpressions {
			switch value := strings.Join(e.Values, ","); {
			case e.Operator != corev1.NodeSelectorOpIn:
				constraints = append(constraints, nodeAttribute(e.Key)+" != "+value)
			case e.Key == corev1.LabelArchStable:
				r.set("platform", "linux/"+value)
			default:
				constraints = append(constraints, nodeAttribute(e.Key)+" == "+value)
			}
		}
	}
	for _, spread := range spec.TopologySpreadConstraints {
		preferences = append(preferences, "spread: "+nodeAttribute(spread.TopologyKey))
	}
	r.set("deploy.placement.constraints", constraints)
	r.set("deploy.placement.preferences", preferences)
	if affinity.PodAntiAffinity != nil {
		r.set("deploy.placement.max_replicas_per_node", 1)
	}
	r.set("x-mainstay.node", spec.NodeSelector[corev1.LabelHostname])
}

// nodeAttribute returns the name that constraints have for a label of nodes.
func nodeAttribute(label string) string {
	return cmp.Or(map[string]string{
		corev1.LabelHostname:   "node.hostname",
		corev1.LabelOSStable:   "node.platform.os",
		corev1.LabelArchStable: "node.platform.arch",
	}[label], "node.labels."+label)
}
