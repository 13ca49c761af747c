package raftlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Server is a member of the cluster.
type Server struct {
	ID, Address string
	member      raft.ServerID // its name in raft; "" until it has answered
	Voter       bool
	Leader      bool
	Reached     bool   // it has just answered
	Index       uint64 // last index of its log; 0 if it was not reached
	Trouble     string // see Log.Trouble
}

// ErrMajority means that a change of members was refused, because the remaining servers could not write.
var ErrMajority = errors.New("refused: the servers that answer would not be a majority")

const (
	// reachTimeout is how long a server may take to answer. It is longer than any pause that raft tolerates.
	reachTimeout = 2 * time.Second
	// catchUpProbe is how often a new server is asked for its progress.
	catchUpProbe = 50 * time.Millisecond
	// memberTimeout limits how long a change of members waits until raft accepts it.
	memberTimeout = 10 * time.Second
)

// Servers returns the members that this server knows, in the order in which they were added. It asks each one for its
// progress.
func (l *Log) Servers(ctx context.Context) ([]Server, error) {
	servers, err := l.Members(ctx)
	var asked sync.WaitGroup
	for i := range servers {
		asked.Go(func() { l.reach(ctx, &servers[i]) })
	}
	asked.Wait()
	return servers, err
}

// Members is like Servers, but does not contact the members.
func (l *Log) Members(ctx context.Context) ([]Server, error) {
	future := l.raft.GetConfiguration()
	if err := l.await(ctx, future.Error); err != nil {
		return nil, fmt.Errorf("read the members: %w", err)
	}
	return l.listed(future.Configuration()), nil
}

func (l *Log) listed(c raft.Configuration) (servers []Server) {
	leader, _ := l.Leader()
	for _, s := range c.Servers {
		id := serverOf(s.ID)
		servers = append(servers, Server{
			ID:      id,
			Address: string(s.Address),
			member:  s.ID,
			Voter:   s.Suffrage == raft.Voter,
			Leader:  id == leader,
		})
	}
	return servers
}

// reach asks a server for its progress and fills in s. It checks that the server has the right name.
func (l *Log) reach(ctx context.Context, s *Server) {
	if s.member == l.member {
		s.Reached = true
		s.Index = l.raft.LastIndex()
		s.Trouble = l.Trouble()
		return
	}
	if l.streams == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	a, err := l.asker.ask(ctx, s.Address, question{Ask: askProgress})
	if err != nil || a.Server != s.ID {
		return
	}
	if member := raft.ServerID(cmp.Or(a.Member, a.Server)); s.member == "" || s.member == member {
		s.member = member
		s.Reached = true
		s.Index = a.Last
		s.Trouble = a.Trouble
	}
}

// AddVoter adds the server id at address and gives it a vote once it has the whole log. The server must be running,
// with an empty log or with this one. Only the leader can do this. The error is ErrMajority if the cluster might no
// longer be able to write. If ctx ends before the server has caught up, it stays a member without a vote: call AddVoter
// again or remove it.
func (l *Log) AddVoter(ctx context.Context, id, address string) error {
	added := Server{ID: id, Address: address, Voter: true}
	servers, err := l.introduce(ctx, &added)
	if err != nil {
		return fmt.Errorf("add server %s at %s: %w", id, address, err)
	}
	present := func(s Server) bool { return s.member == added.member && s.Voter && s.Address == address }
	if slices.ContainsFunc(servers, present) {
		return nil
	}
	if err := l.caughtUp(ctx, added); err != nil {
		return fmt.Errorf("add server %s at %s: wait until it has the log: %w", id, address, err)
	}
	if err := l.promote(ctx, added); err != nil {
		return fmt.Errorf("give server %s a vote: %w", id, err)
	}
	return nil
}

// promote gives a member a vote. It checks the majority again, because other servers may have gone since introduce.
func (l *Log) promote(ctx context.Context, s Server) error {
	release, err := l.changeMembers(ctx)
	if err != nil {
		return err
	}
	defer release()
	servers, err := l.Servers(ctx)
	if err != nil {
		return err
	}
	if err := mayAdd(servers, s); err != nil {
		return err
	}
	return l.change(l.raft.AddVoter(s.member, raft.ServerAddress(s.Address), 0, memberTimeout))
}

// AddNonvoter adds the server id as a member that gets the whole log but has no vote. Only the leader can do this.
func (l *Log) AddNonvoter(ctx context.Context, id, address string) error {
	if _, err := l.introduce(ctx, &Server{ID: id, Address: address}); err != nil {
		return fmt.Errorf("add server %s at %s: %w", id, address, err)
	}
	return nil
}

