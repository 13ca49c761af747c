package policy

import (
	"fmt"
	"slices"
	"strings"

	requestv1 "k8s.io/api/admission/v1"
	admissionv1 "k8s.io/api/admissionregistration/v1"
	appsv1 "k8s.io/api/apps/v1"
	authenticationv1 "k8s.io/api/authentication/v1"
	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
)

// subject is an object that admission policies are applied to: a declared one, or one that a controller would create.
type subject struct {
	object.Object
	kind   object.Kind
	hidden [][]string // the paths of its secret values
	at     []string   // the path of its template in the declared object

	// Only for a debug container:
	subresource string
	old         object.Object
	user        *authenticationv1.UserInfo
}

func (s subject) operation() admissionv1.OperationType {
	if s.old != nil {
		return admissionv1.Update
	}
	return admissionv1.Create
}

// commitUser is request.userInfo for the objects of a commit. A commit's author is not authenticated.
const commitUser = "system:mainstay"

func (s subject) request() *requestv1.AdmissionRequest {
	kind := metav1.GroupVersionKind(s.kind.GroupVersionKind)
	resource := metav1.GroupVersionResource{Group: kind.Group, Version: kind.Version, Resource: s.kind.Resource}
	req := &requestv1.AdmissionRequest{
		Kind:               kind,
		RequestKind:        &kind,
		Resource:           resource,
		RequestResource:    &resource,
		SubResource:        s.subresource,
		RequestSubResource: s.subresource,
		Name:               s.GetName(),
		Namespace:          s.GetNamespace(),
		Operation:          requestv1.Operation(s.operation()),
		UserInfo:           authenticationv1.UserInfo{Username: commitUser, Groups: []string{"system:authenticated"}},
		DryRun:             new(false),
	}
	if s.user != nil {
		req.UserInfo = *s.user
	}
	return req
}

func (s subject) document() *document { return documentOf(s.Object, s.kind, s.hidden) }

func documentOf(obj object.Object, kind object.Kind, hidden [][]string) *document {
	if obj == nil {
		return nil
	}
	obj = object.ShallowCopy(obj)
	obj.GetObjectKind().SetGroupVersionKind(kind.GroupVersionKind)
	return &document{mustJSON(obj), hidden}
}

// field returns the path in the declared object of one of the subject's fields, which may be "".
func (s subject) field(path string) string { return strings.Trim(apifield.Join(s.at)+"."+path, ".") }

// createdKinds returns the kinds that withCreated may add.
func createdKinds() []object.Kind {
	return []object.Kind{
		object.KindFor[*appsv1.ReplicaSet](),
		object.KindFor[*batchv1.Job](),
		object.KindFor[*corev1.Pod](),
		object.KindFor[*corev1.PersistentVolumeClaim](),
	}
}

// withCreated returns s, followed by one of each object that controllers would create for it. In Kubernetes, these pass
// through admission too. defaults is applied to the Pods.
func (s subject) withCreated(defaults *admission.Policy) []subject {
	var created []subject
	switch o := s.Object.(type) {
	case *corev1.Pod:
		pod := o.DeepCopy()
		defaults.Admit(pod)
		s.Object = pod
		for i, volume := range pod.Spec.Volumes {
			if volume.Ephemeral != nil && volume.Ephemeral.VolumeClaimTemplate != nil {
				t := volume.Ephemeral.VolumeClaimTemplate
				claim := &corev1.PersistentVolumeClaim{ObjectMeta: t.ObjectMeta, Spec: t.Spec}
				path := fmt.Sprintf("spec.volumes.%d.ephemeral.volumeClaimTemplate", i)
				created = append(created, s.child(claim, path))
			}
		}
	case *appsv1.Deployment:
		rs := &appsv1.ReplicaSet{}
		rs.Labels, rs.Annotations = o.Spec.Template.Labels, o.Annotations
		rs.Spec.Replicas, rs.Spec.MinReadySeconds = o.Spec.Replicas, o.Spec.MinReadySeconds
		rs.Spec.Selector, rs.Spec.Template = o.Spec.Selector, o.Spec.Template
		created = append(created, s.child(rs, ""))
	case *batchv1.CronJob:
		job := &batchv1.Job{ObjectMeta: o.Spec.JobTemplate.ObjectMeta, Spec: o.Spec.JobTemplate.Spec}
		created = append(created, s.child(job, "spec.jobTemplate"))
	case *appsv1.StatefulSet:
		for i := range o.Spec.VolumeClaimTemplates {
			claim := &o.Spec.VolumeClaimTemplates[i]
			created = append(created, s.child(claim, fmt.Sprintf("spec.volumeClaimTemplates.%d", i)))
		}
	}
	if w := s.kind.Workload; w != nil && w.CreatesPods() {
		t := w.Template(s.Object)
		pod := &corev1.Pod{ObjectMeta: t.ObjectMeta, Spec: t.Spec}
		created = append(created, s.child(pod, strings.TrimSuffix(w.PodSpec, ".spec")))
	}
	all := []subject{s}
	for _, child := range created {
		all = append(all, child.withCreated(defaults)...)
	}
	return all
}

// child returns the object that s would create from the template at a dot-separated path.
func (s subject) child(template object.Object, path string) subject {
	obj := template.DeepCopyObject().(object.Object)
	obj.SetNamespace(s.GetNamespace())
	obj.SetGenerateName(s.GetName() + "-")
	obj.SetName(s.GetName() + "-0")
	obj.SetOwnerReferences([]metav1.OwnerReference{*metav1.NewControllerRef(s.Object, s.kind.GroupVersionKind)})
	kube.Default(obj)
	at := strings.FieldsFunc(path, func(r rune) bool { return r == '.' })
	child := subject{Object: obj, kind: object.KindOf(obj), at: slices.Concat(s.at, at)}
	for _, hidden := range s.hidden {
		if len(hidden) > len(at) && slices.Equal(hidden[:len(at)], at) {
			child.hidden = append(child.hidden, hidden[len(at):])
		}
	}
	return child
}
