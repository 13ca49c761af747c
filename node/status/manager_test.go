package status

import (
	"log/slog"
	"testing"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

func TestStatusManagerRequeueKeepsNewerStatus(t *testing.T) {
	r := NewManager("n1", nil, slog.New(slog.DiscardHandler))
	r.SetPodStatus(statusNamed("a", "old"), Routine)
	r.SetPodStatus(statusNamed("b", "old"), Routine)
	inFlight := r.takeReport()
	r.SetPodStatus(statusNamed("a", "new"), Routine)
	r.SetPodRemoved(nodeproto.PodRef{UID: "b"})
	r.requeue(inFlight)
	if got := r.statuses["a"].Status.Message; got != "new" {
		t.Errorf("status of a = %q, want the newer one", got)
	}
	if _, back := r.statuses["b"]; back {
		t.Error("the status of a removed Pod came back")
	}
}

func statusNamed(uid types.UID, message string) nodeproto.PodStatus {
	return nodeproto.PodStatus{PodRef: nodeproto.PodRef{UID: uid}, Status: corev1.PodStatus{Message: message}}
}
