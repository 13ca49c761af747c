// Package trust keeps the cluster's CA the same on all servers, rotates it, and closes connections whose certificate is
// no longer valid.
//
// The CA's key is in the store, like the values of Secrets: all servers need it, including servers that were offline or
// that join later. Each server has a copy in its data directory, because it needs the key before it can read the store.
package trust

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// Trust manages this server's copy of the cluster's CA.
type Trust struct {
	*peers.Peers
	Parts

	// OwnNode is the name of the node that runs in this process, or nil if there is none. That node's certificate
	// renews itself.
	OwnNode atomic.Pointer[string]

	rotateOnLeader, finishOnLeader func(context.Context, string) error
}

// Parts holds the components that Trust acts on.
type Parts struct {
	CA      *pki.CA
	Gate    *join.Gate
	Streams *raftlog.Streams
	Changed func() error // called when the CA has changed
}

// New returns this server's Trust, and registers the handlers for other servers' rotation requests.
func New(p *peers.Peers, parts Parts) *Trust {
	t := &Trust{Peers: p, Parts: parts}
	t.rotateOnLeader = p.HandleName("rotate", t.rotate)
	t.finishOnLeader = p.HandleName("finish", t.finish)
	return t
}

// storedCA returns the CA from the store.
func storedCA(r state.Reader) (*object.Authority, bool) {
	return state.Get[*object.Authority](r, state.Key{Name: object.AuthorityName})
}

// Record writes this server's CA to the store, unless the store already has a CA.
func (t *Trust) Record(ctx context.Context) error {
	if _, ok := storedCA(t.Store.View()); ok {
		return nil
	}
	cert, key, err := t.CA.FirstGeneration()
	if err != nil {
		return err
	}
	err = t.Store.Mutate(ctx, func(tx *state.Txn) {
		if _, ok := storedCA(tx); !ok {
			tx.Create(&object.Authority{
				ObjectMeta: metav1.ObjectMeta{Name: object.AuthorityName},
				Spec:       object.AuthoritySpec{Certificates: cert, Key: key},
			})
		}
	})
	if err != nil {
		return fmt.Errorf("record the cluster CA: %w", err)
	}
	return nil
}

// Run applies every change of the CA in the store, and closes connections that the CA no longer allows, until ctx is
// done.
func (t *Trust) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return t.watchCA(ctx) })
	g.Go(func() error { return t.checkConnectionsPeriodically(ctx) })
	return g.Wait()
}

// watchCA keeps this server's copy of the CA equal to the store's until ctx is done.
func (t *Trust) watchCA(ctx context.Context) error {
	return state.Watch[*object.Authority](ctx, t.Store, func() error {
		if stored, ok := storedCA(t.Store.View()); ok {
			if err := t.adopt(stored); err != nil {
				return err
			}
			t.CloseStaleConnections()
		}
		return nil
	})
}

// adopt switches this server to the store's CA. From the next handshake on, the server presents a certificate signed by
// that CA.
func (t *Trust) adopt(stored *object.Authority) error {
	before := t.CA.BundleHash()
	adopted, err := t.CA.Adopt(stored.Spec.Certificates, stored.Spec.Key)
	if err != nil || !adopted || t.CA.BundleHash() == before {
		return err
	}
	t.Log.Info("the cluster has a new CA",
		"ca", pki.ShortPin(t.CA.Pin()), "previous", pki.ShortPin(t.CA.PreviousPin()))
	return t.Changed()
}

// Rotate creates a new CA that signs from now on. The previous one stays trusted until Finish.
func (t *Trust) Rotate(ctx context.Context) error { return t.rotateOnLeader(ctx, "") }

// rotate is Rotate on the leader.
func (t *Trust) rotate(ctx context.Context, _ string) error {
	cert, key, err := t.CA.NextGeneration()
	if err != nil {
		return err
	}
	now := metav1.NewTime(time.Now().Truncate(time.Second))
	if err := t.replace(ctx, object.AuthoritySpec{Certificates: cert, Key: key, Rotating: &now}); err != nil {
		return fmt.Errorf("rotate the cluster CA: %w", err)
	}
	return nil
}

// Finish stops trusting the previous CA. It fails if a host not listed in exclude still depends on that CA.
func (t *Trust) Finish(ctx context.Context, exclude []string) error {
	return t.finishOnLeader(ctx, strings.Join(exclude, ","))
}

// finish is Finish on the leader. exclude is a comma-separated list.
func (t *Trust) finish(ctx context.Context, exclude string) error {
	excluded := slices.DeleteFunc(strings.Split(exclude, ","), func(name string) bool { return name == "" })
	status, err := t.Status(ctx)
	if err != nil {
		return err
	}
	for _, name := range excluded {
		if !slices.ContainsFunc(status.Pending, func(h PendingHost) bool { return h.Name == name }) {
			return fmt.Errorf("--exclude %s: the CA rotation is not waiting for a node or server of that name", name)
		}
	}
	pending := slices.DeleteFunc(status.Pending, func(h PendingHost) bool { return slices.Contains(excluded, h.Name) })
	if len(pending) > 0 {
		return fmt.Errorf("%s would be cut off:\n%s\nWait until `mainstay ca status` shows none pending, "+
			"or use --exclude for hosts that will never return",
			display.Plural(len(pending), "host"), formatPending(pending))
	}
	cert, key, err := t.CA.FinalGeneration()
	if err != nil {
		return err
	}
	if err := t.replace(ctx, object.AuthoritySpec{Certificates: cert, Key: key}); err != nil {
		return fmt.Errorf("finish the rotation of the cluster CA: %w", err)
	}
	t.Log.Info("the old CA is no longer trusted", "left behind", excluded)
	return nil
}

func formatPending(pending []PendingHost) string {
	all := make([]string, 0, len(pending))
	for _, host := range pending {
		all = append(all, fmt.Sprintf("  %s %s: %s", host.Role, host.Name, host.Reason))
	}
	return strings.Join(all, "\n")
}

// replace writes the successor of this server's CA to the store, and adopts it.
func (t *Trust) replace(ctx context.Context, next object.AuthoritySpec) error {
	current := t.CA.CertPEM()
	_, err := t.Store.Update(ctx, func(tx *state.Txn) error {
		stored, ok := storedCA(tx)
		if !ok {
			return errors.New("the CA is not in the store yet: upgrade all servers to this version, then try again")
		}
		if string(stored.Spec.Certificates) != string(current) {
			return errors.New("the CA was changed concurrently: check `mainstay ca status`")
		}
		updated := stored.DeepCopy()
		updated.Spec = next
		if next.Rotating != nil {
			updated.Spec.Revoked = stored.Spec.Revoked
		}
		tx.Update(updated)
		return nil
	})
	if err != nil {
		return err
	}
	stored, _ := storedCA(t.Store.View())
	return t.adopt(stored)
}
