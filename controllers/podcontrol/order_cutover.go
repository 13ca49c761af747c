package podcontrol

import (
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// awaitOtherOverlaps returns the wait of an Overlap whose new Pods work, for one whose new Pods do not, or nil. Its own
// deadline must not run meanwhile, or the commit would fail for the wrong service.
func awaitOtherOverlaps(r state.Reader, workload object.Object) *wait {
	own, ok := asOverlap(r, workload)
	if !ok || own.hasFailingPod() {
		return nil
	}
	for _, other := range Overlaps(r, workload.GetNamespace()) {
		delaysSwitch := own.isReady() && !other.isReady() && !other.HasSwitched()
		delaysStop := own.HasSwitched() && other.HasSwitched() && other.hasFailingPod()
		if delaysSwitch || delaysStop {
			return &wait{id: tables.IDOf(other.Deployment), until: untilWorks}
		}
	}
	return nil
}

func asOverlap(r state.Reader, workload object.Object) (Overlap, bool) {
	if d, isDeployment := workload.(*appsv1.Deployment); isDeployment {
		return overlapOf(r, d)
	}
	return Overlap{}, false
}

func (o Overlap) hasFailingPod() bool { return slices.ContainsFunc(o.New, responses.IsFailing) }

// awaitSwitch returns the wait of a Compose service that stops first, for the switch of its project, or nil. It does
// not wait if the others may need its new version.
func (s *waitSearch) awaitSwitch(workload object.Object) *wait {
	kind := object.KindOf(workload)
	isService := tables.ProjectName(kind.Workload.Template(workload)) != ""
	if !isService || !slices.Contains(object.RollingKinds(), kind.Kind) {
		return nil
	}
	var awaited *wait
	isDependent := false
	for _, o := range Overlaps(s, workload.GetNamespace()) {
		id := tables.IDOf(o.Deployment)
		switch {
		case id == s.waiter || s.dependsOn(id, s.waiter):
			return nil
		case o.HasSwitched():
			continue
		case awaited == nil || !o.isReady():
			awaited = &wait{id: id, until: untilSwitched}
		}
		isDependent = isDependent || s.dependsOn(s.waiter, id)
	}
	for pod := range tables.PodsOf(s, workload) {
		if awaited != nil && MayWork(pod) && (isDependent || !mayBeBackingService(pod)) {
			return awaited
		}
	}
	return nil
}

// mayBeBackingService reports whether a Pod is a server from a registry, such as a database. Others often need one
// without saying so in depends_on.
func mayBeBackingService(pod *corev1.Pod) bool {
	ports, known := listening.ReachablePorts(pod)
	isBuilt := slices.ContainsFunc(object.PodImages(&pod.Spec), object.IsBuiltImage)
	return !isBuilt && (!known || len(ports) > 0)
}

// dependsOn reports whether a workload is among the dependencies of another one, or among theirs.
func (s *waitSearch) dependsOn(dependent, needed tables.WorkloadID) bool {
	found := []tables.WorkloadID{dependent}
	for i := 0; i < len(found); i++ {
		source := s.sourceOf(found[i])
		if source == nil {
			continue
		}
		for _, d := range source.Order().Dependencies() {
			if id := idOfDependency(dependent.Key.Namespace, d); !slices.Contains(found, id) {
				found = append(found, id)
			}
		}
	}
	return slices.Contains(found[1:], needed)
}

// reachesNewPods reports whether the waiter's new Pods would reach those of a dependency that is in a cutover, and all
// of those work. Before the switch, only Pods that are themselves on standby reach them.
func (s *waitSearch) reachesNewPods(dependency tables.WorkloadID) bool {
	workload, rollout := s.rolloutOf(dependency)
	if workload == nil {
		return false
	}
	stages := []Stage{StageTrial, StageDone}
	waiter, _ := s.rolloutOf(s.waiter)
	if _, ok := asOverlap(s, waiter); ok {
		stages = append(stages, StageReady)
	}
	working := int32(0)
	for pod := range tables.PodsOf(s, workload) {
		if slices.Contains(stages, StageOf(pod)) && Healthy(pod) && HasNewestTemplate(s, pod) {
			working++
		}
	}
	return working >= max(rollout.Desired, 1)
}

// StartsAfterSwitch reports whether an Overlap cannot start its new Pods until another one has switched. It may depend
// on a one-off service, for example, that needs the other one's new version.
func (o Overlap) StartsAfterSwitch(r state.Reader) bool {
	s := &waitSearch{Reader: r}
	var seen []tables.WorkloadID
	for why := findWait(r, o.Deployment); why != nil && !slices.Contains(seen, why.id); {
		seen = append(seen, why.id)
		awaited, _ := s.rolloutOf(why.id)
		if awaited == nil {
			return false
		}
		if other, ok := asOverlap(r, awaited); ok && other.isReady() {
			return true
		}
		why = findWait(r, awaited)
	}
	return false
}
