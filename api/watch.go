package api

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	metainternal "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// bookmarkEvery is how often a quiet watch gets a bookmark. The value is kube-apiserver's.
	bookmarkEvery = time.Minute
	// minWatch is the shortest time that a watch lasts if the client sets no timeout; the longest is twice that. The
	// random duration keeps watches from all coming back at once.
	minWatch = 30 * time.Minute
	// writeWait is how long a client may take to read what was sent, before it is dropped.
	writeWait = 30 * time.Second
	// watchBatch is how many changes are written between flushes.
	watchBatch = 128
	// watchPause is how long a watch rests after changes that were not for it. Otherwise every change would wake the
	// watchers of all namespaces.
	watchPause = 10 * time.Millisecond
)

var (
	errWatchOver   = errors.New("the watch has timed out")
	errBookmarkDue = errors.New("a bookmark is due")
)

// watcher is one watch. An object that starts to match its filter is ADDED, and one that ceases to match is DELETED.
type watcher struct {
	api    *API
	source source
	encoder
	filter
	opts *metainternal.ListOptions

	out    http.ResponseWriter
	buf    bytes.Buffer
	due    *state.Snapshot // the state for the next bookmark
	sent   state.Version   // the version of the newest event
	limit  time.Duration
	unsent bool // there have been events since the last flush
}

func (a *API) watch(ctx context.Context, w http.ResponseWriter, s watcher) error {
	s.out = w
	s.limit = minWatch + rand.N(minWatch)
	if s.opts.TimeoutSeconds != nil && *s.opts.TimeoutSeconds > 0 {
		s.limit = min(time.Duration(*s.opts.TimeoutSeconds)*time.Second, 2*minWatch)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.limit, errWatchOver)
	defer cancel()
	changes, err := s.begin(ctx)
	if err != nil {
		return err
	}
	err = s.follow(ctx, changes)
	if errors.Is(err, errWatchOver) || errors.Is(err, errEnding) || ctx.Err() != nil {
		return nil
	}
	return err
}

// begin sends the existing objects if the client wants them. It returns the changes that follow.
func (s *watcher) begin(ctx context.Context) (feed, error) {
	rv := s.opts.ResourceVersion
	initial := rv == "" || rv == "0"
	if s.opts.SendInitialEvents != nil {
		initial = *s.opts.SendInitialEvents
	}
	view, err := s.api.viewAt(ctx, rv)
	if err != nil {
		return nil, err
	}
	if initial {
		rv = ""
	}
	changes, err := s.open(ctx, view, rv)
	if err != nil {
		return nil, err
	}
	s.due = view
	s.out.Header().Set("Content-Type", "application/json")
	s.out.Header().Set("Cache-Control", "no-cache, private")
	s.out.WriteHeader(http.StatusOK)
	if !initial {
		return changes, s.flush()
	}
	existing, err := s.source.list(s.api.momentOf(view), s.namespace)
	if err != nil {
		return nil, err
	}
	for obj := range existing {
		if obj = s.sees(obj); obj == nil {
			continue
		}
		if err := s.send(watch.Added, obj); err != nil {
			return nil, err
		}
	}
	if s.opts.SendInitialEvents != nil && s.opts.AllowWatchBookmarks {
		if err := s.mark(view.Version, map[string]string{metav1.InitialEventsAnnotationKey: "true"}); err != nil {
			return nil, err
		}
	}
	return changes, s.flush()
}

// open returns the feed that follows view or, if the client resumes, the version that it names.
func (s *watcher) open(ctx context.Context, view *state.Snapshot, resumeAt string) (feed, error) {
	after := s.api.momentOf(view)
	if resumeAt != "" && resumeAt != "0" {
		v, err := parseVersion(resumeAt)
		if err != nil {
			return nil, err
		}
		if after, err = s.api.momentAt(ctx, v); err != nil {
			return nil, err
		}
	}
	changes, err := s.source.changes(after, s.namespace)
	return changes, orTooOld(err, after.version)
}

func tooOld(after state.Version) error {
	return expired(fmt.Sprintf("too old resource version: %d", after))
}

