package deployment

import (
	"cmp"
	"math"
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
)

// activeReplicaSets returns the ReplicaSets that have replicas.
func (r *deploymentSync) activeReplicaSets() []*appsv1.ReplicaSet {
	return slices.DeleteFunc(slices.Clone(r.replicaSets), func(rs *appsv1.ReplicaSet) bool { return replicas(rs) == 0 })
}

// isScalingEvent reports whether the Deployment was scaled since its active ReplicaSets were sized.
func (r *deploymentSync) isScalingEvent() bool {
	return slices.ContainsFunc(r.activeReplicaSets(), func(rs *appsv1.ReplicaSet) bool {
		desired, err := strconv.Atoi(rs.Annotations[desiredAnnotation])
		return err == nil && int32(desired) != r.desired()
	})
}

// recordScaleOnly marks all active ReplicaSets as sized for the Deployment's new scale, without scaling them. If a
// commit changes both template and scale, no further Pods of the old template may start.
func (r *deploymentSync) recordScaleOnly() {
	for _, rs := range r.activeReplicaSets() {
		r.setReplicas(rs, replicas(rs))
	}
}

// scale scales the ReplicaSets to the Deployment's new scale. A rollout in progress neither advances nor regresses.
func (r *deploymentSync) scale() {
	active := r.activeReplicaSets()
	switch {
	case len(r.replicaSets) == 0:
	case len(active) == 0:
		r.scaleOrAnnotate(cmp.Or(r.newRS, r.replicaSets[len(r.replicaSets)-1]), r.desired())
	case len(active) == 1:
		r.scaleOrAnnotate(active[0], r.desired())
	case r.isSaturated():
		for _, rs := range r.oldReplicaSets() {
			r.scaleOrAnnotate(rs, 0)
		}
	case r.isRollingUpdate():
		r.scaleProportionally(active)
	default:
		r.recordScaleOnly()
	}
}

// scaleOrAnnotate scales rs to n replicas. It updates the scale annotations even if rs already has that size.
func (r *deploymentSync) scaleOrAnnotate(rs *appsv1.ReplicaSet, n int32) {
	if replicas(rs) == n {
		r.setReplicas(rs, n)
		return
	}
	r.scaleReplicaSet(rs, n)
}

// isSaturated reports whether the current ReplicaSet is fully scaled up and all its Pods are available.
func (r *deploymentSync) isSaturated() bool {
	return r.newRS != nil && replicas(r.newRS) == r.desired() && r.pods.available(r.newRS) == r.desired() &&
		r.newRS.Annotations[desiredAnnotation] == strconv.Itoa(int(r.desired()))
}

// scaleProportionally distributes the added or removed replicas among the active ReplicaSets in proportion to their
// sizes, as Kubernetes does. The largest comes first and also gets the remainder. Among ReplicaSets of equal size, the
// newer comes first when replicas are added, and the older when they are removed.
func (r *deploymentSync) scaleProportionally(active []*appsv1.ReplicaSet) {
	allowed := int32(0)
	if r.desired() > 0 {
		allowed = r.desired() + r.maxSurge()
	}
	delta := allowed
	for _, rs := range active {
		delta -= replicas(rs)
	}
	slices.SortStableFunc(active, func(a, b *appsv1.ReplicaSet) int {
		age := byAge(a, b)
		if delta > 0 {
			age = -age
		}
		return cmp.Or(cmp.Compare(replicas(b), replicas(a)), age)
	})
	sizes := make([]int32, len(active))
	remainder := delta
	for i, rs := range active {
		share := r.proportion(rs)
		if delta > 0 {
			share = min(share, remainder)
		} else {
			share = max(share, remainder)
		}
		sizes[i] = replicas(rs) + share
		remainder -= share
	}
	sizes[0] = max(sizes[0]+remainder, 0)
	r.preserveHealthyPods(active, sizes)
	for i, rs := range active {
		r.scaleOrAnnotate(rs, sizes[i])
	}
}

// preserveHealthyPods moves replicas between the planned sizes of sets, so that enough healthy Pods remain to satisfy
// maxUnavailable. Kubernetes would stop healthy Pods proportionally, and keep the Pods of a broken template instead.
func (r *deploymentSync) preserveHealthyPods(sets []*appsv1.ReplicaSet, sizes []int32) {
	healthy := make([]int32, len(sets))
	shortfall := r.desired() - r.maxUnavailable()
	for i, rs := range sets {
		healthy[i] = r.pods.healthy(rs)
		shortfall -= min(healthy[i], sizes[i])
	}
	for to := range sets {
		for from := range sets {
			if n := min(shortfall, healthy[to]-sizes[to], sizes[from]-healthy[from]); n > 0 {
				sizes[to] += n
				sizes[from] -= n
				shortfall -= n
			}
		}
	}
}

// proportion returns by how much rs must change to keep its proportion.
func (r *deploymentSync) proportion(rs *appsv1.ReplicaSet) int32 {
	if r.desired() == 0 {
		return -replicas(rs)
	}
	before := intAnnotation(rs, maxAnnotation)
	if before == 0 {
		before = int64(r.d.Status.Replicas)
	}
	if before == 0 {
		return 0
	}
	size := float64(replicas(rs)) * float64(r.desired()+r.maxSurge()) / float64(before)
	return int32(math.Round(size)) - replicas(rs)
}
