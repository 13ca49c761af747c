package uiapi

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/healthapi"
	"github.com/mainstay-cluster/mainstay/apiserver/overview"
	"github.com/mainstay-cluster/mainstay/apiserver/webui"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// pollTimeout is how long a request waits for a change. The page takes a longer silence for an outage.
	pollTimeout = 10 * time.Second
	// quorumPatience is how long a request waits for a quorum, before it responds with this server's own state.
	quorumPatience = 2 * time.Second
	// A waiting request computes its view again after minPollInterval at the earliest. For a large view it rests
	// restFactor times as long as it has worked.
	minPollInterval = 500 * time.Millisecond
	restFactor      = 10
	// pauseHeader tells the page how many milliseconds to rest before its next request, up to maxPause. Otherwise a
	// large view that changes all the time would keep a core busy.
	pauseHeader = "Mainstay-Page-Pause"
	maxPause    = 5 * time.Second
)

// view computes the data of one of the page's views. The result must be encoded as a JSON object.
type view func(*overview.Viewer) (any, error)

// sendWhenChanged sends a view with its frame. If the client's ETag matches, it waits until the result changes.
func (h *Handler) sendWhenChanged(w http.ResponseWriter, r *http.Request, compute view) error {
	body, err := h.awaitChange(w, r, compute)
	if err == nil {
		webui.Send(w, r, "application/json", body)
	}
	return err
}

// awaitChange returns the body that sendWhenChanged sends. It sets pauseHeader.
func (h *Handler) awaitChange(w http.ResponseWriter, r *http.Request, compute view) ([]byte, error) {
	staleSince, err := h.confirm(r.Context())
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(r.Context(), pollTimeout)
	defer cancel()
	for {
		viewer := h.viewerFor(r, staleSince)
		body, err := encodeView(r, viewer, compute)
		if err != nil {
			return nil, err
		}
		rest := restFactor * time.Since(viewer.Now)
		w.Header().Set(pauseHeader, fmt.Sprint(min(rest, maxPause).Truncate(minPollInterval).Milliseconds()))
		if !webui.IsNotModified(r, body) || !staleSince.IsZero() || !h.waitForNews(ctx, viewer, rest) {
			return body, context.Cause(r.Context())
		}
	}
}

// confirm waits until a quorum has confirmed this server's state. Otherwise it returns the time, and the page says that
// it may be out of date. It fails if the server has not caught up since it started: its roles may be long gone.
func (h *Handler) confirm(ctx context.Context) (staleSince time.Time, err error) {
	if h.Replica.HasCaughtUp() {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, quorumPatience)
		defer cancel()
	}
	if _, err := h.Replica.Consistent(ctx); err == nil || !h.Replica.HasCaughtUp() {
		return time.Time{}, err
	}
	return time.Now(), nil
}

// waitForNews rests, and then waits until the store or the health differs from what a viewer has seen. It returns false
// if ctx is done first.
func (h *Handler) waitForNews(ctx context.Context, seen *overview.Viewer, rest time.Duration) bool {
	if !backoff.Sleep(ctx, max(minPollInterval, rest)) {
		return false
	}
	waiting, stop := context.WithCancel(ctx)
	storeChanged := make(chan struct{})
	go func() {
		defer close(storeChanged)
		_, _ = h.Store.Wait(waiting, seen.Objects.View.Version+1) // it fails only when waiting is done
	}()
	select {
	case <-h.Health.Changed(seen.Health.Checks):
	case <-storeChanged:
	}
	stop()
	<-storeChanged
	return ctx.Err() == nil
}

// viewerFor returns the cluster as the caller sees it now.
func (h *Handler) viewerFor(r *http.Request, staleSince time.Time) *overview.Viewer {
	v := &overview.Viewer{Objects: objectsFor(r, h.Store.View()), Now: time.Now()}
	checks := h.Health.Current() // after View, so that no new object is Healthy only because it has not been checked
	reports := healthapi.Handler{Replica: h.Replica, Monitor: h.Health}
	report, _ := reports.ReportOf(r, checks, staleSince) // a user without a role gets a report without a state
	report.Stale = !staleSince.IsZero()
	v.Health = &overview.Health{
		Checks:  checks,
		Filter:  auth.HealthFilter(r),
		Report:  report,
		Objects: v.Objects,
	}
	return v
}

func objectsFor(r *http.Request, view *state.Snapshot) *overview.Objects {
	authz, filters := auth.AuthzOf(r), map[schema.GroupKind]*auth.VisibilityFilter{}
	return &overview.Objects{
		View: view,
		Allows: func(verb, group, resource, namespace string) bool {
			return authz.Allows(auth.Access{Verb: verb, Group: group, Resource: resource, Namespace: namespace})
		},
		Redact: func(kind object.Kind, obj object.Object) object.Object {
			key := kind.GroupKind() // a custom kind may have the name of another
			if filters[key] == nil {
				filters[key] = new(auth.VisibilityFor(r, kind, auth.AccessToList(kind, "")))
				filters[key].Sources.View = view
			}
			return filters[key].Apply(obj)
		},
	}
}

// encodeView returns a view as a JSON object, with the frame as one more field.
func encodeView(r *http.Request, viewer *overview.Viewer, compute view) ([]byte, error) {
	data, err := compute(viewer)
	if err != nil {
		return nil, err
	}
	fields, err := json.Marshal(data)
	if err != nil {
		return nil, fmt.Errorf("encode %s: %w", r.URL.Path, err)
	}
	frame, _ := json.Marshal(viewer.Frame(auth.CallerOf(r).Name)) // it has only strings and numbers
	if len(fields) > len("{}") {
		frame = append(frame, ',')
	}
	return slices.Concat([]byte(`{"frame":`), frame, fields[1:]), nil
}
