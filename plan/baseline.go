package plan

import (
	"iter"
	"math"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	schedulingv1 "k8s.io/api/scheduling/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/internal/dockerjoin"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon/esapi"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Baseline returns what is unavailable as the plan's revision becomes active. The plan must already be applied in r.
// previous is the revision that it replaces, or nil. A revision inherits the effects of one that has not converged.
func (p *Plan) Baseline(r state.Reader, previous *object.Revision) (b object.Baseline) {
	// An older server that activates a revision again would keep its earlier baseline.
	if previous == nil || tables.Level(r) < object.HealthLevel {
		return b
	}
	b.Namespaces, b.Confined = p.reach(r, previous)
	inherited := previous.Baseline().Unaffected
	var changes *changeIndex // most commits find nothing unavailable
	for obj, timedOut := range unavailable(r) {
		if changes == nil {
			changes = p.indexChanges(r)
		}
		id := object.BaselineID(obj)
		wasUnaffected := previous.Status.Phase == object.RevisionConverged || slices.Contains(inherited, id)
		switch {
		case wasUnaffected && len(b.Unaffected) < object.MaxBaseline && !changes.affect(obj):
			b.Unaffected = append(b.Unaffected, id)
		case timedOut && len(b.Retried) < object.MaxBaseline && changes.mayRepair(obj):
			b.Retried = append(b.Retried, id)
		}
	}
	return b
}

// reach returns the namespaces that have changed since the last converged revision. isConfined is false if the changes
// may reach further: they are cluster-scoped, transfer volumes, or can preempt Pods.
func (p *Plan) reach(r state.Reader, previous *object.Revision) (namespaces []string, isConfined bool) {
	inherited := previous.Baseline()
	if previous.Status.Phase == object.RevisionConverged {
		inherited = object.Baseline{Confined: true}
	}
	names := sets.New(inherited.Namespaces...)
	for i := range p.Changes {
		switch c := &p.Changes[i]; {
		case c.Action == Record:
		case !c.Kind.Namespaced || requestedPriority(r, c.After) > math.MinInt32:
			return nil, false
		default:
			names.Insert(c.Key.Namespace)
		}
	}
	if !inherited.Confined || len(p.transfers) > 0 || len(names) > object.MaxBaseline {
		return nil, false
	}
	return sets.List(names), true
}

// RollbackBaseline returns the baseline of the revision that a rollback reactivates. Whatever has failed may now be
// repaired. What the failed revision did not affect, its rollback does not affect either.
func RollbackBaseline(r state.Reader, failed *object.Revision) (b object.Baseline) {
	if tables.Level(r) < object.HealthLevel {
		return b
	}
	undone, _ := tables.BaselineOf(r, failed, nil) // it was readable for the verdict
	b.Unaffected, b.Scope = undone.Unaffected, undone.Scope
	for _, e := range undone.Expected {
		if !e.New {
			e.Lines = nil
			b.Expected = append(b.Expected, e)
		}
	}
	for obj, timedOut := range unavailable(r) {
		if timedOut && len(b.Retried) < object.MaxBaseline {
			b.Retried = append(b.Retried, object.BaselineID(obj))
		}
	}
	return b
}

// unavailable yields the workloads and standalone Pods that lack availability, and the claims that have yet to grow.
// The second value reports whether the object's own status says that it has failed.
func unavailable(r state.Reader) iter.Seq2[object.Object, bool] {
	return func(yield func(object.Object, bool) bool) {
		for _, kind := range object.Workloads() {
			for obj := range state.ListKind(r, kind, "") {
				if _, isJob := obj.(*batchv1.Job); isJob || metav1.GetControllerOfNoCopy(obj) != nil {
					continue
				}
				rollout := kind.Workload.Rollout(obj)
				failed := rollout.Failed != ""
				isUnavailable := rollout.Available < rollout.Desired || failed || cannotJoin(r, obj)
				if isUnavailable && !yield(obj, failed) {
					return
				}
			}
		}
		for pod := range state.ListBy(r, tables.PodsByOwner, "") {
			if !podstatus.PodReady(pod) && pod.Status.Phase != corev1.PodSucceeded && !yield(pod, false) {
				return
			}
		}
		for claim := range state.List[*corev1.PersistentVolumeClaim](r, "") {
			if volumes.IsGrowing(claim) && !yield(claim, volumes.ResizeError(claim) != "") {
				return
			}
		}
	}
}

// cannotJoin reports whether a Pod of a Compose service fails to join a network of Docker. Such a Pod stays ready.
func cannotJoin(r state.Reader, workload object.Object) bool {
	if tables.ProjectName(workload) == "" {
		return false
	}
	for pod := range tables.PodsOf(r, workload) {
		if dockerjoin.HasFailed(pod) {
			return true
		}
	}
	return false
}

// changeIndex answers what a plan affects.
type changeIndex struct {
	reader     state.Reader
	objects    map[objectID]bool
	resources  map[string]bool // the resources of the changed objects, such as "nodes"
	namespaces map[string]bool
	priority   int32 // the highest priority that a changed workload asks for
}

func (p *Plan) indexChanges(r state.Reader) *changeIndex {
	x := &changeIndex{
		reader:     r,
		objects:    map[objectID]bool{},
		resources:  map[string]bool{},
		namespaces: map[string]bool{},
		priority:   math.MinInt32,
	}
	for i := range p.Changes {
		change := &p.Changes[i]
		if change.Action == Record {
			continue
		}
		x.objects[objectID{change.Kind.Resource, change.Key}] = true
		x.resources[change.Kind.Resource] = true
		x.namespaces[change.Key.Namespace] = true
		x.priority = max(x.priority, requestedPriority(r, change.After))
		if e, ok := change.After.(*esapi.ExternalSecret); ok {
			x.objects[objectID{"secrets", state.Key{Namespace: e.Namespace, Name: e.TargetName()}}] = true
		}
	}
	for _, transfer := range p.transfers {
		if !transfer.accepts {
			x.objects[objectID{"persistentvolumeclaims", transfer.claim}] = true
		}
	}
	return x
}

// requestedPriority returns the value of the PriorityClass that a workload or a Pod names. It returns the lowest
// priority for any other object, and for nil.
func requestedPriority(r state.Reader, obj object.Object) int32 {
	if obj == nil {
		return math.MinInt32
	}
	spec, _ := object.PodSpec(obj)
	if spec == nil || spec.PriorityClassName == "" {
		return math.MinInt32
	}
	if class, ok := state.Get[*schedulingv1.PriorityClass](r, state.Key{Name: spec.PriorityClassName}); ok {
		return class.Value
	}
	return math.MaxInt32 // a system class
}

func (x *changeIndex) has(resource, namespace, name string) bool {
	return x.objects[objectID{resource, state.Key{Namespace: namespace, Name: name}}]
}

// affect reports whether the plan changes an object, or anything that its Pods depend on.
func (x *changeIndex) affect(obj object.Object) bool {
	if x.has(object.KindOf(obj).Resource, obj.GetNamespace(), obj.GetName()) {
		return true
	}
	switch obj.(type) {
	case *corev1.PersistentVolumeClaim: // restarting any of its Pods lets it grow
		return x.namespaces[obj.GetNamespace()] || x.resources["storageclasses"]
	case *appsv1.DaemonSet:
		if x.resources["nodes"] || x.resources["runtimeclasses"] {
			return true
		}
	}
	spec, _ := object.PodSpec(obj)
	return x.affectSpec(obj.GetNamespace(), spec) || slices.ContainsFunc(x.podsOf(obj), x.affectPod)
}

// mayRepair is like affect, but assumes that any change may make room for an unscheduled Pod.
func (x *changeIndex) mayRepair(obj object.Object) bool {
	unscheduled := func(pod *corev1.Pod) bool { return pod.Spec.NodeName == "" }
	return x.affect(obj) || len(x.objects) > 0 && slices.ContainsFunc(x.podsOf(obj), unscheduled)
}

func (x *changeIndex) podsOf(obj object.Object) (pods []*corev1.Pod) {
	if pod, ok := obj.(*corev1.Pod); ok {
		return []*corev1.Pod{pod}
	}
	for pod := range tables.PodsOf(x.reader, obj) {
		pods = append(pods, pod)
	}
	return pods
}

// affectSpec reports whether the plan changes a ConfigMap, Secret or ServiceAccount that a spec refers to.
func (x *changeIndex) affectSpec(namespace string, spec *corev1.PodSpec) bool {
	for ref := range podspec.References(spec) {
		if ref.Kind == "Secret" && x.has("secrets", namespace, ref.Name) ||
			ref.Kind == "ConfigMap" && x.has("configmaps", namespace, ref.Name) {
			return true
		}
	}
	return x.has("serviceaccounts", namespace, podspec.AccountOf(spec))
}

// schedulingResources lists what decides whether and where an unscheduled Pod can run.
var schedulingResources = []string{
	"nodes", "persistentvolumes", "storageclasses", "priorityclasses", "runtimeclasses", "limitranges",
}

// affectPod reports whether the plan changes a Pod's node, claims or registry credentials, or how it is scheduled. It
// also affects a ready Pod that it may preempt.
func (x *changeIndex) affectPod(pod *corev1.Pod) bool {
	if pod.Labels[object.ComposeProjectLabel] != "" && x.has("namespaces", "", pod.Namespace) {
		return true // It has the project's node, and what it adopts.
	}
	for c := range podspec.Containers(&pod.Spec) {
		if dockerjoin.HasFailed(pod) && x.has("services", pod.Namespace, c.Name) {
			return true // It has the names on the network.
		}
	}
	for _, claim := range provision.Claims(pod) {
		if x.has("persistentvolumeclaims", pod.Namespace, claim) {
			return true
		}
	}
	for _, secret := range pod.Spec.ImagePullSecrets {
		if x.has("secrets", pod.Namespace, secret.Name) {
			return true
		}
	}
	if pod.Spec.NodeName != "" {
		mayBePreempted := podstatus.PodReady(pod) && ptr.Deref(pod.Spec.Priority, 0) < x.priority
		return mayBePreempted || x.has("nodes", "", pod.Spec.NodeName)
	}
	return slices.ContainsFunc(schedulingResources, func(resource string) bool { return x.resources[resource] })
}
