package health

import (
	"iter"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// An entrance is a workload of a Compose project that a route sends to. What it depends on lies behind it.

// layersBehind yields what a workload depends on, then what that depends on, and so on.
func layersBehind(view state.Reader, entrance object.Object) iter.Seq[[]object.Object] {
	return func(yield func([]object.Object) bool) {
		seen := map[Ref]bool{RefOf(entrance): true}
		for layer := []object.Object{entrance}; len(layer) > 0; {
			var next []object.Object
			for _, workload := range layer {
				for _, d := range object.OrderOf(workload).Dependencies() {
					ref := Ref{Kind: d.Kind, Namespace: entrance.GetNamespace(), Name: d.Name}
					if obj := objectOf(view, ref); obj != nil && isLongRunning(ref) && !seen[ref] {
						seen[ref] = true
						next = append(next, obj)
					}
				}
			}
			if layer = next; !yield(layer) {
				return
			}
		}
	}
}

// PodsBehind returns the Pods that answer for the pages of an entrance. failures is what routers report of them in
// responses.Report.Behind, by address.
//
// If several Pods were replaced together, the pages count against the nearest. An entrance that is new itself shares
// the blame with an application, but not with a database, which a rollback could otherwise stop (P18).
func PodsBehind(view state.Reader, entrance object.Object, failures map[string]*responses.Failure) (all []*corev1.Pod) {
	hasFailed := func(pod *corev1.Pod) bool {
		failure := failures[pod.Status.PodIP]
		return failure != nil && failure.NeverServed
	}
	isNew := false
	for pod := range podsOf(view, entrance) {
		isNew = isNew || hasFailed(pod)
	}
	for layer := range layersBehind(view, entrance) {
		for _, workload := range layer {
			for pod := range podsOf(view, workload) {
				if !isNew || !mayBeDatabase(view, pod) {
					all = append(all, pod)
				}
			}
		}
		if slices.ContainsFunc(all, hasFailed) {
			break
		}
	}
	return all
}

// mayBeDatabase reports whether a Pod has a volume to itself, and is not built from the repository.
func mayBeDatabase(view state.Reader, pod *corev1.Pod) bool {
	isBuilt := func(c corev1.Container) bool { return object.IsBuiltImage(c.Image) }
	hasData := len(volumes.ExclusiveClaims(view, pod.Namespace, &pod.Spec)) > 0
	return hasData && !slices.ContainsFunc(pod.Spec.Containers, isBuilt)
}

// EntrancesOf returns the workloads of a Service if they are entrances.
func (c *Comparison) EntrancesOf(svc *corev1.Service) []object.Object {
	return c.snapshot.entrancesOf(svc)
}

func (s *snapshot) entrancesOf(svc *corev1.Service) (entrances []object.Object) {
	if tables.ProjectName(svc) == "" || !s.hasRoute(RefOf(svc)) {
		return nil
	}
	for _, ref := range selectedWorkloads(s.inputs, svc) {
		entrances = append(entrances, objectOf(s.view, ref))
	}
	return entrances
}

// isBehindEntrance reports whether the pages of an entrance check a workload.
func (s *snapshot) isBehindEntrance(workload object.Object) bool {
	isWorkload := func(other object.Object) bool { return RefOf(other) == RefOf(workload) }
	for svc := range state.List[*corev1.Service](s.view, workload.GetNamespace()) {
		for _, entrance := range s.entrancesOf(svc) {
			if slices.ContainsFunc(slices.Concat(slices.Collect(layersBehind(s.view, entrance))...), isWorkload) {
				return true
			}
		}
	}
	return false
}
