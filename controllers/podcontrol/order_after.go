package podcontrol

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// after searches the dependencies in a workload's AfterAnnotation, and theirs. A dependency that the commit does not
// change has rolled out long ago, so only this search keeps the order of the workloads before and after it.
func (s *waitSearch) after(id tables.WorkloadID) *wait {
	source := s.sourceOf(id)
	if source == nil || s.searched[id] {
		return nil
	}
	for _, d := range source.Order().Dependencies() {
		if s.searched == nil {
			s.searched = map[tables.WorkloadID]bool{}
		}
		s.searched[id] = true
		dependency := idOfDependency(id.Key.Namespace, d)
		if why := s.awaitDependency(dependency, d); why != nil {
			return why
		}
		if why := s.after(dependency); why != nil {
			return why
		}
	}
	return nil
}

func idOfDependency(namespace string, d object.Dependency) tables.WorkloadID {
	return tables.WorkloadID{Kind: d.Kind, Key: state.Key{Namespace: namespace, Name: d.Name}}
}

// sourceOf returns the Source of a workload, or nil if Git does not declare it.
func (s *waitSearch) sourceOf(id tables.WorkloadID) *object.Source {
	kind, ok := workloadKinds[id.Kind]
	if !ok {
		return nil
	}
	return tables.Source(s, kind, id.Key)
}

// awaitDependency is awaitSource with the options of a dependency.
func (s *waitSearch) awaitDependency(id tables.WorkloadID, d object.Dependency) *wait {
	source := s.sourceOf(id)
	if source == nil {
		return nil
	}
	if d.Started && !d.Optional && s.holdsAllConnections(id) {
		return &wait{id: id, until: untilStarted}
	}
	why := s.awaitSource(source)
	if why == nil || s.reachesNewPods(id) {
		return nil
	}
	if !d.Started && !d.Optional {
		return why
	}
	workload, rollout := s.rolloutOf(id)
	hasRun := source.Run() != "" && tables.ResultOf(s, source) != nil
	switch {
	case hasRun, d.Optional && rollout.Observed && rollout.Failed != "":
		return nil
	case !d.Started:
		return why
	case workload != nil && !rollout.Held && s.startedPods(workload) >= max(rollout.Desired, 1):
		return nil
	}
	return &wait{id: id, until: untilStarted}
}

// holdsAllConnections reports whether a Compose service is being replaced, and its new Pod listens on nothing yet. A
// dependent that stopped now could not finish the requests that wait for it.
func (s *waitSearch) holdsAllConnections(id tables.WorkloadID) bool {
	if !traffic.ReplacementIn(state.ListBy(s, tables.SlicesByService, id.Key.String())).IsUnderWay() {
		return false
	}
	workload, _ := s.rolloutOf(id)
	if workload == nil {
		return false
	}
	for pod := range tables.PodsOf(s, workload) {
		ports, known := listening.ReachablePorts(pod)
		if pod.DeletionTimestamp == nil && known && len(ports) == 0 {
			return true
		}
	}
	return false
}

// startedPods counts the Pods of a workload's newest template whose containers have started.
func (s *waitSearch) startedPods(workload object.Object) (n int32) {
	isNewest := newestTemplateMatcher(workload)
	rolls := slices.Contains(object.RollingKinds(), object.KindOf(workload).Kind)
	for pod := range tables.PodsOf(s, workload) {
		if (!rolls || isNewest(pod)) && pod.DeletionTimestamp == nil && containersStarted(pod) {
			n++
		}
	}
	return n
}

// containersStarted reports whether each container of a Pod has been started, even if it has exited since.
func containersStarted(pod *corev1.Pod) bool {
	neverRan := func(c corev1.ContainerStatus) bool {
		return c.State.Running == nil && c.State.Terminated == nil && c.LastTerminationState.Terminated == nil
	}
	statuses := pod.Status.ContainerStatuses
	return len(statuses) > 0 && !slices.ContainsFunc(statuses, neverRan)
}
