package resources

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

	"github.com/mainstay-cluster/mainstay/apiserver/catalog"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// bookmarkInterval is how often a quiet watch gets a bookmark. The value is kube-apiserver's.
	bookmarkInterval = time.Minute
	// minWatchTimeout is the shortest time that a watch lasts if the client sets no timeout; the longest is twice that.
	// The jitter keeps watches from all reconnecting together.
	minWatchTimeout = 30 * time.Minute
	// WriteTimeout is how long a client may take to read what was sent, before it is dropped.
	WriteTimeout = 30 * time.Second
	// watchBatchSize is how many changes are written between flushes.
	watchBatchSize = 128
	// watchPause is how long a watch pauses after a batch of changes that it has filtered out entirely. Otherwise every
	// change would wake the watchers of all namespaces.
	watchPause = 10 * time.Millisecond
)

var (
	errWatchTimeout = errors.New("the watch has timed out")
	errBookmarkDue  = errors.New("a bookmark is due")
)

// watcher is one watch. An object that starts to match its selector is ADDED, and one that ceases to match is DELETED.
type watcher struct {
	handler *Handler
	source  source
	encoder
	Selector
	opts *metainternal.ListOptions

	out          http.ResponseWriter
	buf          bytes.Buffer
	nextBookmark *state.Snapshot // the state for the next bookmark
	sent         state.Version   // the version of the newest event
	timeout      time.Duration
	needsFlush   bool // there have been events since the last flush
}

func (h *Handler) watch(ctx context.Context, w http.ResponseWriter, s watcher) error {
	s.out = w
	s.timeout = minWatchTimeout + rand.N(minWatchTimeout)
	if s.opts.TimeoutSeconds != nil && *s.opts.TimeoutSeconds > 0 {
		s.timeout = min(time.Duration(*s.opts.TimeoutSeconds)*time.Second, 2*minWatchTimeout)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, s.timeout, errWatchTimeout)
	defer cancel()
	changes, err := s.start(ctx)
	if err != nil {
		return err
	}
	err = s.follow(ctx, changes)
	if errors.Is(err, errWatchTimeout) || errors.Is(err, respond.ErrShuttingDown) || ctx.Err() != nil {
		return nil
	}
	return err
}

// start sends the existing objects if the client wants them. It returns the changes that follow.
func (s *watcher) start(ctx context.Context) (feed, error) {
	rv := s.opts.ResourceVersion
	sendInitial := rv == "" || rv == "0"
	if s.opts.SendInitialEvents != nil {
		sendInitial = *s.opts.SendInitialEvents
	}
	view, err := s.handler.Replica.ViewAt(ctx, rv)
	if err != nil {
		return nil, err
	}
	if sendInitial {
		rv = ""
	}
	changes, err := s.openFeed(ctx, view, rv)
	if err != nil {
		return nil, err
	}
	s.nextBookmark = view
	s.visibility.Sources.View = view
	respond.SetJSONHeaders(s.out)
	s.out.WriteHeader(http.StatusOK)
	if !sendInitial {
		return changes, s.flush()
	}
	existing, err := s.source.list(s.handler.viewOf(view), s.namespace)
	if err != nil {
		return nil, err
	}
	for obj := range existing {
		obj = s.selectVisible(obj)
		if obj == nil {
			continue
		}
		if err := s.send(watch.Added, obj); err != nil {
			return nil, err
		}
	}
	if s.opts.SendInitialEvents != nil && s.opts.AllowWatchBookmarks {
		annotations := map[string]string{metav1.InitialEventsAnnotationKey: "true"}
		if err := s.queueBookmark(view.Version, annotations); err != nil {
			return nil, err
		}
	}
	return changes, s.flush()
}

// openFeed returns the feed of changes after view. If the client resumes a watch, the feed starts after resumeAt
// instead.
func (s *watcher) openFeed(ctx context.Context, view *state.Snapshot, resumeAt string) (feed, error) {
	after := s.handler.viewOf(view)
	if resumeAt != "" && resumeAt != "0" {
		v, err := replica.ParseVersion(resumeAt)
		if err != nil {
			return nil, err
		}
		if after, err = s.handler.viewAtVersion(ctx, v); err != nil {
			return nil, err
		}
	}
	changes, err := s.source.changes(after, s.namespace)
	if errors.Is(err, state.ErrCompacted) {
		return nil, versionTooOldError(after.version)
	}
	return changes, err
}

func versionTooOldError(after state.Version) error {
	return respond.Expired(fmt.Sprintf("too old resource version: %d", after))
}

