// Package replica reads this server's copy of the store, and knows how fresh it is: confirmed by a quorum, at least
// at some version, or still being replayed. It never writes. Start at Replica.ViewAt.
package replica

import (
	"context"
	"fmt"
	"strconv"
	"sync/atomic"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/state"
)

// Replica is this server's copy of the store. Safe for concurrent use.
type Replica struct {
	Store *state.Store
	// ReadIndex waits until Store has every write that any server acknowledged before the call. If nil, Store is
	// assumed to be up to date.
	ReadIndex func(ctx context.Context) error
	// Ready returns an error while this server does not know the whole cluster. A nil Ready means that the server is
	// always ready.
	Ready func() error

	caughtUp atomic.Bool
}

// HasCaughtUp reports whether the store has been up to date at least once.
func (r *Replica) HasCaughtUp() bool { return r.caughtUp.Load() }

const (
	// futureVersionTimeout is how long a read waits for a version that this server does not have yet. The value is
	// kube-apiserver's.
	futureVersionTimeout = 3 * time.Second
	// quorumTimeout limits the wait for a quorum, including elections. After that, a client should ask another server.
	quorumTimeout = 5 * time.Second
)

// ViewAt returns the state for a resourceVersion, with Kubernetes' meaning: "" is the current state as confirmed by a
// quorum, "0" is whatever this server has, and n is that version or a newer one.
//
// A server that has just started has an empty store at first, and then a stale store while it replays the log. To a
// client, it would look as if everything had been deleted. So the store must have been current once before "0" or n is
// served.
func (r *Replica) ViewAt(ctx context.Context, resourceVersion string) (*state.Snapshot, error) {
	var minVersion state.Version
	if resourceVersion != "" {
		var err error
		if minVersion, err = ParseVersion(resourceVersion); err != nil {
			return nil, err
		}
	}
	if resourceVersion == "" || !r.caughtUp.Load() {
		if view, err := r.Consistent(ctx); err != nil || view.Version >= minVersion {
			return view, err
		}
	}
	return r.WaitFor(ctx, minVersion)
}

// Consistent returns the current state as confirmed by a quorum.
func (r *Replica) Consistent(ctx context.Context) (*state.Snapshot, error) {
	if r.ReadIndex != nil {
		bounded, cancel := context.WithTimeoutCause(ctx, quorumTimeout, errNoQuorum)
		defer cancel()
		if err := r.ReadIndex(bounded); err != nil {
			hint := "`mainstay status` shows the last known state"
			if !r.caughtUp.Load() {
				hint = "this server has not caught up since it started, so try another server"
			}
			const why = "this server cannot confirm that its state is current: %v; %s"
			return nil, respond.Unavailable(fmt.Sprintf(why, err, hint))
		}
	}
	r.caughtUp.Store(true)
	return r.Store.View(), nil
}

// CatchUp waits until the store has been current once. From then on the server can serve stale reads, even if the
// quorum is lost before the first request.
func (r *Replica) CatchUp(ctx context.Context) error {
	for !r.caughtUp.Load() && ctx.Err() == nil {
		if _, err := r.Consistent(ctx); err != nil {
			backoff.Sleep(ctx, futureVersionTimeout)
		}
	}
	return nil
}

var errNoQuorum = fmt.Errorf("no quorum within %s", quorumTimeout)

// WaitFor returns the state at version v or later.
func (r *Replica) WaitFor(ctx context.Context, v state.Version) (*state.Snapshot, error) {
	if view := r.Store.View(); view.Version >= v {
		return view, nil
	}
	bounded, cancel := context.WithTimeout(ctx, futureVersionTimeout)
	defer cancel()
	view, err := r.Store.Wait(bounded, v)
	if err != nil {
		return nil, versionTooLargeError(v, r.Store.View().Version)
	}
	return view, nil
}

// versionTooLargeError returns kube-apiserver's error for a version that does not exist yet. It makes client-go list
// again.
func versionTooLargeError(want, have state.Version) error {
	err := apierrors.NewTimeoutError(fmt.Sprintf("Too large resource version: %d, current: %d", want, have), 1)
	err.ErrStatus.Details.Causes = []metav1.StatusCause{{
		Type:    metav1.CauseTypeResourceVersionTooLarge,
		Message: "Too large resource version",
	}}
	return err
}

// ParseVersion parses a resourceVersion. Its error is a 400.
func ParseVersion(s string) (state.Version, error) {
	v, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		return 0, apierrors.NewBadRequest(fmt.Sprintf("invalid resource version: %q", s))
	}
	return state.Version(v), nil
}

// FormatVersion returns a version as a resourceVersion.
func FormatVersion(v state.Version) string { return strconv.FormatUint(uint64(v), 10) }

// CheckWithRefresh runs check on the local state and, if the check fails, again on up-to-date state. This server may
// not know yet of a recent write, such as the admission of a node. A success may be based on slightly stale state.
func (r *Replica) CheckWithRefresh(ctx context.Context, check func(state.Reader) error) error {
	if check(r.Store.View()) == nil {
		return nil
	}
	view, err := r.Consistent(ctx)
	if err != nil {
		return err
	}
	return check(view)
}

// CheckReady returns an error while this server does not know the whole cluster.
func (r *Replica) CheckReady() error {
	if r.Ready == nil {
		return nil
	}
	if err := r.Ready(); err != nil {
		return respond.Unavailable(fmt.Sprintf("not ready: %v", err))
	}
	return nil
}
