package raftlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mainstay-cluster/mainstay/state"
)

// ErrLeadershipLost is the cause with which the context of a leader's duties ends.
var ErrLeadershipLost = errors.New("leadership lost")

// When a leader's duties fail, another server takes over. If there is none, the duties are retried here. The pause
// before that doubles from firstPause to lastPause, so that servers whose duties all fail do not pass the leadership
// round in a tight loop.
const (
	firstPause = 100 * time.Millisecond
	lastPause  = 5 * time.Second
)

// transferTimeout is how long raft may refuse entries because of a leadership transfer. A transfer takes less, even if
// the other server does not answer. But a second transfer to a server that is busy with the first one may never end,
// and then this server can never write again: https://github.com/hashicorp/raft/issues/696
const transferTimeout = 2 * rpcTimeout

// errTransferStuck stops a server that can be elected but cannot write.
var errTransferStuck = fmt.Errorf("raft has been handing over for %s and refuses to write: "+
	"this server stops, and is well once it is started again", transferTimeout)

// pace computes the backoff after duties have failed. There is no wait after the first failure.
type pace struct{ pause time.Duration }

func (p *pace) after(worked time.Duration) (wait time.Duration) {
	if worked > 2*lastPause { // The duties worked for a while, so this is a new failure.
		p.pause = 0
	}
	wait = p.pause
	p.pause = min(max(2*p.pause, firstPause), lastPause)
	return wait
}

