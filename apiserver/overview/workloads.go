package overview

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// shortHashLength is the length of the abbreviated commit hash of a Workload or a Pod.
const shortHashLength = 12

func shortHash(commit string) string { return commit[:min(len(commit), shortHashLength)] }

// Workload is a top-level workload, or a Pod without a visible one.
type Workload struct {
	Item
	Images []string `json:"images,omitempty"`
	Commit string   `json:"commit,omitempty"` // the commit that last changed it
	File   string   `json:"file,omitempty"`   // path:line
	Nodes  []string `json:"nodes,omitempty"`  // where its Pods are; only in Workloads, for the filter
	// Application is set only in Workloads, and only if that is not the namespace.
	Application string `json:"application,omitempty"`

	// These are set only for a Compose service.
	Ports []string `json:"ports,omitempty"` // those that it publishes on its node
	With  []string `json:"with,omitempty"`  // the services that use its network

	obj object.Object
}

// Workloads is the view of many workloads.
type Workloads struct {
	Workloads List[Workload] `json:"workloads"`
}

// Workloads returns the workloads of an application, or all of them if app is "".
func (v *Viewer) Workloads(app string) Workloads {
	shown := worstOf(v.workloads(app), maxRows)
	v.addNodes(shown.Items)
	for i := range shown.Items {
		if name := v.applicationOf(shown.Items[i].Ref); isInventory(name) {
			shown.Items[i].Application = name
		}
	}
	return Workloads{shown}
}

// maxPodsWithNodes limits how many Pods a list of workloads reads.
const maxPodsWithNodes = 10_000

// addNodes sets the Nodes of all workloads, or of none if they have too many visible Pods.
func (v *Viewer) addNodes(workloads []Workload) {
	nodes, pods := make([][]string, len(workloads)), 0
	for i := range workloads {
		for pod := range v.visiblePodsOf(workloads[i].obj) {
			if pods++; pods > maxPodsWithNodes {
				return
			}
			if pod.Spec.NodeName != "" {
				nodes[i] = append(nodes[i], pod.Spec.NodeName)
			}
		}
	}
	for i := range workloads {
		slices.Sort(nodes[i])
		workloads[i].Nodes = slices.Compact(nodes[i])
	}
}

func (v *Viewer) workloads(app string) (all []Workload) {
	for obj := range v.topLevel(app) {
		all = append(all, v.workloadOf(obj))
	}
	return all
}

// topLevel yields the workloads without a controller, and the Pods that belong to no such workload that is visible.
func (v *Viewer) topLevel(app string) iter.Seq[object.Object] {
	return func(yield func(object.Object) bool) {
		for _, kind := range object.Workloads() {
			for obj := range inApplication(v, app, state.ListKind(v.View, kind, namespaceOf(app))) {
				if metav1.GetControllerOfNoCopy(obj) != nil {
					continue // most ReplicaSets and Jobs
				}
				if seen := v.visible(kind, obj); seen != nil && !yield(seen) {
					return
				}
			}
		}
		for pod := range visibleOf(v, object.KindFor[*corev1.Pod](), inApplication(v, app, v.topLevelPods(app))) {
			if !yield(pod) {
				return
			}
		}
	}
}

// topLevelPods yields the Pods without a controller, and those whose workload is hidden. It looks for the second sort
// only in namespaces where the user may list Pods but not all workloads, so it rarely has to read all Pods.
func (v *Viewer) topLevelPods(app string) iter.Seq[*corev1.Pod] {
	return func(yield func(*corev1.Pod) bool) {
		for pod := range state.ListBy(v.View, tables.PodsByOwner, "") {
			if !yield(pod) {
				return
			}
		}
		for _, namespace := range v.namespacesWithHiddenWorkloads(namespaceOf(app)) {
			for pod := range state.List[*corev1.Pod](v.View, namespace) {
				if metav1.GetControllerOfNoCopy(pod) != nil && v.ownerOf(pod) == nil && !yield(pod) {
					return
				}
			}
		}
	}
}

// namespacesWithHiddenWorkloads returns where the user may list Pods, but not every kind of workload.
func (v *Viewer) namespacesWithHiddenWorkloads(within string) []string {
	kinds := object.Workloads()
	return slices.DeleteFunc(v.namespacesWithVisiblePods(within), func(namespace string) bool {
		return !slices.ContainsFunc(kinds, func(kind object.Kind) bool { return !v.mayList(kind, namespace) })
	})
}

// namespacesWithVisiblePods returns where the user may list Pods. "" stands for all namespaces, in the argument and in
// the result.
func (v *Viewer) namespacesWithVisiblePods(within string) []string {
	pods, candidates := object.KindFor[*corev1.Pod](), []string{within}
	if within == "" && !v.mayList(pods, "") {
		candidates = v.namespacesWithBindings()
	}
	return slices.DeleteFunc(candidates, func(namespace string) bool { return !v.mayList(pods, namespace) })
}

// namespacesWithBindings returns the only namespaces in which a user can have more permissions than in all of them.
func (v *Viewer) namespacesWithBindings() (namespaces []string) {
	for binding := range state.List[*rbacv1.RoleBinding](v.View, "") {
		namespaces = append(namespaces, binding.Namespace)
	}
	return slices.Compact(namespaces)
}

