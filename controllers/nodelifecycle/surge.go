package nodelifecycle

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/listening"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// surge is how a drain replaces the Pods of a ReplicaSet whose Deployment starts new Pods first.
type surge struct {
	rs       *appsv1.ReplicaSet
	limit    int           // the Deployment's maxSurge
	replaced []*corev1.Pod // those whose successors have been asked for
}

// surgeOf returns nil if a Pod must stop before its successor starts, or if nothing would be gained.
func surgeOf(r state.Reader, node *corev1.Node, pod *corev1.Pod) *surge {
	creator, top := tables.Owners(r, pod)
	rs, _ := creator.(*appsv1.ReplicaSet)
	d, _ := top.(*appsv1.Deployment)
	if rs == nil || d == nil || d.Spec.Strategy.RollingUpdate == nil {
		return nil
	}
	serves := podcontrol.Healthy(pod) && object.NodeReady(node)
	if !serves || podcontrol.IsPinned(r, pod) || volumes.WritesSingleNodeVolume(r, pod.Namespace, &pod.Spec) {
		return nil
	}
	replicas := int(ptr.Deref(d.Spec.Replicas, 1))
	limit, _ := intstr.GetScaledValueFromIntOrPercent(d.Spec.Strategy.RollingUpdate.MaxSurge, replicas, true)
	if limit == 0 {
		return nil
	}
	return &surge{rs: rs, limit: limit, replaced: slices.Collect(state.ListBy(r, tables.ReplacedPods, string(rs.UID)))}
}

// prepareDrain gets the successor of a Pod on a drained node ready. It reports whether the Pod may be evicted now.
func (p *evictionPass) prepareDrain(node *corev1.Node, pod *corev1.Pod) bool {
	s := surgeOf(p.tx, node, pod)
	isReplaced := !podcontrol.CountsAsReplica(pod)
	switch {
	case s == nil:
		return isReplaced || p.prepareSuccessor(pod)
	case isReplaced:
		return p.startingSuccessors(s, pod) < len(s.replaced)
	case len(s.replaced) < s.limit && p.prepareSuccessor(pod):
		p.changed++
		state.Edit(p.tx, state.KeyOf(pod), func(pod *corev1.Pod) {
			since := p.now.UTC().Format(time.RFC3339)
			metav1.SetMetaDataAnnotation(&pod.ObjectMeta, object.ReplacedSinceAnnotation, since)
		})
	}
	return false
}

// startingSuccessors counts the successors that cannot take over from an old Pod yet. One that no node can run does not
// count: the old Pod may be what is in its way, and the commit asks for the node to be empty.
func (p *evictionPass) startingSuccessors(s *surge, old *corev1.Pod) int {
	since := p.now
	for _, pod := range s.replaced {
		if at, _ := time.Parse(time.RFC3339, pod.Annotations[object.ReplacedSinceAnnotation]); at.Before(since) {
			since = at
		}
	}
	ports, _ := listening.ReachablePorts(old)
	starting := int(ptr.Deref(s.rs.Spec.Replicas, 1))
	for pod := range state.ListBy(p.tx, tables.PodsByOwner, string(s.rs.UID)) {
		if !podcontrol.CountsAsReplica(pod) {
			continue
		}
		if pod.CreationTimestamp.Time.Before(since) || podcontrol.IsUnschedulable(pod) || p.canTakeOver(s, pod, ports) {
			starting--
		}
	}
	return starting
}

// canTakeOver reports whether a successor is available, and listens on the ports of the Pod that it replaces.
func (p *evictionPass) canTakeOver(s *surge, pod *corev1.Pod, ports []int32) bool {
	wait, ready := podcontrol.AvailableIn(pod, object.Seconds(int64(s.rs.Spec.MinReadySeconds)), p.now)
	if ready && wait == 0 {
		wait = podcontrol.AwaitedPortOf(p.tx, pod, ports, p.now).Wait
	}
	return ready && !listening.JustOpened(pod) && !p.deferUntil(p.now.Add(wait))
}

// keepUndrainedPods takes back the requests for successors of Pods that may stay after all.
func (p *evictionPass) keepUndrainedPods() {
	for _, pod := range slices.Collect(state.ListBy(p.tx, tables.ReplacedPods, "")) {
		if node, ok := state.Get[*corev1.Node](p.tx, state.Key{Name: pod.Spec.NodeName}); ok {
			if _, evicted := podcontrol.DrainTime(pod, node); evicted {
				continue
			}
		}
		state.Edit(p.tx, state.KeyOf(pod), func(pod *corev1.Pod) {
			delete(pod.Annotations, object.ReplacedSinceAnnotation)
		})
	}
}

// addIfSuccessor adds the key for the Pods of a ReplicaSet that is replacing some of them.
func addIfSuccessor(r state.Reader, pod *corev1.Pod, add func(state.Key)) {
	if owner := metav1.GetControllerOfNoCopy(pod); owner != nil {
		for range state.ListBy(r, tables.ReplacedPods, string(owner.UID)) {
			add(evictionsKey)
			return
		}
	}
}
