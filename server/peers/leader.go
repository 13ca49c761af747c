package peers

import (
	"context"
	"errors"
	"fmt"
	"time"
)

const (
	// leaderWait is how long a request waits for a leader. Most elections take less.
	leaderWait = time.Second
	// leaderless is how long this server may go without hearing from a leader before it considers its state stale. A
	// successful election takes less.
	leaderless = 5 * time.Second
	// learnFirst and learnLast are the first and the longest pause between attempts of LearnAll.
	learnFirst = 200 * time.Millisecond
	learnLast  = 2 * time.Second
	// readAgain is the delay before a read retries a new leader that does not know yet that it has been elected.
	readAgain = 50 * time.Millisecond
)

var (
	errNoLeader = errors.New("no server leads at this moment, so nothing can be written: trying again is safe. " +
		"If it lasts, `mainstay status` on a server says which servers do not answer")
	errOtherNews = errors.New("another server leads, or none does any more")
)

// Leader returns the address of the leader, to which writes must go; "" if this server leads. It waits up to leaderWait
// for an election to end.
func (p *Peers) Leader(ctx context.Context) (address string, err error) {
	ctx, cancel := context.WithTimeoutCause(ctx, leaderWait, errNoLeader)
	defer cancel()
	for {
		news := p.Raft.LeaderNews()
		id, address := p.Raft.Leader()
		switch {
		case p.Store.Leads():
			return "", nil
		case id == p.ID:
			if p.awaitWritable(ctx, news) {
				return "", nil
			}
		case id != "":
			return address, nil
		case p.Raft.Contact() > leaderless:
			return "", errNoLeader
		}
		select {
		case <-news:
		case <-ctx.Done():
			return "", context.Cause(ctx)
		}
	}
}

// leads returns nil if this server leads, and otherwise an error that names the leader.
func (p *Peers) leads() error {
	switch leader, address := p.Raft.Leader(); leader {
	case p.ID:
		return nil
	case "":
		return errors.New("no server leads at this moment, as far as this one knows")
	default:
		return fmt.Errorf("server %s at %s leads", leader, address)
	}
}

// awaitWritable waits until this newly elected server accepts writes. It reports false if the leader changes first.
func (p *Peers) awaitWritable(ctx context.Context, news <-chan struct{}) bool {
	ctx, cancel := withNews(ctx, news)
	defer cancel()
	return p.Store.Leading(ctx) == nil
}

// withNews returns a context that also ends when the leader changes.
func withNews(ctx context.Context, news <-chan struct{}) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		select {
		case <-news:
			cancel(errOtherNews)
		case <-ctx.Done():
		}
	}()
	return ctx, func() { cancel(nil) }
}

// ReadIndex returns once the store holds every write that was acknowledged before the call. Without a leader it waits
// for one, until it is clear that there is no quorum.
func (p *Peers) ReadIndex(ctx context.Context) error {
	for {
		news := p.Raft.LeaderNews()
		index, err := p.askIndex(ctx, news)
		if err == nil {
			_, err = p.Store.WaitIndex(ctx, index)
			return err
		}
		if ctx.Err() != nil || p.Raft.Contact() > leaderless {
			return p.noQuorum(ctx, err)
		}
		select {
		case <-news:
		case <-time.After(readAgain):
		case <-ctx.Done():
		}
	}
}

func (p *Peers) askIndex(ctx context.Context, news <-chan struct{}) (uint64, error) {
	ctx, cancel := withNews(ctx, news)
	defer cancel()
	return p.Raft.ReadIndex(ctx)
}

// CheckLeader returns an error if this server has not heard of a leader for so long that its state may be out of date.
func (p *Peers) CheckLeader() error {
	silent := p.Raft.Contact()
	if trouble := p.Raft.Trouble(); trouble != "" && silent > 0 {
		return fmt.Errorf("this server writes nothing: %s", trouble)
	}
	if silent > leaderless {
		return fmt.Errorf("this server has heard of no leader for %s: "+
			"it does not reach the others, or they are too few",
			silent.Round(time.Second))
	}
	return nil
}

// LearnAll waits until this server holds every write that was acknowledged before it started, and then sets Complete.
func (p *Peers) LearnAll(ctx context.Context) error {
	for wait := learnFirst; ; wait = min(2*wait, learnLast) {
		bounded, cancel := context.WithTimeout(ctx, askTimeout)
		err := p.ReadIndex(bounded)
		cancel()
		if err == nil {
			p.Complete.Store(true)
			return nil
		}
		select {
		case <-time.After(wait):
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}
