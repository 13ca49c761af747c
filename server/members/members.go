// Package members maintains the list of the cluster's servers. The list is kept in two places. Raft's configuration
// decides who votes, and all other code reads the list from the store. The leader admits and removes servers; each
// follower keeps its own entry up to date. Start at Members.MaintainMembership for the follower's side, and at
// addMember for the leader's side.
package members

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/server/trust"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxPromotionLag is how many entries a new server may lag behind when it becomes a voter. The leader waits for the
// server to catch up that far.
const maxPromotionLag = 4096

// requestAddMember names the request with which a server announces itself to the leader.
const requestAddMember = "enlist"

// Members keeps the list of the cluster's servers.
type Members struct {
	*peers.Peers
	Config

	// Remove removes a server from the cluster permanently, whichever server is the leader.
	Remove func(ctx context.Context, name string) error
	// RepositoryProblem says why a new cluster cannot start from its repository. It is nil if there is no such problem.
	RepositoryProblem atomic.Pointer[object.ClusterStatus]

	endpoint atomic.Pointer[string] // host:port at which Pods reach this server; "" if they cannot
}

// Config is what a server tells the others about itself.
type Config struct {
	Version  string // Mainstay's version
	Level    int    // the newest storage format level that this server reads
	NonVoter bool
	Endpoint string // host:port at which Pods reach this server, or ""; ServePodsAt can set it later
	UIURL    string // the web UI's public URL, or ""

	WebhookURL string // the public URL of the Git host's webhook, or ""
}

// New returns this server's Members, and registers the handlers for other servers' membership requests.
func New(p *peers.Peers, cfg Config) *Members {
	m := &Members{Peers: p, Config: cfg}
	m.endpoint.Store(&cfg.Endpoint)
	peers.HandleFrom(p, requestAddMember, m.handleAnnouncement)
	m.Remove = p.HandleName("remove", m.remove)
	return m
}

func (m *Members) handleAnnouncement(ctx context.Context, from string, a announcement) (membershipResponse, error) {
	if a.Name != from {
		return membershipResponse{}, fmt.Errorf("a server may announce only itself, not %q", a.Name)
	}
	return m.addMember(ctx, a)
}

// membershipResponse is the leader's response to a membership request.
type membershipResponse struct {
	Member  bool          `json:"member"`
	Voter   bool          `json:"voter"`
	Version state.Version `json:"version"` // the store version that records the membership
	Index   uint64        `json:"index"`   // if not a member yet: the log index to reach before asking again
}

// addMember makes a server a Raft member, and updates its record in the store. A token must have admitted the server
// first.
func (m *Members) addMember(ctx context.Context, a announcement) (membershipResponse, error) {
	if err := m.Store.WaitForLeadership(ctx); err != nil {
		return membershipResponse{}, err
	}
	if _, ok := state.Get[*object.Server](m.Store.View(), state.Key{Name: a.Name}); !ok {
		return membershipResponse{}, peers.ErrNotAdmitted
	}
	if a.Level < tables.Level(m.Store.View()) {
		return membershipResponse{}, peers.ErrTooOld
	}
	voter, needIndex, err := m.advanceRole(ctx, a)
	if err != nil || needIndex > 0 {
		return membershipResponse{Index: needIndex}, err
	}
	version, err := m.Store.Update(ctx, func(tx *state.Txn) error {
		spec := a.spec(tx)
		spec.NonVoter = !voter
		if !state.Edit(tx, state.Key{Name: a.Name}, func(s *object.Server) { s.Spec = spec }) {
			return peers.ErrNotAdmitted
		}
		return nil
	})
	return membershipResponse{Member: true, Voter: voter, Version: version}, err
}

