package docker

import (
	"context"
	"errors"
	"net/http"
	"path/filepath"
	"testing"

	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/image"
	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Some engines take seconds to list their images. The list has its own call, and events tell when it has changed.
func TestImagesAndTheirEvents(t *testing.T) {
	stub := http.NewServeMux()
	stub.HandleFunc("GET /images/json", func(w http.ResponseWriter, _ *http.Request) {
		respondJSON(w, []image.Summary{
			{RepoTags: []string{"web:1"}, RepoDigests: []string{"web@sha256:11"}, Size: 7},
			{
				RepoTags:    []string{engine.PauseRepository + ":0123"},
				RepoDigests: []string{engine.PauseRepository + "@sha256:22"},
			},
			{RepoTags: []string{}, RepoDigests: []string{}, Size: 9}, // its name was given to another image
		})
	})
	stub.HandleFunc("GET /events", func(w http.ResponseWriter, r *http.Request) {
		filter, err := filters.FromJSON(r.URL.Query().Get("filters"))
		check(t, err)
		died := func(id, of string) events.Message {
			labels := map[string]string{engine.LabelUID: "u", engine.LabelCluster: of}
			return events.Message{
				Type:   events.ContainerEventType,
				Action: events.ActionDie,
				Actor:  events.Actor{ID: id, Attributes: labels},
			}
		}
		pulled := events.Message{
			Type:   events.ImageEventType,
			Action: events.ActionPull,
			Actor:  events.Actor{ID: "web:1"},
		}
		for _, m := range []events.Message{died("theirs", "other"), pulled, died("ours", cluster)} {
			asked := filter.ExactMatch("type", string(m.Type)) && filter.ExactMatch("event", string(m.Action))
			if asked && filter.MatchKVList("label", m.Actor.Attributes) {
				respondJSON(w, m)
			}
		}
		w.(http.Flusher).Flush()
		<-r.Context().Done()
	})
	r := stubEngine(t, newestAPI, stub)
	images, err := r.Images(t.Context())
	check(t, err)
	known := []corev1.ContainerImage{{Names: []string{"web@sha256:11", "web:1"}, SizeBytes: 7}}
	if diff := cmp.Diff(known, images); diff != "" {
		t.Errorf("images (-want +got):\n%s", diff)
	}
	ctx, cancel := context.WithTimeout(t.Context(), hangGuard) // in case an event is missing
	defer cancel()
	want := []runtime.Event{{}, {Images: true}, {UID: "u", Exited: "ours"}}
	var got []runtime.Event
	for e, err := range r.Events(ctx) {
		check(t, err)
		if got = append(got, e); len(got) == len(want) {
			break
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
}

func TestStoppedEngineIsNoImageError(t *testing.T) {
	r := open(t, "unix://"+filepath.Join(t.TempDir(), "none.sock"), t.TempDir())
	for _, policy := range []corev1.PullPolicy{corev1.PullAlways, corev1.PullIfNotPresent, corev1.PullNever} {
		if _, err := r.EnsureImage(t.Context(), busybox, policy, nil); !errors.Is(err, runtime.ErrUnresponsive) {
			t.Errorf("%s: error = %v, want ErrUnresponsive", policy, err)
		}
	}
}
