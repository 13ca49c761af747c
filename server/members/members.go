// Package members maintains the list of the cluster's servers in two places: in Raft's configuration, which decides
// votes, and in the store, where everything else reads it. The leader admits and removes servers; each follower keeps
// its own entry up to date. Start at Members.Belong for a follower, at enlist for the leader.
package members

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	"k8s.io/apimachinery/pkg/api/equality"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/server/trust"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// nearby is how many entries a new server may lag behind when it becomes a voter. The leader waits until it has them.
const nearby = 4096

// Requests to the leader.
const (
	requestEnlist = "enlist"
	requestRemove = "remove"
)

// Members keeps the list of the cluster's servers.
type Members struct {
	*peers.Peers
	Config

	// Unread says why a new cluster cannot start from its repository. It is nil if there is no such problem.
	Unread atomic.Pointer[object.ClusterStatus]

	endpoint atomic.Pointer[string] // host:port at which Pods reach this server; "" if they cannot
}

// Config is what a server tells the others about itself.
type Config struct {
	Version  string // Mainstay's version
	Level    int    // the newest format level that this server reads
	NonVoter bool
	Endpoint string // host:port at which Pods reach this server; "" if they cannot, until ServePodsAt
}

// New returns this server's Members, and registers the handlers for other servers' membership requests.
func New(p *peers.Peers, cfg Config) *Members {
	m := &Members{Peers: p, Config: cfg}
	m.endpoint.Store(&cfg.Endpoint)
	peers.HandleFrom(p, requestEnlist, func(ctx context.Context, from string, a announcement) (belonging, error) {
		if a.Name != from {
			return belonging{}, fmt.Errorf("a server may announce only itself, not %q", a.Name)
		}
		return m.enlist(ctx, a)
	})
	p.HandleName(requestRemove, m.remove)
	return m
}

// belonging is the leader's answer to a membership request.
type belonging struct {
	Member  bool          `json:"member"`
	Voter   bool          `json:"voter"`
	Version state.Version `json:"version"` // the store version that records the membership
	Index   uint64        `json:"index"`   // if not a member yet: the log index to reach before asking again
}

// enlist makes a server a Raft member, and updates its record in the store. A token must have admitted the server
// first.
func (m *Members) enlist(ctx context.Context, a announcement) (belonging, error) {
	if err := m.Store.Leading(ctx); err != nil {
		return belonging{}, err
	}
	if _, ok := state.Get[*object.Server](m.Store.View(), state.Key{Name: a.Name}); !ok {
		return belonging{}, peers.ErrNotAdmitted
	}
	if a.Level < tables.Level(m.Store.View()) {
		return belonging{}, peers.ErrOlder
	}
	voter, lacks, err := m.admit(ctx, a)
	if err != nil || lacks > 0 {
		return belonging{Index: lacks}, err
	}
	version, err := m.Store.Update(ctx, func(tx *state.Txn) error {
		stored, ok := state.Get[*object.Server](tx, state.Key{Name: a.Name})
		if !ok {
			return peers.ErrNotAdmitted
		}
		updated := stored.DeepCopy()
		updated.Spec = object.ServerSpec{
			Address:  a.Address,
			Endpoint: a.Endpoint,
			Version:  a.Version,
			Level:    a.Level,
			NonVoter: !voter,
		}
		tx.Update(updated)
		return nil
	})
	return belonging{Member: true, Voter: voter, Version: version}, err
}

// admit moves a server one step towards the role it asks for: it first replicates the log, and then becomes a voter. If
// lacks is not 0, the server must ask again once its log has reached that index.
func (m *Members) admit(ctx context.Context, a announcement) (voter bool, lacks uint64, err error) {
	servers, err := m.Raft.Servers(ctx)
	if err != nil {
		return false, 0, err
	}
	newest := uint64(1)
	for _, other := range servers {
		newest = max(newest, other.Index)
	}
	var now raftlog.Server // the server's current entry in Raft's configuration
	i := slices.IndexFunc(servers, func(o raftlog.Server) bool { return o.ID == a.Name })
	if i >= 0 {
		now = servers[i]
	}
	present := i >= 0 && now.Address == a.Address
	caughtUp := present && now.Reached && now.Index+nearby >= newest
	switch {
	case present && now.Voter:
		return true, 0, nil
	case now.Voter, !a.NonVoter && caughtUp: // a voter that moved, or a new one
		return true, 0, m.Raft.AddVoter(ctx, a.Name, a.Address)
	case present && a.NonVoter:
		return false, 0, nil
	}
	if err := m.Raft.AddNonvoter(ctx, a.Name, a.Address); err != nil || a.NonVoter {
		return false, 0, err
	}
	return false, newest, nil
}

