package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strconv"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/watch"

	"github.com/mainstay-cluster/mainstay/test/e2e/chaos/history"
)

// watchedPaths has the API path of each kind that is watched.
var watchedPaths = map[string]string{
	"configmaps": partsPath,
	"revisions":  "/apis/mainstay.dev/v1alpha1/revisions",
}

const (
	// maxWatchDuration is the longest time that a watcher stays with one server before it moves to another.
	maxWatchDuration = 3 * time.Second
	// retryDelay is the pause after a server did not respond.
	retryDelay = 50 * time.Millisecond
)

// watcher watches one kind, and keeps moving from server to server.
type watcher struct {
	*client
	kind string
	rng  *rand.Rand

	mu       sync.Mutex
	segments []history.Segment // guarded by mu
	watches  int               // number of watches opened; guarded by mu
}

// run watches until ctx is done.
func (w *watcher) run(ctx context.Context) {
	for ctx.Err() == nil {
		err := w.relist(ctx)
		for ctx.Err() == nil && err == nil {
			err = w.follow(ctx, w.cluster.randomServer(w.rng))
		}
		if err != nil && !errors.Is(err, errExpired) {
			sleep(ctx, retryDelay)
		}
	}
}

// errExpired means that the server no longer has the changes since the watcher's version, so the watcher must relist.
var errExpired = errors.New("resourceVersion too old")

// relist lists the objects and begins a new segment with them.
func (w *watcher) relist(ctx context.Context) error {
	objects, version, err := w.list(ctx, w.cluster.randomServer(w.rng))
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.segments = append(w.segments, history.Segment{Version: version, Objects: objects})
	return nil
}

// list returns the resourceVersions of all objects by name, and the resourceVersion of the list.
func (w *watcher) list(ctx context.Context, s *server) (objects map[string]uint64, version uint64, err error) {
	var p page
	if err := w.get(ctx, s, watchedPaths[w.kind]+"?"+partsSelector, &p); err != nil {
		return nil, 0, err
	}
	objects = map[string]uint64{}
	for _, item := range p.Items {
		if objects[item.Metadata.Name], err = strconv.ParseUint(item.Metadata.ResourceVersion, 10, 64); err != nil {
			return nil, 0, err
		}
	}
	version, err = strconv.ParseUint(p.Metadata.ResourceVersion, 10, 64)
	return objects, version, err
}

// follow continues the watch on a server for a while. It returns an error only if the watcher has to list again.
func (w *watcher) follow(ctx context.Context, s *server) error {
	ctx, cancel := context.WithTimeout(ctx, randomDuration(w.rng, maxWatchDuration))
	defer cancel()
	query := fmt.Sprintf("?%s&watch=1&allowWatchBookmarks=true&resourceVersion=%d", partsSelector, w.lastVersion())
	body, err := w.open(ctx, s, watchedPaths[w.kind]+query)
	if gone := (*statusError)(nil); errors.As(err, &gone) && gone.code == http.StatusGone {
		return errExpired
	}
	if err != nil {
		sleep(ctx, retryDelay) // the server has a fault, or does not have this version yet
		return nil
	}
	defer body.Close()
	w.mu.Lock()
	w.watches++
	w.mu.Unlock()
	for events := json.NewDecoder(body); ; {
		var e event
		if events.Decode(&e) != nil {
			return nil // the server failed, or it is time to switch servers
		}
		if e.Type == string(watch.Error) {
			if e.Object.Code == http.StatusGone {
				return errExpired
			}
			return nil
		}
		if err := w.record(s, e); err != nil {
			return err
		}
	}
}

// event is an event of a watch. Only ERROR events have a Code.
type event struct {
	Type   string
	Object struct {
		configMap
		Code int
	}
}

func (w *watcher) record(s *server, e event) error {
	version, err := strconv.ParseUint(e.Object.Metadata.ResourceVersion, 10, 64)
	if err != nil {
		return fmt.Errorf("event of %s: %w", s.name, err)
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	last := &w.segments[len(w.segments)-1]
	last.Events = append(last.Events, history.Event{
		At:         w.cluster.now(),
		Server:     s.name,
		Type:       e.Type,
		Name:       e.Object.Metadata.Name,
		Version:    version,
		Generation: e.Object.generation(),
	})
	return nil
}

// lastVersion returns the version from which the watch continues.
func (w *watcher) lastVersion() uint64 {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := &w.segments[len(w.segments)-1]
	version := last.Version
	for _, e := range last.Events {
		version = max(version, e.Version)
	}
	return version
}

// recordFinalState records the final state in the last segment. It returns an error if the watcher's events do not yet
// lead to that state. Call it after all changes have stopped.
func (w *watcher) recordFinalState(s *server) error {
	final, _, err := w.list(context.Background(), s)
	if err != nil {
		return err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.segments) == 0 {
		return fmt.Errorf("%s has not listed anything yet", w.name)
	}
	last := &w.segments[len(w.segments)-1]
	last.Settled = final
	if !last.IsSettled() {
		return fmt.Errorf("%s has not received the final state", w.name)
	}
	return nil
}