// follow sends changes until ctx is done or the client disconnects.
func (s *watcher) follow(ctx context.Context, feed feed) error {
	changes := make([]change, watchBatchSize)
	for {
		quiet, cancel := context.WithTimeoutCause(ctx, bookmarkInterval, errBookmarkDue)
		err := s.sendChanges(quiet, feed, changes)
		cancel()
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case errors.Is(err, errBookmarkDue):
			err = s.sendPeriodicBookmark()
		case errors.Is(err, state.ErrCompacted):
			return s.sendError(versionTooOldError(s.nextBookmark.Version))
		}
		if err != nil {
			return err
		}
	}
}

// sendChanges sends changes until reading the feed fails, at the latest when ctx is done. changes is its buffer.
func (s *watcher) sendChanges(ctx context.Context, feed feed, changes []change) error {
	for {
		n, err := feed.Next(ctx, changes)
		if err != nil {
			return err
		}
		for _, c := range changes[:n] {
			if err := s.sendChange(ctx, c); err != nil {
				return err
			}
		}
		clear(changes[:n])
		switch {
		case s.needsFlush:
			err = s.flush()
		case n < len(changes):
			time.Sleep(watchPause)
		}
		if err != nil {
			return err
		}
	}
}

// sendPeriodicBookmark sends a bookmark for the snapshot taken one interval ago, because all changes up to that
// snapshot have certainly been sent. The newest snapshot would be wrong: it may be published just before its changes
// reach the feed.
func (s *watcher) sendPeriodicBookmark() error {
	past := s.nextBookmark
	s.nextBookmark = s.handler.Store.View()
	s.visibility.Sources = conceal.Sources{View: s.nextBookmark} // a quiet watch must not keep an old snapshot
	if !s.opts.AllowWatchBookmarks {
		return nil
	}
	if err := s.queueBookmark(max(past.Version, s.sent), nil); err != nil {
		return err
	}
	return s.flush()
}

func (s *watcher) sendChange(ctx context.Context, c change) error {
	if s.kind.GroupVersionKind != catalog.LeaseKind.GroupVersionKind { // heartbeats are not in the store
		// The change is in a feed, so the wait is short. A bookmark that becomes due must not drop it.
		if err := s.visibility.Sources.Include(context.WithoutCancel(ctx), s.handler.Store, c.Version); err != nil {
			return err
		}
	}
	s.sent = c.Version
	before, after := s.selectVisible(c.Old), s.selectVisible(c.New)
	eventType, obj := watch.Modified, after
	switch {
	case before == nil && after == nil:
		return nil
	case before == nil:
		eventType = watch.Added
	case after == nil:
		// A DELETED event has the last object, with the version of the change that deleted it or made it stop matching.
		eventType, obj = watch.Deleted, before
	}
	body, err := s.encodeChange(c.Version, obj, after == nil)
	if err != nil {
		return err
	}
	return s.queue(eventType, obj, body)
}

func (s *watcher) send(eventType watch.EventType, obj object.Object) error {
	body, err := s.encodeObject(obj)
	if err != nil {
		return err
	}
	return s.queue(eventType, obj, body)
}

// queue adds an event about obj, whose encoding is body.
func (s *watcher) queue(eventType watch.EventType, obj object.Object, body []byte) error {
	s.visibility.AuditSecrets(obj)
	s.writeEvent(eventType, body)
	if s.buf.Len() > 1<<20 {
		return s.flush()
	}
	return nil
}

func (s *watcher) queueBookmark(v state.Version, annotations map[string]string) error {
	body, err := s.bookmark(replica.FormatVersion(v), annotations)
	if err != nil {
		return err
	}
	s.writeEvent(watch.Bookmark, body)
	return nil
}

// sendError ends a running watch with an ERROR event that contains the Status.
func (s *watcher) sendError(reason error) error {
	body, err := json.Marshal(respond.StatusOf(reason))
	if err != nil {
		return fmt.Errorf("encode status: %w", err)
	}
	s.writeEvent(watch.Error, body)
	return s.flush()
}

func (s *watcher) writeEvent(eventType watch.EventType, body []byte) {
	s.buf.WriteString(`{"type":"` + string(eventType) + `","object":`)
	s.buf.Write(body)
	s.buf.WriteString("}\n")
	s.needsFlush = true
}

// flush sends the buffered events. A client that does not read them in time is dropped.
func (s *watcher) flush() error {
	s.needsFlush = false
	control := http.NewResponseController(s.out)
	_ = control.SetWriteDeadline(time.Now().Add(WriteTimeout)) // not every ResponseWriter supports it
	defer control.SetWriteDeadline(time.Time{})                // otherwise HTTP/2 ends a quiet stream at the deadline
	if _, err := s.buf.WriteTo(s.out); err != nil {
		return fmt.Errorf("write to watcher: %w", err)
	}
	if err := control.Flush(); err != nil {
		return fmt.Errorf("write to watcher: %w", err)
	}
	return nil
}
