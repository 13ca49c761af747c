package peers

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

const (
	// leaderWait is how long a request waits for a leader. Most elections take less time.
	leaderWait = time.Second
	// staleAfter is how long this server may go without hearing from a leader before it considers its state stale. A
	// successful election takes less time.
	staleAfter = 5 * time.Second
	// readRetryDelay is the delay before a read retries a new leader that does not know yet that it has been elected.
	readRetryDelay = 50 * time.Millisecond
)

// catchUpBackoff is the delay between the attempts of CatchUp.
var catchUpBackoff = backoff.Exponential{First: 200 * time.Millisecond, Max: 2 * time.Second}

var (
	errNoLeader = errors.New("no leader, so the write was not applied; it is safe to retry. If this persists, " +
		"run `mainstay status` on a server to see which servers are unreachable")
	errLeaderChanged = errors.New("the leader changed")
)

// Leader returns the leader's address, or "" if this server is the leader. It waits up to leaderWait for an election to
// end.
func (p *Peers) Leader(ctx context.Context) (address string, err error) {
	if p.Store.IsLeader() {
		return "", nil // without a timer, because this runs for every report of a node
	}
	ctx, cancel := context.WithTimeoutCause(ctx, leaderWait, errNoLeader)
	defer cancel()
	for {
		changed := p.Raft.LeaderChanged()
		id, address := p.Raft.Leader()
		switch {
		case p.Store.IsLeader():
			return "", nil
		case id == p.ID:
			if p.awaitWritable(ctx, changed) {
				return "", nil
			}
		case id != "":
			return address, nil
		case p.Raft.SinceLastContact() > staleAfter:
			return "", errNoLeader
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}
	}
}

// checkIsLeader returns nil if this server is the leader, and otherwise an error that names the leader.
func (p *Peers) checkIsLeader() error {
	switch leader, address := p.Raft.Leader(); leader {
	case p.ID:
		return nil
	case "":
		return errors.New("no known leader")
	default:
		return fmt.Errorf("the leader is %s at %s", leader, address)
	}
}

// awaitWritable waits until this newly elected server accepts writes. It reports false if the leader changes first.
func (p *Peers) awaitWritable(ctx context.Context, changed <-chan struct{}) bool {
	ctx, cancel := untilLeaderChange(ctx, changed)
	defer cancel()
	return p.Store.WaitForLeadership(ctx) == nil
}

// untilLeaderChange returns a context that is also canceled when the leader changes.
func untilLeaderChange(ctx context.Context, changed <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-changed:
			cancel(errLeaderChanged)
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}

// ReadIndex returns once the store holds every write that was acknowledged before the call. If there is no leader, it
// waits for an election. It fails once this server has not heard from a leader for staleAfter.
func (p *Peers) ReadIndex(ctx context.Context) error {
	for {
		changed := p.Raft.LeaderChanged()
		index, err := p.readIndexOnce(ctx, changed)
		if err == nil {
			_, err = p.Store.WaitIndex(ctx, index)
			return err
		}
		if ctx.Err() != nil || p.Raft.SinceLastContact() > staleAfter {
			return p.explainNoQuorum(ctx, err)
		}
		select {
		case <-changed:
		case <-time.After(readRetryDelay):
		case <-ctx.Done():
		}
	}
}

func (p *Peers) readIndexOnce(ctx context.Context, changed <-chan struct{}) (uint64, error) {
	ctx, cancel := untilLeaderChange(ctx, changed)
	defer cancel()
	return p.Raft.ReadIndex(ctx)
}

// CheckLeader returns an error if this server's state may be stale, because it has not heard from a leader recently.
func (p *Peers) CheckLeader() error {
	sinceContact := p.Raft.SinceLastContact()
	if problem := p.Raft.DiskProblem(); problem != "" && sinceContact > 0 {
		return fmt.Errorf("this server cannot write: %s", problem)
	}
	if sinceContact > staleAfter {
		return fmt.Errorf("no contact with a leader for %s: this server cannot reach the other servers, "+
			"or they have no quorum",
			sinceContact.Round(time.Second))
	}
	return nil
}

// CatchUp waits until this server holds every write that was acknowledged before it started, and then sets CaughtUp.
func (p *Peers) CatchUp(ctx context.Context) error {
	for wait := catchUpBackoff.First; ; wait = catchUpBackoff.Next(wait) {
		readCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		err := p.ReadIndex(readCtx)
		cancel()
		if err == nil {
			p.CaughtUp.Store(true)
			return nil
		}
		if !backoff.Sleep(ctx, wait) {
			return context.Cause(ctx)
		}
	}
}
