package members

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// listTimeout bounds how long a listing waits for the other servers.
const listTimeout = time.Second

// List returns the known servers, sorted by name. It asks each server for its last log index.
func (m *Members) List(ctx context.Context) ([]quorum.Member, error) {
	servers, err := m.Raft.Servers(ctx)
	if err != nil {
		return nil, err
	}
	lastIndex := uint64(0)
	for _, s := range servers {
		lastIndex = max(lastIndex, s.Index)
	}
	recorded := map[string]object.ServerSpec{}
	for member := range state.List[*object.Server](m.Store.View(), "") {
		recorded[member.Name] = member.Spec
	}
	all := []quorum.Member{}
	for _, s := range servers {
		all = append(all, m.describe(s, recorded[s.ID], lastIndex))
		delete(recorded, s.ID)
	}
	for name, spec := range recorded {
		if !spec.Pending {
			continue // being removed: Raft has already dropped it
		}
		all = append(all, quorum.Member{
			Name:    name,
			Address: spec.Address,
			Role:    quorum.Pending,
			Version: spec.Version,
			Level:   spec.Level,
		})
	}
	slices.SortFunc(all, func(a, b quorum.Member) int { return cmp.Compare(a.Name, b.Name) })
	return all, nil
}

// describe combines a server's Raft state with its record in the store. lastIndex is the highest log index of any
// server.
func (m *Members) describe(s raftlog.Server, spec object.ServerSpec, lastIndex uint64) quorum.Member {
	role := quorum.Voter
	if !s.Voter {
		role = quorum.NonVoter
	}
	if !s.Voter && spec.Pending {
		role = quorum.Pending
	}
	member := quorum.Member{
		Name:         s.ID,
		Address:      s.Address,
		Role:         role,
		Leader:       s.Leader,
		Reachable:    s.Reachable,
		Lag:          lastIndex - s.Index,
		Version:      spec.Version,
		Level:        spec.Level,
		Problem:      s.DiskProblem,
		EncryptedFor: s.Recipients,
	}
	if s.ID == m.ID {
		member.Address = cmp.Or(m.Advertise, s.Address) // Raft's address may be stale until another server joins
		member.Repository = m.RepositoryProblem.Load()
	}
	return member
}

// ListWithTimeout is List for readers of the API. It does not wait long for servers that do not respond.
func (m *Members) ListWithTimeout(ctx context.Context) (any, error) {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	return m.List(ctx)
}

// ListUnlessRemoved is like List, but returns peers.ErrRemoved if this server was removed from the cluster. It has to
// ask the others, because a removed server cannot tell its removal from a lost quorum.
func (m *Members) ListUnlessRemoved(ctx context.Context) ([]quorum.Member, error) {
	if leader, _ := m.Raft.Leader(); leader == "" && m.wasRemoved(ctx) {
		return nil, peers.ErrRemoved
	}
	return m.List(ctx)
}

// wasRemoved asks the other servers whether this one was removed.
func (m *Members) wasRemoved(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, listTimeout)
	defer cancel()
	return errors.Is(m.CallLeader(ctx, requestAddMember, m.announcement(), new(membershipResponse)), peers.ErrRemoved)
}
