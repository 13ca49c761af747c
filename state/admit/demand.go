package admit

import (
	"fmt"

	appsv1 "k8s.io/api/apps/v1"
	autoscalingv2 "k8s.io/api/autoscaling/v2"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/object"
)

// Live is what only a cluster knows about the use of quotas. The zero value knows nothing.
type Live struct {
	// Nodes are the nodes that have joined. They decide how many Pods a DaemonSet has.
	Nodes []*corev1.Node
	// Claims are the claims that exist without being declared, such as those that a StatefulSet has left behind.
	Claims []*corev1.PersistentVolumeClaim
}

// demand is what one object, or all of its Pods, use of their namespace's quotas.
type demand struct {
	by    Declared    // without a Path if it is not declared
	pod   *corev1.Pod // nil unless this is the demand of Pods
	use   corev1.ResourceList
	count string // says how many Pods there are and why; may be ""
}

// workloadID identifies a workload within a repository.
type workloadID struct{ kind, namespace, name string }

// claimRange is the set of claims that a StatefulSet creates from one template.
type claimRange struct {
	first, count int
	declared     int  // how many of them the repository declares by themselves
	shrinks      bool // claims outside the range are deleted
}

// tally works out the demands in the namespaces that have quotas.
type tally struct {
	*repository
	live         Live
	defaultClass string                    // the StorageClass of claims that name none
	maxReplicas  map[workloadID]int        // of workloads that have an autoscaler
	claimRanges  map[[2]string]*claimRange // by namespace, and the claims' name without the ordinal
	demands      map[string][]demand       // by namespace
}

func (r *repository) tally(live Live) map[string][]demand {
	t := &tally{repository: r, live: live, demands: map[string][]demand{}}
	t.findScales()
	t.findClaimRanges()
	for _, d := range r.all {
		if len(r.quotas[d.Object.GetNamespace()]) > 0 {
			t.count(d)
		}
	}
	for _, claim := range live.Claims {
		if from, within := t.rangeOf(claim); !within && (from == nil || !from.shrinks) {
			t.add(demand{by: Declared{Object: claim}, use: usage(claim, t.defaultClass)})
		}
	}
	return t.demands
}

// findScales finds the autoscalers and the default StorageClass.
func (t *tally) findScales() {
	for _, d := range t.all {
		switch o := d.Object.(type) {
		case *autoscalingv2.HorizontalPodAutoscaler:
			id := workloadID{o.Spec.ScaleTargetRef.Kind, o.Namespace, o.Spec.ScaleTargetRef.Name}
			put(&t.maxReplicas, id, max(t.maxReplicas[id], int(o.Spec.MaxReplicas)))
		case *storagev1.StorageClass:
			isDefault := object.IsDefaultClass(o) && o.Name != object.DefaultStorageClass
			if isDefault && (t.defaultClass == "" || o.Name < t.defaultClass) {
				t.defaultClass = o.Name
			}
		}
	}
	if t.defaultClass == "" {
		t.defaultClass = object.DefaultStorageClass
	}
}

// findClaimRanges finds the claims that StatefulSets create, so that none of them is counted twice.
func (t *tally) findClaimRanges() {
	for _, d := range t.all {
		set, ok := d.Object.(*appsv1.StatefulSet)
		if !ok {
			continue
		}
		replicas, _ := t.replicas(set, nil)
		retention := ptr.Deref(set.Spec.PersistentVolumeClaimRetentionPolicy,
			appsv1.StatefulSetPersistentVolumeClaimRetentionPolicy{})
		for i := range set.Spec.VolumeClaimTemplates {
			put(&t.claimRanges, rangeKey(set, i), &claimRange{
				first:   object.FirstOrdinal(set),
				count:   replicas,
				shrinks: retention.WhenScaled == appsv1.DeletePersistentVolumeClaimRetentionPolicyType,
			})
		}
	}
	for _, d := range t.all {
		if claim, ok := d.Object.(*corev1.PersistentVolumeClaim); ok {
			if from, within := t.rangeOf(claim); within {
				from.declared++
			}
		}
	}
}

