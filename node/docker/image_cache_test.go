package docker

import (
	"errors"
	"iter"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/image"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// With containerd's image store, each inspection measures the image anew.
func TestBuiltImageIsInspectedOnceUntilItIsRemoved(t *testing.T) {
	var inspections atomic.Int32
	removed := make(chan struct{})
	stub := http.NewServeMux()
	stub.HandleFunc("GET /images/", func(w http.ResponseWriter, r *http.Request) {
		inspections.Add(1)
		select {
		case <-removed:
			http.NotFound(w, r)
		default:
			respondJSON(w, image.InspectResponse{ID: "sha256:11"})
		}
	})
	stub.HandleFunc("GET /events", func(w http.ResponseWriter, r *http.Request) {
		w.(http.Flusher).Flush()
		select {
		case <-removed:
			respondJSON(w, imageEvent(events.ActionDelete, "sha256:11", "sha256:11"))
			w.(http.Flusher).Flush()
		case <-r.Context().Done():
		}
		<-r.Context().Done()
	})
	r := stubEngine(t, newestAPI, stub)
	built := object.BuiltImage("shop", strings.Repeat("a", object.BuildHashLength))
	ensureTwice := func(ref string, wantInspections int32) {
		t.Helper()
		for range 2 {
			if id, err := r.EnsureImage(t.Context(), ref, corev1.PullIfNotPresent, nil); id != "sha256:11" {
				t.Fatalf("%s has the ID %q: %v", ref, id, err)
			}
		}
		if got := inspections.Swap(0); got != wantInspections {
			t.Errorf("%s was inspected %d times, want %d", ref, got, wantInspections)
		}
	}
	ensureTwice(built, 2) // without events, a removal would go unnoticed

	nextEvent, stop := iter.Pull2(r.Events(t.Context()))
	defer stop()
	_, err, _ := nextEvent()
	check(t, err)
	ensureTwice(built, 1)
	ensureTwice("web:1", 2)

	close(removed)
	if event, err, _ := nextEvent(); !event.IsRemoval {
		t.Fatalf("the event is %+v: %v", event, err)
	}
	if _, err := r.EnsureImage(t.Context(), built, corev1.PullIfNotPresent, nil); !errors.Is(err, runtime.ErrNotBuilt) {
		t.Errorf("after the removal, the error is %v", err)
	}
}