// Announce records this server's address and version. Only the leader can call it.
func (m *Members) Announce(ctx context.Context) error {
	self := &object.Server{
		ObjectMeta: metav1.ObjectMeta{Name: m.ID},
		Spec: object.ServerSpec{
			Address:  m.Advertise,
			Endpoint: *m.endpoint.Load(),
			Version:  m.Version,
			Level:    m.Level,
		},
	}
	_, err := m.Store.Update(ctx, func(tx *state.Txn) error {
		before, ok := state.Get[*object.Server](tx, state.KeyOf(self))
		switch {
		case !ok:
			tx.Create(self)
		case !equality.Semantic.DeepEqual(before.Spec, self.Spec):
			after := before.DeepCopy()
			after.Spec = self.Spec
			tx.Update(after)
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("record where this server is reached: %w", err)
	}
	return nil
}

// Remove removes a server from the cluster for good, whichever server leads.
func (m *Members) Remove(ctx context.Context, name string) error {
	return m.ByLeader(ctx, requestRemove, name, m.remove)
}

// remove removes a server. Only the leader can do it.
func (m *Members) remove(ctx context.Context, name string) error {
	inLog, err := m.Raft.Members(ctx)
	if err != nil {
		return err
	}
	_, known := state.Get[*object.Server](m.Store.View(), state.Key{Name: name})
	member := slices.ContainsFunc(inLog, func(s raftlog.Server) bool { return s.ID == name })
	if member || !known { // for an unknown name, RemoveServer returns the right error
		if err := m.Raft.RemoveServer(ctx, name); err != nil {
			return err
		}
	}
	_, err = m.Store.Update(ctx, func(tx *state.Txn) error {
		if stored, ok := state.Get[*object.Server](tx, state.Key{Name: name}); ok {
			tx.Delete(stored)
		}
		trust.Revoke(tx, name)
		return nil
	})
	if err != nil {
		return fmt.Errorf("forget server %s: %w", name, err)
	}
	m.Log.Info("server removed", "server", name)
	return nil
}

// Tally reconciles the store's list of servers with Raft's configuration. An earlier leader may have been interrupted
// after changing only one of them.
func (m *Members) Tally(ctx context.Context) error {
	inLog, err := m.Raft.Members(ctx)
	if err != nil {
		return err
	}
	_, err = m.Store.Update(ctx, func(tx *state.Txn) error {
		tallyServers(tx, inLog)
		return nil
	})
	if err != nil {
		return fmt.Errorf("compare the servers with the log's members: %w", err)
	}
	return nil
}

func tallyServers(tx *state.Txn, inLog []raftlog.Server) {
	known := map[string]bool{}
	for _, stored := range slices.Collect(state.List[*object.Server](tx, "")) {
		known[stored.Name] = true
		i := slices.IndexFunc(inLog, func(s raftlog.Server) bool { return s.ID == stored.Name })
		switch {
		case i < 0 && !stored.Spec.Pending:
			tx.Delete(stored)
			trust.Revoke(tx, stored.Name)
		case i >= 0 && inLog[i].Voter && (stored.Spec.Pending || stored.Spec.NonVoter):
			voting := stored.DeepCopy()
			voting.Spec.Pending = false
			voting.Spec.NonVoter = false
			tx.Update(voting)
		}
	}
	for _, s := range inLog {
		if !known[s.ID] {
			tx.Create(&object.Server{
				ObjectMeta: metav1.ObjectMeta{Name: s.ID},
				Spec:       object.ServerSpec{Address: s.Address, NonVoter: !s.Voter},
			})
		}
	}
}
