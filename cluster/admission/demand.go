package admission

import (
	"cmp"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// LiveState holds the inputs to quota usage that only a running cluster knows. The zero value means that there is no
// cluster.
type LiveState struct {
	// Nodes are the nodes that have joined. They decide how many Pods a DaemonSet has.
	Nodes []*corev1.Node
	// Claims are the claims that exist without being declared, such as claims that a StatefulSet has left behind.
	Claims []*corev1.PersistentVolumeClaim
}

// demand is the quota usage of one object, or of all its Pods.
type demand struct {
	source   Declared    // the object; Path is "" if the object is not declared
	pod      *corev1.Pod // nil unless this is the demand of Pods
	usage    corev1.ResourceList
	podCount string // says how many Pods there are and why; may be ""
}

// workloadID identifies a workload within a repository.
type workloadID struct{ kind, namespace, name string }

// claimRange is the set of claims that a StatefulSet creates from one template.
type claimRange struct {
	first, count       int
	declared           int  // number of claims in the range that the repository declares explicitly
	deletesOnScaleDown bool // claims outside the range are deleted
}

// demandCounter computes the demands in the namespaces that have quotas.
type demandCounter struct {
	*repository
	live         LiveState
	defaultClass string                    // the StorageClass of claims that name none
	maxReplicas  map[workloadID]int        // maxReplicas of each workload that has an autoscaler
	claimRanges  map[[2]string]*claimRange // keyed by namespace and claim name without the ordinal
	demands      map[string][]demand       // by namespace
}

func (r *repository) demandsByNamespace(live LiveState) map[string][]demand {
	c := &demandCounter{repository: r, live: live, demands: map[string][]demand{}}
	c.findAutoscalersAndDefaultClass()
	c.findClaimRanges()
	for _, d := range r.all {
		if len(r.quotas[d.Object.GetNamespace()]) > 0 {
			c.addDemandsOf(d)
		}
	}
	for _, claim := range live.Claims {
		if claims, within := c.rangeOf(claim); !within && (claims == nil || !claims.deletesOnScaleDown) {
			c.add(demand{source: Declared{Object: claim}, usage: objectUsage(claim, c.defaultClass)})
		}
	}
	return c.demands
}

// findAutoscalersAndDefaultClass finds the autoscalers and the default StorageClass.
func (c *demandCounter) findAutoscalersAndDefaultClass() {
	for _, d := range c.all {
		switch o := d.Object.(type) {
		case *autoscalingv2.HorizontalPodAutoscaler:
			id := workloadID{o.Spec.ScaleTargetRef.Kind, o.Namespace, o.Spec.ScaleTargetRef.Name}
			put(&c.maxReplicas, id, max(c.maxReplicas[id], int(o.Spec.MaxReplicas)))
		case *storagev1.StorageClass:
			isDefault := provision.IsDefaultClass(o) && o.Name != provision.DefaultStorageClass
			if isDefault && (c.defaultClass == "" || o.Name < c.defaultClass) {
				c.defaultClass = o.Name
			}
		}
	}
	c.defaultClass = cmp.Or(c.defaultClass, provision.DefaultStorageClass)
}

// findClaimRanges finds the claims that StatefulSets create, so that none of them is counted twice.
func (c *demandCounter) findClaimRanges() {
	for _, d := range c.all {
		set, ok := d.Object.(*appsv1.StatefulSet)
		if !ok {
			continue
		}
		replicas, _ := c.replicas(set, nil)
		retention := ptr.Deref(set.Spec.PersistentVolumeClaimRetentionPolicy,
			appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{})
		for i := range set.Spec.VolumeClaimTemplates {
			put(&c.claimRanges, rangeKey(set, i), &claimRange{
				first:              object.FirstOrdinal(set),
				count:              replicas,
				deletesOnScaleDown: retention.WhenScaled == appsv1.DeletePersistentVolumeClaimRetentionPolicyType,
			})
		}
	}
	for _, d := range c.all {
		if claim, ok := d.Object.(*corev1.PersistentVolumeClaim); ok {
			if claims, within := c.rangeOf(claim); within {
				claims.declared++
			}
		}
	}
}

func rangeKey(set *appsv1.StatefulSet, template int) [2]string {
	return [2]string{set.Namespace, set.Spec.VolumeClaimTemplates[template].Name + "-" + set.Name}
}

// rangeOf returns the range that matches the claim's name, or nil. within reports whether the claim's ordinal is in
// that range.
func (c *demandCounter) rangeOf(claim *corev1.PersistentVolumeClaim) (claims *claimRange, within bool) {
	name, ordinal, ok := object.SplitOrdinal(claim.Name)
	claims = c.claimRanges[[2]string{claim.Namespace, name}]
	if !ok || claims == nil {
		return nil, false
	}
	return claims, ordinal >= claims.first && ordinal < claims.first+claims.count
}

func (c *demandCounter) add(d demand) {
	namespace := d.source.Object.GetNamespace()
	c.demands[namespace] = append(c.demands[namespace], d)
}

// addDemandsOf adds two demands for a declared object. One covers its Pods. The other covers the object itself and all
// other objects that it creates.
func (c *demandCounter) addDemandsOf(d Declared) {
	kind := object.KindOf(d.Object)
	own := demand{source: d, usage: corev1.ResourceList{}}
	if kind.Kind != "Pod" {
		own.usage = objectUsage(d.Object, c.defaultClass)
	}
	if spec, _ := object.PodSpec(d.Object); spec != nil {
		pods := demand{source: d, pod: c.admittedPod(d.Object, spec), usage: corev1.ResourceList{}}
		var n int
		n, pods.podCount = c.replicas(d.Object, pods.pod)
		addScaled(pods.usage, podUsage(pods.pod), n)
		c.add(pods)
		for _, claim := range ephemeralClaims(d.Object) {
			addScaled(own.usage, objectUsage(claim.PersistentVolumeClaim, c.defaultClass), n)
		}
	}
	if kind.Workload != nil && !kind.Workload.CreatesPods() {
		childKind, _ := object.ByGVK(kind.Workload.ChildKind)
		own.usage[countResourceName(childKind)] = countQuantity(1)
	}
	if set, ok := d.Object.(*appsv1.StatefulSet); ok {
		for i := range set.Spec.VolumeClaimTemplates {
			claims := c.claimRanges[rangeKey(set, i)]
			perClaim := objectUsage(&set.Spec.VolumeClaimTemplates[i], c.defaultClass)
			addScaled(own.usage, perClaim, claims.count-claims.declared)
		}
	}
	c.add(own)
}

// replicas returns how many Pods an object runs at most, outside of rollouts, and a description of that number. pod is
// a sample Pod, and is needed only for a DaemonSet.
func (c *demandCounter) replicas(obj object.Object, pod *corev1.Pod) (n int, description string) {
	kind := object.KindOf(obj)
	switch o := obj.(type) {
	case *corev1.Pod:
		return 1, ""
	case *appsv1.DaemonSet:
		n = countDaemonNodes(pod, c.live.Nodes)
		return n, podsText(obj, n) + ", one per node"
	case *batchv1.Job:
		n = parallelPods(&o.Spec)
	case *batchv1.CronJob:
		if !ptr.Deref(o.Spec.Suspend, false) {
			n = parallelPods(&o.Spec.JobTemplate.Spec)
		}
	default:
		n = int(kind.Workload.Rollout(obj).Desired)
		// An autoscaler leaves a workload with zero replicas alone.
		if limit, scaled := c.maxReplicas[workloadID{kind.Kind, obj.GetNamespace(), obj.GetName()}]; scaled && n > 0 {
			return limit, podsText(obj, limit) + ", its autoscaler's maxReplicas"
		}
	}
	return n, podsText(obj, n)
}

func parallelPods(job *batchv1.JobSpec) int {
	if ptr.Deref(job.Suspend, false) {
		return 0
	}
	parallelism := ptr.Deref(job.Parallelism, 1)
	return int(min(parallelism, ptr.Deref(job.Completions, parallelism)))
}

func podsText(workload object.Object, n int) string {
	return display.Plural(n, wording.For(workload).Text(wording.Pod))
}