func rangeKey(set *appsv1.StatefulSet, template int) [2]string {
	return [2]string{set.Namespace, set.Spec.VolumeClaimTemplates[template].Name + "-" + set.Name}
}

// rangeOf returns the range whose claims are named like this one, or nil, and whether the claim's ordinal is within it.
func (t *tally) rangeOf(claim *corev1.PersistentVolumeClaim) (from *claimRange, within bool) {
	name, ordinal, ok := object.SplitOrdinal(claim.Name)
	if from = t.claimRanges[[2]string{claim.Namespace, name}]; !ok || from == nil {
		return nil, false
	}
	return from, ordinal >= from.first && ordinal < from.first+from.count
}

func (t *tally) add(d demand) {
	namespace := d.by.Object.GetNamespace()
	t.demands[namespace] = append(t.demands[namespace], d)
}

// count adds the demands of a declared object: its own, with those of the objects that it creates, and that of its
// Pods.
func (t *tally) count(d Declared) {
	kind := object.KindOf(d.Object)
	own := demand{by: d, use: corev1.ResourceList{}}
	if kind.Kind != "Pod" {
		own.use = usage(d.Object, t.defaultClass)
	}
	if spec, _ := object.PodSpec(d.Object); spec != nil {
		pods := demand{by: d, pod: t.podOf(d.Object, spec), use: corev1.ResourceList{}}
		var n int
		n, pods.count = t.replicas(d.Object, pods.pod)
		add(pods.use, podUsage(pods.pod), n)
		t.add(pods)
		for _, claim := range ephemeralClaims(d.Object) {
			add(own.use, usage(claim.PersistentVolumeClaim, t.defaultClass), n)
		}
	}
	if kind.Workload != nil && !kind.Workload.MakesPods() {
		made, _ := object.ByGVK(kind.Workload.Makes)
		own.use[countOf(made)] = number(1)
	}
	if set, ok := d.Object.(*appsv1.StatefulSet); ok {
		for i := range set.Spec.VolumeClaimTemplates {
			claims := t.claimRanges[rangeKey(set, i)]
			add(own.use, usage(&set.Spec.VolumeClaimTemplates[i], t.defaultClass), claims.count-claims.declared)
		}
	}
	t.add(own)
}

// replicas returns how many Pods an object runs at most, outside of rollouts, and says so in words. pod is one of them;
// only DaemonSets need it.
func (t *tally) replicas(obj object.Object, pod *corev1.Pod) (n int, words string) {
	kind := object.KindOf(obj)
	switch o := obj.(type) {
	case *corev1.Pod:
		return 1, ""
	case *appsv1.DaemonSet:
		n = daemonNodes(pod, t.live.Nodes)
		return n, podsText(n) + ", one per node"
	case *batchv1.Job:
		n = parallelPods(&o.Spec)
	case *batchv1.CronJob:
		if !ptr.Deref(o.Spec.Suspend, false) {
			n = parallelPods(&o.Spec.JobTemplate.Spec)
		}
	default:
		n = int(kind.Workload.Rollout(obj).Wanted)
		// An autoscaler leaves a workload with zero replicas alone.
		if most, scaled := t.maxReplicas[workloadID{kind.Kind, obj.GetNamespace(), obj.GetName()}]; scaled && n > 0 {
			return most, podsText(most) + ", its autoscaler's maxReplicas"
		}
	}
	return n, podsText(n)
}

func parallelPods(job *batchv1.JobSpec) int {
	if ptr.Deref(job.Suspend, false) {
		return 0
	}
	parallelism := ptr.Deref(job.Parallelism, 1)
	return int(min(parallelism, ptr.Deref(job.Completions, parallelism)))
}

func podsText(n int) string {
	if n == 1 {
		return "1 Pod"
	}
	return fmt.Sprintf("%d Pods", n)
}
