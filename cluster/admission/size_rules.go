package admission

import (
	"slices"

	autoscalingv2 "k8s.io/api/autoscaling/v2"
	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	resourcehelper "k8s.io/component-helpers/resource"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// sizeRules are what a namespace's LimitRanges and ResourceQuotas allow the Pods of one workload. A commit is checked
// only with the declared sizes, so an autoscaler may use what these leave.
type sizeRules struct {
	declared *corev1.Pod
	ranges   []*corev1.LimitRange
	quotas   []*corev1.ResourceQuota
	replicas int      // the most Pods that the workload has, outside of rollouts
	others   []demand // of the other Pods in the namespace
}

func sizeRulesFor(r state.Reader, workload object.Object, declared *corev1.Pod) *sizeRules {
	namespace := workload.GetNamespace()
	rules := &sizeRules{
		declared: declared,
		ranges:   slices.Collect(state.List[*corev1.LimitRange](r, namespace)),
		quotas:   slices.Collect(state.List[*corev1.ResourceQuota](r, namespace)),
		replicas: 1,
	}
	if len(rules.quotas) == 0 {
		return rules
	}
	live := LiveState{Nodes: slices.Collect(state.List[*corev1.Node](r, ""))}
	for _, d := range indexRepository(declaredIn(r, namespace)).demandsByNamespace(live)[namespace] {
		count := d.usage[countPods]
		switch {
		case d.pod == nil:
		case d.source.Object.GetUID() == workload.GetUID():
			rules.replicas = max(1, int(count.Value()))
		default:
			rules.others = append(rules.others, withLargestPod(r, d, int(count.Value())))
		}
	}
	return rules
}

// declaredIn returns the objects that decide how much of a namespace's quotas its Pods use.
func declaredIn(r state.Reader, namespace string) (all []Declared) {
	kinds := append(object.Workloads(),
		object.KindFor[*schedulingv1.PriorityClass](), object.KindFor[*nodev1.RuntimeClass](),
		object.KindFor[*corev1.LimitRange](), object.KindFor[*corev1.ResourceQuota](),
		object.KindFor[*autoscalingv2.HorizontalPodAutoscaler]())
	for _, kind := range kinds {
		scope := ""
		if kind.Namespaced {
			scope = namespace
		}
		for obj := range state.ListKind(r, kind, scope) {
			if metav1.GetControllerOfNoCopy(obj) == nil {
				all = append(all, Declared{Object: obj})
			}
		}
	}
	for pod := range state.ListBy(r, tables.OrphanPods, namespace) {
		if pod.GenerateName == "" { // otherwise a workload is about to adopt it
			all = append(all, Declared{Object: pod})
		}
	}
	return all
}

// withLargestPod raises a demand of n Pods as if all were as large as the largest one that the workload has now.
func withLargestPod(r state.Reader, d demand, n int) demand {
	for pod := range tables.PodsOf(r, d.source.Object) {
		usage := corev1.ResourceList{}
		addScaled(usage, podUsage(pod), n)
		for name, amount := range usage {
			d.usage[name] = larger(d.usage[name], amount)
		}
	}
	return d
}

// brokenBy names a LimitRange or ResourceQuota that does not allow the workload's Pods to be like pod, or returns "".
func (s *sizeRules) brokenBy(pod *corev1.Pod) string {
	for _, l := range s.ranges {
		if slices.ContainsFunc(l.Spec.Limits, func(item corev1.LimitRangeItem) bool { return violates(pod, &item) }) {
			return "LimitRange " + l.Name
		}
	}
	for _, quota := range s.quotas {
		if matchesScopes(quota, pod) && s.exceeds(quota, pod) {
			return "ResourceQuota " + quota.Name
		}
	}
	return ""
}

func violates(pod *corev1.Pod, item *corev1.LimitRangeItem) bool {
	switch item.Type {
	case corev1.LimitTypeContainer:
		return slices.ContainsFunc(pod.Spec.Containers, func(c corev1.Container) bool {
			return len(violations(item, c.Resources)) > 0
		})
	case corev1.LimitTypePod:
		return len(violations(item, totalResources(pod))) > 0
	}
	return false
}

// totalResources returns the resources of a Pod, as a LimitRange counts them.
func totalResources(pod *corev1.Pod) corev1.ResourceRequirements {
	options := resourcehelper.PodResourcesOptions{ExcludeOverhead: true}
	return corev1.ResourceRequirements{
		Requests: resourcehelper.PodRequests(pod, options),
		Limits:   resourcehelper.PodLimits(pod, options),
	}
}

// exceeds reports whether a quota is too low for a resource of which pod uses more than is declared.
func (s *sizeRules) exceeds(quota *corev1.ResourceQuota, pod *corev1.Pod) bool {
	own, total := podUsage(pod), corev1.ResourceList{}
	addScaled(total, own, s.replicas)
	for _, d := range s.others {
		if matchesScopes(quota, d.pod) {
			addScaled(total, d.usage, 1)
		}
	}
	var declared corev1.ResourceList
	if matchesScopes(quota, s.declared) {
		declared = podUsage(s.declared)
	}
	for name, hard := range quota.Spec.Hard {
		name = canonical(name)
		if used := own[name]; used.Cmp(declared[name]) > 0 && hard.Cmp(total[name]) < 0 {
			return true
		}
	}
	return false
}
