package api

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternal "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// futureWait is how long a read waits for a version that this server does not have yet. The value is
	// kube-apiserver's.
	futureWait = 3 * time.Second
	// consistentWait limits the wait for a quorum, including elections. After that, a client should ask another server.
	consistentWait = 5 * time.Second
	// pageAge and maxPages limit the old snapshots that continue tokens keep in memory.
	pageAge  = 5 * time.Minute
	maxPages = 32
)

// viewAt returns the state for a resourceVersion, with Kubernetes' meaning: "" is the current state as confirmed by a
// quorum, "0" is whatever this server has, and n is that version or a newer one.
//
// A server that has just started has an empty store at first and then an old one. A client would take that for a
// cluster in which everything was deleted. So the store must have been current once before "0" or n is answered.
func (a *API) viewAt(ctx context.Context, resourceVersion string) (*state.Snapshot, error) {
	var atLeast state.Version
	if resourceVersion != "" {
		var err error
		if atLeast, err = parseVersion(resourceVersion); err != nil {
			return nil, err
		}
	}
	if resourceVersion == "" || !a.caughtUp.Load() {
		if view, err := a.consistent(ctx); err != nil || view.Version >= atLeast {
			return view, err
		}
	}
	return a.waitFor(ctx, atLeast)
}

// consistent returns the current state as confirmed by a quorum.
func (a *API) consistent(ctx context.Context) (*state.Snapshot, error) {
	if a.ReadIndex != nil {
		bounded, cancel := context.WithTimeoutCause(ctx, consistentWait, errNoQuorum)
		defer cancel()
		if err := a.ReadIndex(bounded); err != nil {
			way := "`mainstay status` shows the last known state"
			if !a.caughtUp.Load() {
				way = "it has not been current since it started, so ask another server"
			}
			const why = "this server cannot tell whether its state is current: %v; %s"
			return nil, unavailable(fmt.Sprintf(why, err, way))
		}
	}
	a.caughtUp.Store(true)
	return a.Store.View(), nil
}

// becomeCurrent waits until the store has been current once. From then on the server can show what it has, even if the
// quorum is lost before the first request.
func (a *API) becomeCurrent(ctx context.Context) error {
	for !a.caughtUp.Load() && ctx.Err() == nil {
		if _, err := a.consistent(ctx); err == nil {
			return nil
		}
		select {
		case <-time.After(futureWait):
		case <-ctx.Done():
		}
	}
	return nil
}

var errNoQuorum = fmt.Errorf("no quorum answered within %s", consistentWait)

// waitFor returns the state at version v or later.
func (a *API) waitFor(ctx context.Context, v state.Version) (*state.Snapshot, error) {
	if view := a.Store.View(); view.Version >= v {
		return view, nil
	}
	bounded, cancel := context.WithTimeout(ctx, futureWait)
	defer cancel()
	view, err := a.Store.Wait(bounded, v)
	if err != nil {
		return nil, tooLarge(v, a.Store.View().Version)
	}
	return view, nil
}

// tooLarge returns kube-apiserver's error for a version that does not exist yet. It makes client-go list again.
func tooLarge(want, have state.Version) error {
	err := apierrors.NewTimeoutError(fmt.Sprintf("Too large resource version: %d, current: %d", want, have), 1)
	err.ErrStatus.Details.Causes = []metav1.StatusCause{{
		Type:    metav1.CauseTypeResourceVersionTooLarge,
		Message: "Too large resource version",
	}}
	return err
}

func parseVersion(s string) (state.Version, error) {
	v, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		return 0, apierrors.NewBadRequest(fmt.Sprintf("invalid resource version: %q", s))
	}
	return state.Version(v), nil
}

