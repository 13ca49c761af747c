// Package trust keeps the cluster's CA the same on all servers, rotates it, and ends connections whose certificate is
// no longer good.
//
// The CA's key is in the store, like the values of Secrets: all servers need it, and those that were away or join later
// must get it, too. Each server has a copy in its data directory, because it needs the key before it can read the
// store.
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

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// Requests to the leader.
const (
	requestRotate = "rotate"
	requestFinish = "finish"
)

// Trust manages this server's copy of the cluster's CA.
type Trust struct {
	*peers.Peers
	Parts

	// OwnNode is the name of the node in this process, whose certificate renews itself; nil if there is none.
	OwnNode atomic.Pointer[string]
}

// Parts holds the components that Trust acts on.
type Parts struct {
	Authority *pki.Authority
	Gate      *join.Gate
	Streams   *raftlog.Streams
	Changed   func() error // called when the CA has changed
}

// New returns this server's Trust, and registers the handlers for other servers' rotation requests.
func New(p *peers.Peers, parts Parts) *Trust {
	t := &Trust{Peers: p, Parts: parts}
	p.HandleName(requestRotate, t.rotate)
	p.HandleName(requestFinish, t.finish)
	return t
}

// storedAuthority returns the CA as the store has it.
func storedAuthority(r state.Reader) (*object.Authority, bool) {
	return state.Get[*object.Authority](r, state.Key{Name: object.AuthorityName})
}

// Record puts the CA into a store that has none.
func (t *Trust) Record(ctx context.Context) error {
	if _, ok := storedAuthority(t.Store.View()); ok {
		return nil
	}
	cert, key, err := t.Authority.First()
	if err != nil {
		return err
	}
	_, err = t.Store.Update(ctx, func(tx *state.Txn) error {
		if _, ok := storedAuthority(tx); !ok {
			tx.Create(&object.Authority{
				ObjectMeta: metav1.ObjectMeta{Name: object.AuthorityName},
				Spec:       object.AuthoritySpec{Certificates: cert, Key: key},
			})
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("record the cluster's authority: %w", err)
	}
	return nil
}

// Run applies every change of the CA in the store, and closes connections that the CA no longer allows, until ctx ends.
func (t *Trust) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return t.follow(ctx) })
	g.Go(func() error { return t.keepSifting(ctx) })
	return g.Wait()
}

// follow keeps this server's copy of the CA equal to the store's until ctx ends.
func (t *Trust) follow(ctx context.Context) error {
	feed := state.Changes[*object.Authority](t.Store, t.Store.View().Version)
	buf := make([]state.Change[*object.Authority], 1)
	for {
		if stored, ok := storedAuthority(t.Store.View()); ok {
			if err := t.adopt(stored); err != nil {
				return err
			}
			t.SiftPeers()
		}
		_, err := feed.Next(ctx, buf)
		if errors.Is(err, state.ErrCompacted) {
			feed = state.Changes[*object.Authority](t.Store, t.Store.View().Version)
		} else if err != nil {
			return err
		}
	}
}

// adopt switches this server to the store's CA. From the next handshake on, the server presents a certificate signed by
// it.
func (t *Trust) adopt(stored *object.Authority) error {
	before := t.Authority.Mark()
	adopted, err := t.Authority.Adopt(stored.Spec.Certificates, stored.Spec.Key)
	if err != nil || !adopted || t.Authority.Mark() == before {
		return err
	}
	t.Log.Info("the cluster has a new CA",
		"authority", pki.Short(t.Authority.Pin()), "former", pki.Short(t.Authority.Former()))
	return t.Changed()
}

// Rotate makes a new CA that signs from now on. The former one stays trusted until Finish.
func (t *Trust) Rotate(ctx context.Context) error {
	return t.ByLeader(ctx, requestRotate, "", t.rotate)
}

// rotate is Rotate on the leader.
func (t *Trust) rotate(ctx context.Context, _ string) error {
	cert, key, err := t.Authority.Next()
	if err != nil {
		return err
	}
	now := metav1.NewTime(time.Now().Truncate(time.Second))
	if err := t.replace(ctx, object.AuthoritySpec{Certificates: cert, Key: key, Rotating: &now}); err != nil {
		return fmt.Errorf("rotate the cluster's authority: %w", err)
	}
	return nil
}

// Finish stops trusting the former CA. It fails if a machine not listed in leaveBehind still depends on that CA.
func (t *Trust) Finish(ctx context.Context, leaveBehind []string) error {
	return t.ByLeader(ctx, requestFinish, strings.Join(leaveBehind, ","), t.finish)
}

// finish is Finish on the leader. leaveBehind is a comma-separated list.
func (t *Trust) finish(ctx context.Context, leaveBehind string) error {
	leave := slices.DeleteFunc(strings.Split(leaveBehind, ","), func(name string) bool { return name == "" })
	status, err := t.Status(ctx)
	if err != nil {
		return err
	}
	for _, name := range leave {
		if !slices.ContainsFunc(status.Waiting, func(w Waiting) bool { return w.Name == name }) {
			return fmt.Errorf("--leave-behind %s: no node or server of that name is pending", name)
		}
	}
	waiting := slices.DeleteFunc(status.Waiting, func(w Waiting) bool { return slices.Contains(leave, w.Name) })
	if len(waiting) > 0 {
		return fmt.Errorf("%s would be cut off:\n%s\n"+
			"Wait until `mainstay ca status` shows none; name machines that will never come back by --leave-behind",
			machines(len(waiting)), listed(waiting))
	}
	cert, key, err := t.Authority.Last()
	if err != nil {
		return err
	}
	if err := t.replace(ctx, object.AuthoritySpec{Certificates: cert, Key: key}); err != nil {
		return fmt.Errorf("end the rotation of the cluster's authority: %w", err)
	}
	t.Log.Info("the old CA is no longer trusted", "left behind", leave)
	return nil
}

func machines(n int) string {
	if n == 1 {
		return "1 machine"
	}
	return fmt.Sprintf("%d machines", n)
}

func listed(waiting []Waiting) string {
	all := make([]string, 0, len(waiting))
	for _, w := range waiting {
		all = append(all, fmt.Sprintf("  %s %s: %s", w.Role, w.Name, w.Why))
	}
	return strings.Join(all, "\n")
}

// replace writes the successor of this server's CA to the store, and adopts it.
func (t *Trust) replace(ctx context.Context, next object.AuthoritySpec) error {
	mine := t.Authority.CertPEM()
	_, err := t.Store.Update(ctx, func(tx *state.Txn) error {
		stored, ok := storedAuthority(tx)
		if !ok {
			return errors.New("the store does not know the authority yet: " +
				"give all servers this version, then try again")
		}
		if string(stored.Spec.Certificates) != string(mine) {
			return errors.New("it was changed meanwhile: look at `mainstay ca status`")
		}
		after := stored.DeepCopy()
		after.Spec = next
		if next.Rotating != nil {
			after.Spec.Revoked = stored.Spec.Revoked
		}
		tx.Update(after)
		return nil
	})
	if err != nil {
		return err
	}
	stored, _ := storedAuthority(t.Store.View())
	return t.adopt(stored)
}
