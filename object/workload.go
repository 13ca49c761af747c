package object

import (
	"slices"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/utils/ptr"
)

// Workload describes a kind whose objects run Pods made from a template. Budgets, garbage collection, revisions,
// plans, the API and the command line learn from it alone how such a kind works.
type Workload struct {
	Makes    schema.GroupVersionKind // what its objects create and own: Pods, or a workload that makes Pods
	PodSpec  string                  // the field that holds the spec of its Pods, such as spec.template.spec
	Template func(obj Object) *corev1.PodTemplateSpec
	Selector func(obj Object) *metav1.LabelSelector // selects what it makes
	Rollout  func(obj Object) Rollout

	// Sticky means that a Pod's name is its identity, as in <workload>-0. Its successor has the same name, so it may
	// start only when the Pod is surely gone.
	Sticky bool
	// Newest reports whether a Pod needs no update: it has the newest template of top, or is never updated. top is the
	// declared workload, and maker is the one that created the Pod. They may be the same.
	Newest func(top, maker Object, pod *corev1.Pod) bool
}

// MakesPods reports whether objects of the kind create Pods themselves.
func (w *Workload) MakesPods() bool { return w.Makes == core("Pod") }

// Rollout is how far a workload has come, in numbers of Pods.
type Rollout struct {
	Wanted    int32
	Pods      int32
	Updated   *int32 // Pods of the newest template; nil for a kind that does not roll out changes
	Ready     int32
	Available int32         // Ready for at least MinReady
	MinReady  time.Duration // how long a Pod must be Ready before it counts as available
	Observed  bool          // the controller has seen the newest spec
	Paused    bool
	Done      bool   // nothing is left to do for the newest spec
	Failed    string // why the controller has given up; "" if it has not
	Awaits    string // which images are missing on which nodes; "" if none is
	Message   string // why it is not done, according to its own status; "" if the status gives no reason
}

// allAvailable reports whether there are as many Pods as wanted, all of the newest template and available.
func (r *Rollout) allAvailable() bool {
	return r.Pods == r.Wanted && r.Available == r.Wanted && (r.Updated == nil || *r.Updated == r.Wanted)
}

var deploymentWorkload = &Workload{
	Makes:    apps("ReplicaSet"),
	PodSpec:  "spec.template.spec",
	Template: func(obj Object) *corev1.PodTemplateSpec { return &obj.(*appsv1.Deployment).Spec.Template },
	Selector: func(obj Object) *metav1.LabelSelector { return obj.(*appsv1.Deployment).Spec.Selector },
	Rollout:  deploymentRollout,
	Newest:   hasNewestRollout,
}

var replicaSetWorkload = &Workload{
	Makes:    core("Pod"),
	PodSpec:  "spec.template.spec",
	Template: func(obj Object) *corev1.PodTemplateSpec { return &obj.(*appsv1.ReplicaSet).Spec.Template },
	Selector: func(obj Object) *metav1.LabelSelector { return obj.(*appsv1.ReplicaSet).Spec.Selector },
	Rollout:  replicaSetRollout,
	Newest:   func(Object, Object, *corev1.Pod) bool { return true }, // it never replaces a Pod
}

func deploymentRollout(obj Object) Rollout {
	d := obj.(*appsv1.Deployment)
	r := Rollout{
		Wanted:    ptr.Deref(d.Spec.Replicas, 1),
		Pods:      d.Status.Replicas,
		Updated:   &d.Status.UpdatedReplicas,
		Ready:     d.Status.ReadyReplicas,
		Available: d.Status.AvailableReplicas,
		MinReady:  time.Duration(d.Spec.MinReadySeconds) * time.Second,
		Observed:  d.Status.ObservedGeneration >= d.Generation,
		Paused:    d.Spec.Paused,
	}
	r.Done = r.Observed && (r.Paused || r.allAvailable()) // a paused one is as the repository wants it
	progressing := progressingOf(d)
	r.Awaits = awaitedImages(progressing.Message)
	r.Message = r.Awaits
	if progressing.Reason == ReasonHeld {
		r.Message = progressing.Message
	}
	if r.Paused {
		r.Message = "its roll-out is paused"
	}
	if progressing.Status == corev1.ConditionFalse {
		r.Message = progressing.Message
		if deadline := d.Spec.ProgressDeadlineSeconds; progressing.Reason == ReasonTimedOut && deadline != nil {
			r.Failed = noProgressFor(time.Duration(*deadline) * time.Second)
		}
	}
	return r
}

func noProgressFor(deadline time.Duration) string {
	return "no progress for " + duration.HumanDuration(deadline)
}

// progressingOf returns the Deployment's condition Progressing. It is empty if there is none.
func progressingOf(d *appsv1.Deployment) (progressing appsv1.DeploymentCondition) {
	for _, c := range d.Status.Conditions {
		if c.Type == appsv1.DeploymentProgressing {
			progressing = c
		}
	}
	return progressing
}

func replicaSetRollout(obj Object) Rollout {
	rs := obj.(*appsv1.ReplicaSet)
	r := Rollout{
		Wanted:    ptr.Deref(rs.Spec.Replicas, 1),
		Pods:      rs.Status.Replicas,
		Ready:     rs.Status.ReadyReplicas,
		Available: rs.Status.AvailableReplicas,
		MinReady:  time.Duration(rs.Spec.MinReadySeconds) * time.Second,
		Observed:  rs.Status.ObservedGeneration >= rs.Generation,
	}
	for _, c := range rs.Status.Conditions {
		if c.Type == ReasonHeld {
			r.Message = c.Message
		}
	}
	r.Done = r.Observed && r.allAvailable()
	return r
}

// Workloads lists the kinds that run Pods from a template, in the order of Kinds.
func Workloads() []Kind {
	return slices.DeleteFunc(Kinds(), func(k Kind) bool { return k.Workload == nil })
}

// PodSpec returns the spec of the Pods that an object stands for, and the field that holds it: a Pod's own, or that of
// a workload's template. It is nil for an object that runs no Pods.
func PodSpec(obj Object) (spec *corev1.PodSpec, path string) {
	if pod, ok := obj.(*corev1.Pod); ok {
		return &pod.Spec, "spec"
	}
	if w := KindOf(obj).Workload; w != nil {
		return &w.Template(obj).Spec, w.PodSpec
	}
	return nil, ""
}

// Owners finds the workloads that a Pod belongs to: maker created it, and top is the one that a person declared. They
// are a ReplicaSet and its Deployment, or the same object twice. find returns the object that an owner reference means,
// or nil if it is gone. Each result is nil if there is none, or if an object on the way to it is gone.
func Owners(pod *corev1.Pod, find func(ref *metav1.OwnerReference) Object) (maker, top Object) {
	ref := metav1.GetControllerOfNoCopy(pod)
	if ref == nil {
		return nil, nil
	}
	maker = find(ref)
	if maker == nil || KindOf(maker).Workload == nil {
		return nil, nil
	}
	if ref = metav1.GetControllerOfNoCopy(maker); ref == nil {
		return maker, maker
	}
	top = find(ref)
	if top == nil || KindOf(top).Workload == nil {
		return maker, nil
	}
	return maker, top
}