// Lead calls duties once for each term in which this server leads, and never twice at a time. When duties start, the
// state is complete. Their context ends with the term, with cause ErrLeadershipLost. If duties fail while this server
// leads, another server takes over, or duties are called again if there is none.
//
// Lead returns when ctx ends or Done is closed. Call it only once. It does not transfer the leadership when ctx ends:
// for an orderly shutdown, call HandOver first.
func (l *Log) Lead(ctx context.Context, duties func(context.Context) error) error {
	leading, paced := false, &pace{}
	for {
		if !leading {
			select {
			case leading = <-l.raft.LeaderCh():
				continue
			case <-l.failure.done:
				return l.failure.cause
			case <-ctx.Done():
				return context.Cause(ctx)
			}
		}
		leading = l.term(ctx, paced, duties)
		if err := l.failure.err(); err != nil {
			return err
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// term runs duties until this server stops leading. It returns true if this server already leads again.
func (l *Log) term(ctx context.Context, paced *pace, duties func(context.Context) error) bool {
	started := time.Now()
	l.log.Info("leading", "term", l.raft.CurrentTerm())
	term, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	_, stalled := l.disk.stall.now()
	done := make(chan error, 1)
	go func() { done <- l.repeat(term, paced, duties) }()
	select {
	case <-stalled:
		cancel(errStalled)
		l.news.tell()
		<-done
		l.log.Error("no longer leading: the disk does not answer", "after", time.Since(started))
		return l.recovered(ctx)
	case leading := <-l.raft.LeaderCh(): // true if leadership was lost and regained before this read
		cancel(ErrLeadershipLost)
		<-done
		l.log.Info("no longer leading", "after", time.Since(started))
		select {
		case leading = <-l.raft.LeaderCh(): // a newer change
		default:
		}
		return leading
	case <-l.failure.done:
		cancel(l.failure.cause)
		<-done
		return false
	case <-done: // ctx ended, or another server takes over, which LeaderCh will report
		return false
	}
}

// recovered waits until the disk answers again. It returns whether this server still leads; raft may notice only later
// that it does not.
func (l *Log) recovered(ctx context.Context) bool {
	for {
		since, changed := l.disk.stall.now()
		if since.IsZero() {
			l.log.Info("the disk answers again")
			l.mu.Lock()
			defer l.mu.Unlock()
			l.confirmed = 0 // another server may have led in the meantime
			return l.raft.State() == raft.Leader
		}
		select {
		case <-changed:
		case <-l.failure.done:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// repeat calls duties until ctx ends or another server has taken over.
func (l *Log) repeat(ctx context.Context, paced *pace, duties func(context.Context) error) error {
	var refused time.Time // since when raft refuses entries because of a transfer; zero if it does not
	for {
		began := time.Now()
		err := l.confirm(ctx)
		if err == nil {
			err = duties(ctx)
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		handing := errors.Is(err, raft.ErrLeadershipTransferInProgress) // so this term is about to end
		wait := firstPause
		switch {
		case !handing:
			refused, wait = time.Time{}, paced.after(time.Since(began))
			l.log.Error("leader's duties ended early", "err", err, "wait", wait)
		case refused.IsZero() || time.Since(began) > time.Second: // a new transfer, since duties worked until now
			refused = time.Now()
		case time.Since(refused) > transferTimeout:
			l.failure.set(errTransferStuck)
			return errTransferStuck
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
		if !handing && l.HandOver(ctx) == nil {
			return nil
		}
	}
}

// confirm waits until every entry of earlier terms is applied here.
func (l *Log) confirm(ctx context.Context) error {
	term := l.raft.CurrentTerm()
	l.mu.Lock()
	confirmed := l.confirmed
	l.mu.Unlock()
	if confirmed == term {
		return nil
	}
	if err := l.await(ctx, func() error { return l.raft.Barrier(0).Error() }); err != nil {
		return fmt.Errorf("wait for the log of earlier terms: %w", err)
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.confirmed = max(l.confirmed, term)
	return nil
}

// ReadIndex returns a log index for a linearizable read: a state in which this index is applied (see Store.WaitIndex)
// includes everything that was acknowledged, or shown by any server, before the call. A follower asks the leader. The
// error is state.ErrNotLeader if no leader is known or the leader has lost its majority.
//
// The index always belongs to an entry of the store. Raft has entries of its own, such as barriers and changes of
// members, which the store never sees, so waiting for one of those would take too long.
func (l *Log) ReadIndex(ctx context.Context) (uint64, error) {
	if l.leads() {
		index, err := l.readIndexHere(ctx)
		lost := errors.Is(err, state.ErrNotLeader) || errors.Is(err, raft.ErrLeadershipLost)
		if !lost {
			return index, err
		}
	}
	if l.ledLast(ctx) {
		return newest(l.logs, l.fsm.store, l.raft.CommitIndex())
	}
	id, address := l.Leader()
	if l.streams == nil || id == l.id {
		return l.readIndexHere(ctx)
	}
	if id == "" {
		return 0, fmt.Errorf("%w: no server leads as far as this one knows", state.ErrNotLeader)
	}
	a, err := l.asker.ask(ctx, address, question{Ask: askReadIndex})
	switch {
	case err != nil:
		return 0, fmt.Errorf("%w: %w", state.ErrUnknown, err)
	case a.NotLeader:
		return 0, fmt.Errorf("%w: server %s says: %s", state.ErrNotLeader, a.Server, a.Error)
	case a.Error != "":
		return 0, fmt.Errorf("%w: server %s says: %s", state.ErrUnknown, a.Server, a.Error)
	}
	return a.Index, nil
}

// ledLast reports whether this server was the last leader and nobody can have led since: it is the only voter, and is
// still in the term in which it led. That happens while its disk is full or stalled. It has then applied every write
// that was ever acknowledged.
func (l *Log) ledLast(ctx context.Context) bool {
	l.mu.Lock()
	confirmed := l.confirmed
	l.mu.Unlock()
	if confirmed == 0 || confirmed != l.raft.CurrentTerm() {
		return false
	}
	servers, err := l.Members(ctx)
	otherwise := func(s Server) bool { return s.Voter != (s.member == l.member) }
	return err == nil && !slices.ContainsFunc(servers, otherwise)
}

// readIndexHere is ReadIndex on the leader.
func (l *Log) readIndexHere(ctx context.Context) (uint64, error) {
	if !l.leads() {
		return 0, state.ErrNotLeader
	}
	term := l.raft.CurrentTerm()
	if err := l.confirm(ctx); err != nil {
		return 0, outcome(err)
	}
	// Use the commit index, not what is applied here. A follower may have applied a committed entry sooner than this
	// leader and shown it to its clients. Entries of earlier terms are applied since confirm.
	index, err := newest(l.logs, l.fsm.store, l.raft.CommitIndex())
	if err != nil {
		return 0, err
	}
	if err := l.await(ctx, func() error { return l.raft.VerifyLeader().Error() }); err != nil {
		return 0, outcome(err)
	}
	if l.raft.CurrentTerm() != term {
		return 0, fmt.Errorf("%w: a new term began meanwhile", state.ErrNotLeader)
	}
	return index, nil
}

// newest returns the index of the last entry for the store up to index committed. It reads only entries that are not
// applied yet.
func newest(logs raft.LogStore, store *state.Store, committed uint64) (uint64, error) {
	var entry raft.Log
	for index := committed; index > store.View().Index; index-- {
		err := logs.GetLog(index, &entry)
		if errors.Is(err, raft.ErrLogNotFound) {
			break // It is only in a snapshot, so it was applied.
		}
		if err != nil {
			return 0, fmt.Errorf("read log entry %d: %w", index, err)
		}
		if entry.Type == raft.LogCommand {
			return index, nil
		}
	}
	return store.View().Index, nil
}
