package podcontrol

import (
	"cmp"

	appsv1 "k8s.io/api/apps/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// InheritEncrypted records in a new object which fields of its controller are encrypted in Git. The API hides the
// copies of these fields, also after the controller has changed or is gone.
func InheritEncrypted(r state.Reader, child object.Object) {
	record := cmp.Or(encryptedInRevision(r, child), encryptedInController(r, child))
	if record != "" {
		child.SetAnnotations(labels.Merge(child.GetAnnotations(), labels.Set{object.EncryptedAnnotation: record}))
	}
}

// encryptedInRevision returns the record for a StatefulSet's Pod, which may be created from an older template.
func encryptedInRevision(r state.Reader, child object.Object) string {
	key := state.Key{Namespace: child.GetNamespace(), Name: child.GetLabels()[appsv1.ControllerRevisionHashLabelKey]}
	revision, ok := state.Get[*appsv1.ControllerRevision](r, key)
	if !ok {
		return ""
	}
	return revision.Annotations[object.EncryptedAnnotation]
}

func encryptedInController(r state.Reader, child object.Object) string {
	ref := metav1.GetControllerOfNoCopy(child)
	if ref == nil {
		return ""
	}
	kind, ok := object.ByGVK(schema.FromAPIVersionAndKind(ref.APIVersion, ref.Kind))
	if !ok {
		return ""
	}
	key := state.Key{Namespace: child.GetNamespace(), Name: object.SourceName(kind, ref.Name)}
	if source, ok := state.Get[*object.Source](r, key); ok {
		return source.Annotations[object.EncryptedAnnotation]
	}
	key.Name = ref.Name
	if owner, ok := state.GetKind(r, kind, key); ok {
		return owner.GetAnnotations()[object.EncryptedAnnotation]
	}
	return ""
}
