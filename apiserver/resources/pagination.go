package resources

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternal "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// continueTTL and maxContinueSnapshots limit the old snapshots that continue tokens keep in memory.
	continueTTL          = 5 * time.Minute
	maxContinueSnapshots = 32
)

// pageStart returns the state for a list, and the key after which the list begins.
func (h *Handler) pageStart(q readRequest, opts *metainternal.ListOptions) (versionedView, *state.Key, error) {
	ctx := q.r.Context()
	if opts.Continue != "" {
		t, err := parseContinueToken(opts.Continue)
		if err != nil {
			return versionedView{}, nil, err
		}
		at, err := h.exactView(ctx, t.Version)
		return at, &state.Key{Namespace: t.Namespace, Name: t.Name}, err
	}
	if opts.ResourceVersionMatch == metav1.ResourceVersionMatchExact {
		v, err := replica.ParseVersion(opts.ResourceVersion)
		if err != nil {
			return versionedView{}, nil, err
		}
		at, err := h.exactView(ctx, v)
		return at, nil, err
	}
	view, err := h.Replica.ViewAt(ctx, opts.ResourceVersion)
	if err != nil {
		return versionedView{}, nil, err
	}
	return h.viewOf(view), nil, nil
}

// exactView returns the state at version v.
func (h *Handler) exactView(ctx context.Context, v state.Version) (versionedView, error) {
	if _, err := h.Replica.WaitFor(ctx, v); err != nil {
		return versionedView{}, err
	}
	if view, ok := h.snapshots.get(v); ok {
		return h.viewOf(view), nil
	}
	return h.viewAtVersion(ctx, v)
}

// expiredListError returns the error for a list at a version that is too old. after is nil unless the request has a
// continue token. In that case, the error contains a new token with which the client can read the rest from the current
// state.
func (h *Handler) expiredListError(v state.Version, after *state.Key) error {
	err := respond.Expired(fmt.Sprintf("the state at version %d is no longer available: restart the list", v))
	if after != nil {
		view := h.Store.View()
		h.snapshots.add(view)
		token := continueToken{Version: view.Version, Namespace: after.Namespace, Name: after.Name}
		err.ErrStatus.Continue = token.String()
		err.ErrStatus.Message += ", or continue with the token in this response if the list need not be consistent"
	}
	return err
}

// continueToken is the position in a paginated list: the next page starts after this key, in the state at this version.
type continueToken struct {
	Version   state.Version `json:"v"`
	Namespace string        `json:"ns,omitempty"`
	Name      string        `json:"n"`
}

func (t continueToken) String() string {
	raw, err := json.Marshal(t)
	if err != nil {
		panic("apiserver: a token cannot be encoded: " + err.Error()) // a number and two strings
	}
	return base64.RawURLEncoding.EncodeToString(raw)
}

func parseContinueToken(s string) (t continueToken, err error) {
	raw, err := base64.RawURLEncoding.DecodeString(s)
	if err == nil {
		err = json.Unmarshal(raw, &t)
	}
	if err != nil || t.Name == "" {
		return continueToken{}, apierrors.NewBadRequest("continue key is not valid")
	}
	return t, nil
}

// snapshotCache keeps the snapshots that continue tokens refer to. The zero value is ready to use.
type snapshotCache struct {
	mu    sync.Mutex
	views []*state.Snapshot // oldest first; guarded by mu
}

// add holds view for continueTTL, or until there are too many newer snapshots.
func (c *snapshotCache) add(view *state.Snapshot) {
	version := view.Version // the timer must not hold the snapshot
	hasVersion := func(v *state.Snapshot) bool { return v.Version == version }
	c.mu.Lock()
	defer c.mu.Unlock()
	if slices.ContainsFunc(c.views, hasVersion) {
		return
	}
	if len(c.views) == maxContinueSnapshots {
		c.views = slices.Delete(c.views, 0, 1)
	}
	c.views = append(c.views, view)
	time.AfterFunc(continueTTL, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.views = slices.DeleteFunc(c.views, hasVersion)
	})
}

func (c *snapshotCache) get(v state.Version) (*state.Snapshot, bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, view := range c.views {
		if view.Version == v {
			return view, true
		}
	}
	return nil, false
}
