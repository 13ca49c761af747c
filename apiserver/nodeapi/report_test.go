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

func TestFinishedJobPodStaysFinished(t *testing.T) {
	for reported, want := range map[corev1.PodPhase]corev1.PodPhase{"Pending": "Failed", "Succeeded": "Succeeded"} {
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "work-x", UID: "uid"}}
		pod.Labels = map[string]string{object.JobHashLabel: "1f2e"}
		pod.Spec.NodeName, pod.Status.Phase = "n1", corev1.PodFailed
		store := statetest.New(t, pod)
		statetest.Update(t, store, func(tx *state.Txn) {
			reportPod(tx, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}}, nodeproto.PodStatus{
				PodRef: nodeproto.PodRef{Namespace: pod.Namespace, Name: pod.Name, UID: pod.UID},
				Status: corev1.PodStatus{Phase: reported},
			})
		})
		if got, _ := state.Get[*corev1.Pod](store.View(), state.KeyOf(pod)); got.Status.Phase != want {
			t.Errorf("after a report of %s the Pod is %s, want %s", reported, got.Status.Phase, want)
		}
	}
}

func TestPodOnTheHostNetworkHasAnAddressOfItsNode(t *testing.T) {
	node := &corev1.Node{Spec: corev1.NodeSpec{PodCIDR: "10.244.3.0/24"}}
	node.Status.Addresses = []corev1.NodeAddress{{Type: corev1.NodeInternalIP, Address: "2001:db8::3"}}
	pod := &corev1.Pod{Spec: corev1.PodSpec{HostNetwork: true}}
	for address, want := range map[string]bool{"10.244.3.1": true, "10.244.3.2": false, "10.244.4.1": false} {
		status := corev1.PodStatus{PodIP: address}
		dropForeignAddresses(&status, pod, node)
		if isKept := status.PodIP != ""; isKept != want {
			t.Errorf("%s is kept: %t, want %t", address, isKept, want)
		}
	}
}
