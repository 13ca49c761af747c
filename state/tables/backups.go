package tables

import (
	"errors"
	"fmt"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// BackupCredentials returns the data of the Secret that spec.backups names, or nil if it names none.
func BackupCredentials(r state.Reader, spec *object.BackupsSpec) (map[string][]byte, error) {
	if spec.SecretRef == nil {
		return nil, nil
	}
	key := state.Key{Namespace: spec.SecretRef.Namespace, Name: spec.SecretRef.Name}
	if secret, ok := state.Get[*corev1.Secret](r, key); ok {
		return secret.Data, nil
	}
	if why := SecretPending(r, key); why != "" {
		return nil, errors.New(why)
	}
	return nil, fmt.Errorf("spec.backups names Secret %s, which does not exist", key)
}

// DeclaredTemplate returns a Pod's metadata and spec as Git declares them, or nil if they are not known. The stored Pod
// may have been adopted from a node's report.
func DeclaredTemplate(r state.Reader, pod *corev1.Pod) *corev1.PodTemplateSpec {
	if metav1.GetControllerOfNoCopy(pod) != nil {
		if owner, _ := Owners(r, pod); owner != nil {
			return TemplateOf(r, owner, pod)
		}
		return nil
	}
	return DeclaredPod(r, pod)
}