// advanceRole moves a server one step towards its requested role. A new server first replicates the log as a non-voter,
// and is then promoted to voter. If needIndex is not 0, the server must ask again once its log has reached that index.
func (m *Members) advanceRole(ctx context.Context, a announcement) (voter bool, needIndex uint64, err error) {
	servers, err := m.Raft.Servers(ctx)
	if err != nil {
		return false, 0, err
	}
	lastIndex := uint64(1)
	for _, other := range servers {
		lastIndex = max(lastIndex, other.Index)
	}
	var current raftlog.Server // the server's current entry in Raft's configuration
	i := slices.IndexFunc(servers, func(o raftlog.Server) bool { return o.ID == a.Name })
	if i >= 0 {
		current = servers[i]
	}
	present := i >= 0 && current.Address == a.Address
	caughtUp := present && current.Reachable && current.Index+maxPromotionLag >= lastIndex
	switch {
	case present && current.Voter:
		return true, 0, nil
	case current.Voter, !a.NonVoter && caughtUp: // a voter with a new address, or a new voter
		return true, 0, m.Raft.AddVoter(ctx, a.Name, a.Address)
	case present && a.NonVoter:
		return false, 0, nil
	}
	if err := m.Raft.AddNonvoter(ctx, a.Name, a.Address); err != nil || a.NonVoter {
		return false, 0, err
	}
	return false, lastIndex, nil
}

// Announce records this server's address and version. Only the leader can call it.
func (m *Members) Announce(ctx context.Context) error {
	err := m.Store.Mutate(ctx, func(tx *state.Txn) {
		state.Put(tx, state.Key{Name: m.ID}, func(s *object.Server) { s.Spec = m.announcement().spec(tx) })
	})
	if err != nil {
		return fmt.Errorf("record this server's address: %w", err)
	}
	return nil
}

// remove is Remove on the leader.
func (m *Members) remove(ctx context.Context, name string) error {
	raftMembers, err := m.Raft.Members(ctx)
	if err != nil {
		return err
	}
	_, recorded := state.Get[*object.Server](m.Store.View(), state.Key{Name: name})
	member := slices.ContainsFunc(raftMembers, func(s raftlog.Server) bool { return s.ID == name })
	if member || !recorded { // for an unknown name, RemoveServer returns the right error
		if err := m.Raft.RemoveServer(ctx, name); err != nil {
			return err
		}
	}
	err = m.Store.Mutate(ctx, func(tx *state.Txn) {
		if stored, ok := state.Get[*object.Server](tx, state.Key{Name: name}); ok {
			tx.Delete(stored)
		}
		trust.Revoke(tx, name)
	})
	if err != nil {
		return fmt.Errorf("delete the record of server %s: %w", name, err)
	}
	m.Log.Info("server removed", "server", name)
	return nil
}

// Reconcile syncs the store's list of servers with Raft's configuration. An earlier leader may have been interrupted
// after changing only one of them.
func (m *Members) Reconcile(ctx context.Context) error {
	raftMembers, err := m.Raft.Members(ctx)
	if err != nil {
		return err
	}
	err = m.Store.Mutate(ctx, func(tx *state.Txn) { reconcileServers(tx, raftMembers) })
	if err != nil {
		return fmt.Errorf("reconcile the server list with the Raft configuration: %w", err)
	}
	return nil
}

func reconcileServers(tx *state.Txn, raftMembers []raftlog.Server) {
	recorded := map[string]bool{}
	for _, stored := range slices.Collect(state.List[*object.Server](tx, "")) {
		recorded[stored.Name] = true
		i := slices.IndexFunc(raftMembers, func(s raftlog.Server) bool { return s.ID == stored.Name })
		switch {
		case i < 0 && !stored.Spec.Pending:
			tx.Delete(stored)
			trust.Revoke(tx, stored.Name)
		case i >= 0 && raftMembers[i].Voter && (stored.Spec.Pending || stored.Spec.NonVoter):
			voting := stored.DeepCopy()
			voting.Spec.Pending = false
			voting.Spec.NonVoter = false
			tx.Update(voting)
		}
	}
	for _, s := range raftMembers {
		if !recorded[s.ID] {
			tx.Create(&object.Server{
				ObjectMeta: metav1.ObjectMeta{Name: s.ID},
				Spec:       object.ServerSpec{Address: s.Address, NonVoter: !s.Voter},
			})
		}
	}
}
