package load

import (
	"fmt"
	"slices"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// scaleFacts are the places that the checks of autoscalers point at.
type scaleFacts struct {
	replicas position   // of a workload's spec.replicas
	target   position   // of an autoscaler's spec.scaleTargetRef.name
	metrics  []position // of each of an autoscaler's metrics
}

// scaleFactsOf returns the facts of an autoscaler, or of a workload that declares replicas. Otherwise it returns nil.
func scaleFactsOf(obj object.Object, v *value) *scaleFacts {
	if a, ok := obj.(*autoscalingv2.HorizontalPodAutoscaler); ok {
		f := &scaleFacts{metrics: make([]position, len(a.Spec.Metrics))}
		_, f.target, _ = v.place("spec.scaleTargetRef.name")
		for i := range f.metrics {
			_, f.metrics[i], _ = v.place(metricField(i))
		}
		return f
	}
	if at, replicas := v.get("spec").find("replicas"); replicas != nil && replicas.form != formNull {
		return &scaleFacts{replicas: at.position}
	}
	return nil
}

func metricField(i int) string { return fmt.Sprintf("spec.metrics[%d]", i) }

// scaleTarget returns the identity of the workload that d scales. ok is false if d is not a valid autoscaler.
func scaleTarget(d located) (id identity, ok bool) {
	a, ok := d.Object.(*autoscalingv2.HorizontalPodAutoscaler)
	if !ok {
		return id, false
	}
	kind, ok := object.ScaleTarget(a)
	id = identity{kind: kind.Kind, namespace: d.id.namespace, name: a.Spec.ScaleTargetRef.Name}
	return id, ok && id.name != ""
}

// autoscalers checks each autoscaler against its workload and the cluster's settings.
func (c *cross) autoscalers(all []located, missed *unread) {
	withDefaults := map[string]bool{} // the namespaces in which a LimitRange may add requests
	for _, d := range all {
		if _, ok := d.Object.(*corev1.LimitRange); ok {
			withDefaults[d.id.namespace] = true
		}
	}
	for _, d := range all {
		id, ok := scaleTarget(d)
		if !ok {
			continue
		}
		c.prometheusMetrics(d, missed)
		target, declared := c.byIdentity[id]
		if !declared {
			if !missed.mayDeclare(id.kind, id.name) {
				const text = "%s %s is not declared in the repository: add it, or correct the name"
				c.add(d.problem(d.facts.scale.target, "spec.scaleTargetRef.name", text, id.kind, id.shown()))
			}
			continue
		}
		if f := target.facts.scale; f != nil {
			const text = "is also set by %s at %s: remove replicas here; the Pods that run are kept"
			c.add(target.problem(f.replicas, "spec.replicas", text, d.title(), d.place()))
		}
		c.resourceMetrics(d, target, withDefaults[id.namespace] || missed.mayDeclareAny("LimitRange"))
	}
}

// prometheusMetrics reports an autoscaler's Pods and External metrics if the cluster has no Prometheus.
func (c *cross) prometheusMetrics(d located, missed *unread) {
	if cluster := c.settings(); cluster != nil && cluster.Spec.Prometheus != nil || missed.mayDeclareAny("Cluster") {
		return
	}
	for i, m := range d.Object.(*autoscalingv2.HorizontalPodAutoscaler).Spec.Metrics {
		if m.Pods != nil || m.External != nil {
			const text = "Pods and External metrics come from Prometheus: set spec.prometheus.url of the Cluster in %s"
			c.add(d.problem(d.facts.scale.metrics[i], metricField(i), text, clusterFile))
		}
	}
}

// resourceMetrics reports metrics that need a container or a request which the workload lacks.
func (c *cross) resourceMetrics(d, target located, requestsByDefault bool) {
	spec, _ := object.PodSpec(target.Object)
	for i, m := range d.Object.(*autoscalingv2.HorizontalPodAutoscaler).Spec.Metrics {
		name, container := object.MetricResource(&m)
		if name != corev1.ResourceCPU && name != corev1.ResourceMemory {
			continue
		}
		at := d.facts.scale.metrics[i]
		containers := object.MeasuredContainers(spec, container)
		if len(containers) == 0 && container != "" {
			const text = "%s (%s) has no container %q"
			c.add(d.problem(at, metricField(i), text, target.title(), target.place(), object.Shorten(container)))
		}
		if goal, _ := object.MetricTarget(&m); goal.AverageUtilization == nil || requestsByDefault {
			continue
		}
		if j := slices.IndexFunc(containers, lacksRequest(name)); j >= 0 {
			const text = "utilization is a percentage of the request, but container %q of %s (%s) requests no %s: " +
				"set resources.requests.%[4]s there, or use a target of type AverageValue"
			lacking := object.Shorten(containers[j].Name)
			c.add(d.problem(at, metricField(i), text, lacking, target.title(), target.place(), name))
		}
	}
}

// lacksRequest returns a test for containers that request nothing of a resource. A request defaults to the limit.
func lacksRequest(name corev1.ResourceName) func(*corev1.Container) bool {
	return func(c *corev1.Container) bool {
		_, requested := c.Resources.Requests[name]
		_, limited := c.Resources.Limits[name]
		return !requested && !limited
	}
}

// autoscalerNotes returns a note for each further autoscaler of a workload. That works, but is usually a mistake.
func autoscalerNotes(all []located) (notes []object.Problem) {
	first := map[identity]located{}
	for _, d := range all {
		id, ok := scaleTarget(d)
		if !ok {
			continue
		}
		other, taken := first[id]
		if !taken {
			first[id] = d
			continue
		}
		const text = "%s %s is also scaled by %s at %s: the higher replica count wins; check the name, or merge the two"
		notes = append(notes, d.problem(d.facts.scale.target, "spec.scaleTargetRef.name", text,
			id.kind, id.shown(), other.title(), other.place()))
	}
	return notes
}

// upgradeAutoscaler converts an autoscaler from autoscaling/v1 or v2beta2 to v2. It returns other objects unchanged.
func upgradeAutoscaler(v *value) *value {
	version := v.get("apiVersion")
	from := textOf(version)
	if textOf(v.get("kind")) != "HorizontalPodAutoscaler" || from != "autoscaling/v1" && from != "autoscaling/v2beta2" {
		return v
	}
	v = cloneOf(v)
	v.set("apiVersion", &value{form: formText, text: "autoscaling/v2", position: version.position})
	const cpuField = "targetCPUUtilizationPercentage"
	at, percent := v.get("spec").find(cpuField)
	if from != "autoscaling/v1" || percent == nil || v.get("spec").get("metrics") != nil {
		return v
	}
	spec := cloneOf(v.get("spec"))
	spec.remove(cpuField)
	if percent.form != formNull {
		spec.set("metrics", cpuMetrics(percent, at.position))
	}
	v.set("spec", spec)
	return v
}

// cpuMetrics returns the value of spec.metrics for a target of cpu utilization, as if it were written at one position.
func cpuMetrics(percent *value, at position) *value {
	tagged := func(key, text, field string, content *value) *value {
		v := &value{form: formObject, position: at}
		v.set(key, &value{form: formText, text: text, position: at})
		v.set(field, content)
		return v
	}
	target := tagged("type", "Utilization", "averageUtilization", percent)
	metric := tagged("type", "Resource", "resource", tagged("name", "cpu", "target", target))
	return &value{form: formList, position: at, items: []*value{metric}}
}
