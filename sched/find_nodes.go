package sched

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const reasonExcluded = "node(s) can't take the volume"

// FindNodes chooses a node for the new volumes of each request, as Bind would for the request's Pod if those volumes
// could be anywhere. The Pods that use the volumes now do not count, and none is preempted. Volumes take only the space
// that they use, so a disk that is smaller than their capacity is a last resort. It is a volumes.FindNodesFunc.
func FindNodes(r state.Reader, requests []volumes.NodeRequest) []volumes.NodeChoice {
	if len(requests) == 0 {
		return nil
	}
	v := newUncachedView(r)
	choices := make([]volumes.NodeChoice, len(requests))
	for i := range requests {
		choices[i] = v.findNodeFor(&requests[i])
	}
	return choices
}

func (v *clusterView) findNodeFor(request *volumes.NodeRequest) volumes.NodeChoice {
	p := &corev1.Pod{}
	if request.Pod != nil {
		p.ObjectMeta, p.Spec = request.Pod.ObjectMeta, request.Pod.Spec
		p.UID, p.DeletionTimestamp, p.Spec.NodeName = "", nil, "" // It stands for a Pod that does not exist yet.
	}
	v.applyNominations(p)
	v.applyReservations(p)
	users := v.usersOf(request.Replaced)
	for _, pi := range users {
		v.setReserved(pi, false)
	}
	i, reasons := v.findNode(v.incomingFor(p, request, request.Bytes))
	if i < 0 {
		i, reasons = v.findNode(v.incomingFor(p, request, 0))
	}
	for _, pi := range users {
		v.setReserved(pi, true)
	}
	if i < 0 {
		return volumes.NodeChoice{Why: reasons.message(wording.For(p), len(v.nodes))}
	}
	if request.Pod != nil {
		if owner := ownerOf(p); owner != "" {
			v.scorer.siblings.addPod(owner, int32(i))
		}
		v.addReservation(p, int32(i)).claims = request.Replaced
	}
	return volumes.NodeChoice{Node: v.nodes[i].object.Name}
}

// usersOf returns the Pods that take room, and use one of the claims.
func (s *nodeSet) usersOf(claims []state.Key) []*podInfo {
	return slices.DeleteFunc(s.allPods(), func(pi *podInfo) bool { return !pi.present || !usesAny(pi.pod, claims) })
}

// incomingFor is like preFilter for the Pod of a request. It excludes nodes whose disk is smaller than minDisk.
func (v *clusterView) incomingFor(p *corev1.Pod, request *volumes.NodeRequest, minDisk int64) *incomingPod {
	in := v.newIncomingPod(p)
	claims := futureVolumesOf(v.current, p, request.Replaced)
	in.class = v.restrict(in.class, func(node *corev1.Node) string {
		for _, feature := range request.Features {
			if !object.HasFeature(node, feature) {
				return "node(s) lack the feature " + feature
			}
		}
		disk, known := node.Status.Capacity[provision.VolumesDisk]
		isTooSmall := known && disk.Value() < minDisk
		isFull := object.NodeCondition(node, corev1.NodeDiskPressure).Status == corev1.ConditionTrue
		if slices.Contains(request.Exclude, node.Name) || isTooSmall || isFull {
			return reasonExcluded
		}
		return claims.filter(node)
	})
	in.interPod = v.counts.interPodRulesOf(in)
	return in
}

// futureVolumesOf returns what will restrict the node of p once the replaced claims have new volumes. It omits what
// only delays the Pod, such as the present users of a volume.
func futureVolumesOf(r state.Reader, p *corev1.Pod, replaced []state.Key) *podVolumes {
	keys := slices.Clone(replaced)
	for _, name := range provision.Claims(p) {
		if key := (state.Key{Namespace: p.Namespace, Name: name}); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	s := &podVolumes{}
	for _, key := range keys {
		if claim, ok := state.Get[*corev1.PersistentVolumeClaim](r, key); ok {
			if c, restricts := futureClaim(r, claim, slices.Contains(replaced, key)); restricts {
				s.claims = append(s.claims, c)
			}
		}
	}
	return s
}

func futureClaim(r state.Reader, claim *corev1.PersistentVolumeClaim, replaced bool) (c claimInfo, restricts bool) {
	c.claim = claim
	task := tables.Transfer(r, state.KeyOf(claim))
	switch {
	case !replaced && task != nil && task.Spec.NewVolume != nil:
		c.volume = task.Spec.NewVolume
		return c, true
	case replaced || task != nil && task.Spec.Type != object.TaskRebind:
		c.provisioningClass, _, restricts = volumes.ClassOf(r, claim)
		return c, restricts
	case task != nil:
		c.volume, restricts = state.Get[*corev1.PersistentVolume](r, state.Key{Name: task.Spec.Volume})
		return c, restricts
	}
	c.volume = volumeOf(r, claim)
	if c.volume != nil {
		return c, !volumes.IsLost(r, c.volume) // A lost volume will be restored next to the others.
	}
	blocked := findVolume(r, &c)
	return c, blocked == "" && len(c.missingNodes) == 0
}
