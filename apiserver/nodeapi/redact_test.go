package nodeapi

import (
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestP11ReportsAreStoredWithoutEncryptedValues(t *testing.T) {
	const reported, want = `cannot run "canary\n1" with canary-2`, `cannot run "(hidden)" with (hidden)`
	meta := metav1.ObjectMeta{Namespace: "shop", Name: "web", UID: "uid"}
	config := &corev1.ConfigMap{ObjectMeta: meta, Data: map[string]string{"A": "canary-2"}}
	config.Annotations = map[string]string{object.EncryptedAnnotation: `{"data": {"A": "digest"}}`}
	from := corev1.EnvFromSource{ConfigMapRef: &corev1.ConfigMapEnvSource{}}
	from.ConfigMapRef.Name = config.Name
	pod := &corev1.Pod{ObjectMeta: meta, Spec: corev1.PodSpec{NodeName: "n1"}}
	pod.Spec.Containers = []corev1.Container{{Args: []string{"canary\n1"}, EnvFrom: []corev1.EnvFromSource{from}}}
	pod.Annotations = map[string]string{object.EncryptedAnnotation: `{"spec": {"containers": {"0": {"args": "d"}}}}`}
	store := statetest.New(t, pod, config)
	statetest.Update(t, store, func(tx *state.Txn) {
		waiting := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Message: reported}}
		reportPod(tx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}, nodeproto.PodStatus{
			PodRef: refOf(pod),
			Status: corev1.PodStatus{ContainerStatuses: []corev1.ContainerStatus{{State: waiting}}},
		})
		about := corev1.ObjectReference{Kind: "Pod", Namespace: pod.Namespace, Name: pod.Name}
		writeEvent(tx, &corev1.Event{ObjectMeta: meta, InvolvedObject: about, Message: reported})
	})
	event, _ := state.Get[*corev1.Event](store.View(), state.KeyOf(pod))
	stored, _ := state.Get[*corev1.Pod](store.View(), state.KeyOf(pod))
	status := stored.Status.ContainerStatuses[0].State.Waiting.Message
	if event.Message != want || status != want {
		t.Errorf("the Event has %q and the status %q, want %q", event.Message, status, want)
	}
}