// introduce adds a server without a vote, unless it is a member already. It returns the members before the change. If
// the server had another log before, its new member replaces the old one.
func (l *Log) introduce(ctx context.Context, added *Server) ([]Server, error) {
	release, err := l.changeMembers(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := l.correctAddress(ctx); err != nil {
		return nil, err
	}
	servers, err := l.Servers(ctx)
	if err != nil {
		return nil, err
	}
	l.reach(ctx, added)
	if err := mayAdd(servers, *added); err != nil {
		return nil, err
	}
	var earlier []Server
	for _, s := range servers {
		if s.ID == added.ID && s.member != added.member {
			earlier = append(earlier, s)
		}
	}
	if len(earlier) > 0 {
		if err := l.replace(earlier, added.member); err != nil {
			return nil, err
		}
	}
	present := func(s Server) bool { return s.member == added.member && s.Address == added.Address }
	if slices.ContainsFunc(servers, present) {
		return servers, nil
	}
	return servers, l.change(l.raft.AddNonvoter(added.member, raft.ServerAddress(added.Address), 0, memberTimeout))
}

// correctAddress updates this leader's address in the list of members. A server that was alone until now may have had
// none.
func (l *Log) correctAddress(ctx context.Context) error {
	servers, err := l.Members(ctx)
	if err != nil || l.streams == nil {
		return err
	}
	self := l.streams.address.String()
	outdated := func(s Server) bool { return s.ID == l.id && s.Voter && s.Address != self }
	if !slices.ContainsFunc(servers, outdated) {
		return nil
	}
	return l.change(l.raft.AddVoter(l.member, raft.ServerAddress(self), 0, memberTimeout))
}

// caughtUp waits until a server has every entry that this leader had at the time of the call.
func (l *Log) caughtUp(ctx context.Context, s Server) error {
	target := l.raft.LastIndex()
	for {
		if l.reach(ctx, &s); s.Reached && s.Index >= target {
			return nil
		}
		select {
		case <-time.After(catchUpProbe):
		case <-l.failure.done:
			return l.failure.cause
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// RemoveServer removes a server from the cluster for good. It cannot come back with its old data directory. Only the
// leader can do this, and it cannot remove itself. The error is ErrMajority if the remaining servers could not write.
func (l *Log) RemoveServer(ctx context.Context, id string) error {
	release, err := l.changeMembers(ctx)
	if err != nil {
		return fmt.Errorf("remove server %s: %w", id, err)
	}
	defer release()
	servers, err := l.Servers(ctx)
	if err == nil {
		err = mayRemove(servers, id)
	}
	for _, s := range servers {
		if err == nil && s.ID == id { // A server has two members while one replaces the other.
			err = l.change(l.raft.RemoveServer(s.member, 0, memberTimeout))
		}
	}
	if err != nil {
		return fmt.Errorf("remove server %s: %w", id, err)
	}
	return nil
}

// changeMembers locks the membership. Hold the lock from the safety check until the change is in force: two changes may
// each be safe but not together, and raft has no precondition to prevent that. Do not hold it during long waits, such
// as for a new server to catch up.
func (l *Log) changeMembers(ctx context.Context) (release func(), err error) {
	select {
	case l.changing <- struct{}{}:
		return func() { <-l.changing }, nil
	case <-ctx.Done():
		return nil, context.Cause(ctx)
	}
}

// change waits until raft has accepted or refused a change of members. The caller's context does not end this wait, so
// that the next call sees the result.
func (l *Log) change(future raft.IndexFuture) error {
	if err := l.await(l.disk.closing, future.Error); err != nil {
		return outcome(err)
	}
	return nil
}

// mayAdd returns why a server must not be added. For example, a server that nobody can reach would stop a cluster of
// one from ever writing again.
func mayAdd(servers []Server, added Server) error {
	if !added.Reached {
		return errors.New("it does not answer there, by this name: " +
			"start it first, and check its --listen and --advertise")
	}
	for _, s := range servers {
		if s.ID != added.ID && s.Address == added.Address {
			return fmt.Errorf("server %s is at this address already: remove it first", s.ID)
		}
		if s.ID == added.ID && s.member == added.member && s.Voter && !added.Voter {
			return errors.New("it has a vote: remove it first")
		}
		if s.ID == added.ID && s.Address != added.Address && s.Reached {
			return fmt.Errorf("a server of this name answers at %s: give every server a name of its own", s.Address)
		}
	}
	others := slices.DeleteFunc(slices.Clone(servers), func(s Server) bool { return s.ID == added.ID })
	replaced := func(s Server) bool { return s.ID == added.ID && s.member != added.member && s.Voter }
	if slices.ContainsFunc(servers, replaced) {
		if err := majority(others); err != nil { // The old member is removed before the new one gets a vote.
			return err
		}
	}
	if !added.Voter {
		return nil
	}
	return majority(append(others, added))
}

// mayRemove returns why a server must not be removed, such as that the others could not write without it.
func mayRemove(servers []Server, id string) error {
	i := slices.IndexFunc(servers, func(s Server) bool { return s.ID == id })
	switch {
	case i < 0:
		return errors.New("there is no such server")
	case servers[i].Leader:
		return errors.New("it leads: hand over to another server first, by `mainstay server transfer`")
	}
	return majority(slices.DeleteFunc(slices.Clone(servers), func(s Server) bool { return s.ID == id }))
}

// majority returns an error unless enough voters answer for these servers to write.
func majority(servers []Server) error {
	voters, reached := 0, 0
	for _, s := range servers {
		if s.Voter {
			voters++
			if s.Reached {
				reached++
			}
		}
	}
	if needed := voters/2 + 1; reached < needed {
		return fmt.Errorf("%w: %d of %d voters answer, %d are needed; bring the others back first",
			ErrMajority, reached, voters, needed)
	}
	return nil
}