// ownerOf returns the top-level workload of a Pod, or nil if there is none or it is hidden.
func (v *Viewer) ownerOf(pod *corev1.Pod) object.Object {
	if _, top := tables.Owners(v.View, pod); top != nil {
		return v.visible(object.KindOf(top), top)
	}
	return nil
}

// stateOf is like the State of workloadItem, but cheaper.
func (v *Viewer) stateOf(obj object.Object) health.State {
	if pod, ok := obj.(*corev1.Pod); ok {
		return v.podItem(pod).State
	}
	return v.Checks.StateOf(health.RefOf(obj))
}

func (v *Viewer) workloadItem(obj object.Object) Item {
	if pod, ok := obj.(*corev1.Pod); ok {
		return v.podItem(pod)
	}
	item := v.itemOf(health.RefOf(obj))
	item.Compose = composeview.NamedPart(obj)
	switch o := obj.(type) {
	case *batchv1.CronJob:
		item.Status = o.Spec.Schedule
	case *batchv1.Job:
		item.Status = fmt.Sprintf("%d succeeded", o.Status.Succeeded)
	default:
		r := object.KindOf(obj).Workload.Rollout(obj)
		item.Status = fmt.Sprintf("%d/%d ready", r.Ready, r.Desired)
	}
	return item
}

func (v *Viewer) workloadOf(obj object.Object) Workload {
	w := Workload{Item: v.workloadItem(obj), obj: obj}
	spec, _ := object.PodSpec(obj)
	if w.Images = imagesOf(spec); w.Compose != nil {
		v.completeService(&w, spec)
	}
	if source, ok := v.sourceOf(obj); ok {
		w.Commit, w.File = shortHash(source.Spec.Commit), fmt.Sprintf("%s:%d", source.Spec.Path, source.Spec.Line)
	}
	return w
}

func (v *Viewer) sourceOf(obj object.Object) (*object.Source, bool) {
	return get[*object.Source](v, obj.GetNamespace(), object.SourceName(object.KindOf(obj), obj.GetName()))
}

func imagesOf(spec *corev1.PodSpec) (images []string) {
	for i := range spec.Containers {
		images = append(images, spec.Containers[i].Image)
	}
	return images
}

// Pod summarizes a Pod.
type Pod struct {
	Item
	Node     string    `json:"node,omitempty"`
	Restarts int32     `json:"restarts,omitempty"`
	Created  time.Time `json:"created,omitzero"`
	Images   []string  `json:"images,omitempty"`
	Output   string    `json:"output,omitempty"` // what a container wrote when it failed
	Commit   string    `json:"commit,omitempty"` // the commit that created its template

	obj *corev1.Pod
}

// podItem returns the health of a Pod. Only a Pod without a controller is a subject.
func (v *Viewer) podItem(pod *corev1.Pod) Item {
	item := v.itemOf(health.RefOf(pod))
	if metav1.GetControllerOfNoCopy(pod) != nil {
		check := health.JudgePod(v.View, pod, v.Now)
		if item.State = check.State; item.State != health.Healthy {
			item.Cause, item.Log = check.Steps[0].Text, check.Steps[0].Log
		}
	}
	switch problem := object.DiagnosePod(pod); {
	case pod.DeletionTimestamp != nil:
		item.Status = "Terminating"
	case problem.CrashLooping && problem.Reason == "":
		item.Status = "Restarting"
	default:
		item.Status = cmp.Or(problem.Reason, string(pod.Status.Phase), string(corev1.PodPending))
	}
	return item
}

func (v *Viewer) podOf(pod *corev1.Pod) Pod {
	p := Pod{
		Item:    v.podItem(pod),
		Node:    pod.Spec.NodeName,
		Created: pod.CreationTimestamp.Time,
		Images:  imagesOf(&pod.Spec),
		Output:  object.DiagnosePod(pod).Output,
		obj:     pod,
	}
	for _, c := range slices.Concat(pod.Status.ContainerStatuses, pod.Status.InitContainerStatuses) {
		p.Restarts += c.RestartCount
	}
	return p
}

func (v *Viewer) podsOf(workload object.Object) (pods []Pod) {
	for pod := range v.visiblePodsOf(workload) {
		pods = append(pods, v.podOf(pod))
	}
	return pods
}

// visiblePodsOf yields the visible Pods of a workload. For a Pod, it yields that Pod.
func (v *Viewer) visiblePodsOf(workload object.Object) iter.Seq[*corev1.Pod] {
	if pod, ok := workload.(*corev1.Pod); ok {
		return slices.Values([]*corev1.Pod{pod})
	}
	kind := object.KindFor[*corev1.Pod]()
	return func(yield func(*corev1.Pod) bool) {
		if !v.mayList(kind, workload.GetNamespace()) {
			return
		}
		for pod := range tables.PodsOf(v.View, workload) {
			if seen, ok := v.Redact(kind, pod).(*corev1.Pod); ok && !yield(seen) {
				return
			}
		}
	}
}