// follow sends changes until ctx ends or the client disconnects.
func (s *watcher) follow(ctx context.Context, feed feed) error {
	changes := make([]change, watchBatch)
	for {
		quiet, cancel := context.WithTimeoutCause(ctx, bookmarkEvery, errBookmarkDue)
		err := s.copy(quiet, feed, changes)
		cancel()
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, errBookmarkDue):
			err = s.periodic()
		case errors.Is(err, state.ErrCompacted):
			return s.fail(tooOld(s.due.Version))
		}
		if err != nil {
			return err
		}
	}
}

// copy sends changes until reading the feed fails, at the latest when ctx ends. changes is its buffer.
func (s *watcher) copy(ctx context.Context, feed feed, changes []change) error {
	for {
		n, err := feed.Next(ctx, changes)
		if err != nil {
			return err
		}
		for _, c := range changes[:n] {
			if err := s.change(c); err != nil {
				return err
			}
		}
		clear(changes[:n])
		switch {
		case s.unsent:
			err = s.flush()
		case n < len(changes):
			time.Sleep(watchPause)
		}
		if err != nil {
			return err
		}
	}
}

// periodic sends a bookmark for the snapshot taken one interval ago, because all changes up to that one have certainly
// been sent. The newest snapshot would not do: it may be published just before its changes reach the feed.
func (s *watcher) periodic() error {
	past := s.due
	s.due = s.api.Store.View()
	if !s.opts.AllowWatchBookmarks {
		return nil
	}
	if err := s.mark(max(past.Version, s.sent), nil); err != nil {
		return err
	}
	return s.flush()
}

func (s *watcher) change(c change) error {
	s.sent = c.Version
	was, is := s.sees(c.Old), s.sees(c.New)
	what, obj := watch.Modified, is
	switch {
	case was == nil && is == nil:
		return nil
	case was == nil:
		what = watch.Added
	case is == nil:
		// A DELETED event has the last object, with the version of the change that deleted it or made it stop matching.
		what, obj = watch.Deleted, was
	}
	body, err := s.encodeChange(c.Version, obj, is == nil)
	if err != nil {
		return err
	}
	return s.queue(what, obj, body)
}

func (s *watcher) send(what watch.EventType, obj object.Object) error {
	body, err := s.one(obj)
	if err != nil {
		return err
	}
	return s.queue(what, obj, body)
}

// queue adds an event about obj, whose encoding is body.
func (s *watcher) queue(what watch.EventType, obj object.Object, body []byte) error {
	s.sight.record(obj)
	s.event(what, body)
	if s.buf.Len() > 1<<20 {
		return s.flush()
	}
	return nil
}

func (s *watcher) mark(v state.Version, annotations map[string]string) error {
	body, err := s.bookmark(formatVersion(v), annotations)
	if err != nil {
		return err
	}
	s.event(watch.Bookmark, body)
	return nil
}

// fail ends a running watch with an ERROR event that contains the Status.
func (s *watcher) fail(reason error) error {
	body, err := json.Marshal(statusOf(reason))
	if err != nil {
		return fmt.Errorf("encode status: %w", err)
	}
	s.event(watch.Error, body)
	return s.flush()
}

func (s *watcher) event(what watch.EventType, body []byte) {
	s.buf.WriteString(`{"type":"` + string(what) + `","object":`)
	s.buf.Write(body)
	s.buf.WriteString("}\n")
	s.unsent = true
}

// flush sends the buffered events. A client that does not read them in time is dropped.
func (s *watcher) flush() error {
	s.unsent = false
	control := http.NewResponseController(s.out)
	_ = control.SetWriteDeadline(time.Now().Add(writeWait)) // not every ResponseWriter supports it
	defer control.SetWriteDeadline(time.Time{})             // otherwise HTTP/2 ends a quiet stream at the deadline
	if _, err := s.buf.WriteTo(s.out); err != nil {
		return fmt.Errorf("write to watcher: %w", err)
	}
	if err := control.Flush(); err != nil {
		return fmt.Errorf("write to watcher: %w", err)
	}
	return nil
}