// page returns the state for a list, and the key after which the list begins.
func (a *API) page(q request, opts *metainternal.ListOptions) (moment, *state.Key, error) {
	ctx := q.r.Context()
	if opts.Continue != "" {
		t, err := parseToken(opts.Continue)
		if err != nil {
			return moment{}, nil, err
		}
		at, err := a.exactly(ctx, t.Version)
		return at, &state.Key{Namespace: t.Namespace, Name: t.Name}, err
	}
	if opts.ResourceVersionMatch == metav1.ResourceVersionMatchExact {
		v, err := parseVersion(opts.ResourceVersion)
		if err != nil {
			return moment{}, nil, err
		}
		at, err := a.exactly(ctx, v)
		return at, nil, err
	}
	view, err := a.viewAt(ctx, opts.ResourceVersion)
	if err != nil {
		return moment{}, nil, err
	}
	return a.momentOf(view), nil, nil
}

// exactly returns the state at version v.
func (a *API) exactly(ctx context.Context, v state.Version) (moment, error) {
	if _, err := a.waitFor(ctx, v); err != nil {
		return moment{}, err
	}
	if view, ok := a.pages.at(v); ok {
		return a.momentOf(view), nil
	}
	return a.momentAt(ctx, v)
}

// notKept returns the error for a list at a version that is too old. after is nil unless the list is continued. In
// that case the error has a token with which the client can read the rest from the current state.
func (a *API) notKept(v state.Version, after *state.Key) error {
	err := expired(fmt.Sprintf("the state at version %d is not kept any more: list again from the start", v))
	if after != nil {
		view := a.Store.View()
		a.pages.keep(view)
		err.ErrStatus.Continue = token{Version: view.Version, Namespace: after.Namespace, Name: after.Name}.String()
		err.ErrStatus.Message += ", or continue with the token in this answer if the list need not be consistent"
	}
	return err
}

func expired(message string) *apierrors.StatusError {
	return &apierrors.StatusError{ErrStatus: metav1.Status{
		Status:  metav1.StatusFailure,
		Code:    http.StatusGone,
		Reason:  metav1.StatusReasonExpired,
		Message: message,
	}}
}

// token is a continue token: the next page starts after this key, in the state at this version.
type token struct {
	Version   state.Version `json:"v"`
	Namespace string        `json:"ns,omitempty"`
	Name      string        `json:"n"`
}

func (t token) String() string {
	raw, err := json.Marshal(t)
	if err != nil {
		panic("api: a token cannot be encoded: " + err.Error()) // a number and two strings
	}
	return base64.RawURLEncoding.EncodeToString(raw)
}

func parseToken(s string) (t token, err error) {
	raw, err := base64.RawURLEncoding.DecodeString(s)
	if err == nil {
		err = json.Unmarshal(raw, &t)
	}
	if err != nil || t.Name == "" {
		return token{}, apierrors.NewBadRequest("continue key is not valid")
	}
	return t, nil
}

// pages keeps the snapshots that continue tokens refer to. The zero value is ready to use.
type pages struct {
	mu   sync.Mutex
	kept []page // oldest first; guarded by mu
}

type page struct {
	view    *state.Snapshot
	expires time.Time
}

// keep holds view for pageAge, or until there are too many newer ones.
func (p *pages) keep(view *state.Snapshot) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for i := range p.kept {
		if p.kept[i].view.Version == view.Version {
			return
		}
	}
	p.drop(time.Now())
	if len(p.kept) == maxPages {
		p.kept = append(p.kept[:0:0], p.kept[1:]...)
	}
	p.kept = append(p.kept, page{view, time.Now().Add(pageAge)})
	time.AfterFunc(pageAge, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.drop(time.Now())
	})
}

// drop removes expired pages. The caller holds p.mu.
func (p *pages) drop(now time.Time) {
	n := 0
	for n < len(p.kept) && !now.Before(p.kept[n].expires) {
		n++
	}
	p.kept = append(p.kept[:0:0], p.kept[n:]...)
}

func (p *pages) at(v state.Version) (*state.Snapshot, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, k := range p.kept {
		if k.view.Version == v {
			return k.view, true
		}
	}
	return nil, false
}
