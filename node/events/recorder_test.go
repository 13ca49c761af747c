package events

import (
	"fmt"
	"log/slog"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// A server limits the number of Events per request. A larger request would be rejected on every retry.
func TestEventsAreSentInBatches(t *testing.T) {
	r := NewRecorder("n1", nil, slog.New(slog.DiscardHandler))
	for i := range 250 {
		r.Normal(&corev1.Pod{ObjectMeta: metav1.ObjectMeta{UID: types.UID(fmt.Sprint(i))}}, "", "Started", "one")
	}
	seen := map[eventKey]bool{}
	for _, want := range []int{100, 100, 50, 0} {
		batch := r.takeBatch()
		if len(batch) != want {
			t.Errorf("%d events in a batch, want %d", len(batch), want)
		}
		for _, key := range batch {
			seen[key] = true
		}
	}
	if len(seen) != 250 {
		t.Errorf("%d events were sent, want each of 250", len(seen))
	}
}
