package podcontrol

import (
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestP11PodOfOlderRevisionInheritsItsEncryptedFields(t *testing.T) {
	const record = `{"spec": {"template": {"spec": {"hostname": "digest"}}}}`
	revision := &appsv1.ControllerRevision{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db-old"}}
	revision.Annotations = map[string]string{object.EncryptedAnnotation: record}
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db-0"}}
	pod.Labels = map[string]string{appsv1.ControllerRevisionHashLabelKey: revision.Name}
	cluster := &object.Cluster{}
	cluster.Name, cluster.Status.Level = "home", object.Level
	store := statetest.New(t, cluster)
	statetest.Put(t, store, revision)
	InheritEncrypted(store.View(), pod)
	if pod.Annotations[object.EncryptedAnnotation] != record {
		t.Errorf("annotations: %v", pod.Annotations)
	}
}
