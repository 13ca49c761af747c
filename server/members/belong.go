package members

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// reassure is how often a server checks that it is still a member. A server that is removed while offline is not
	// notified.
	reassure = 30 * time.Second
	// firstAsk and lastAsk are the first and the longest pause between attempts to become a member.
	firstAsk = 200 * time.Millisecond
	lastAsk  = 10 * time.Second
	// catchUpPoll is how often a new server compares its log with the leader's, and catchUpReport how often it logs its
	// progress.
	catchUpPoll   = 20 * time.Millisecond
	catchUpReport = 2 * time.Second
)

// announcement is what a server tells the leader about itself.
type announcement struct {
	Name     string `json:"name"`
	Address  string `json:"address"`
	Endpoint string `json:"endpoint,omitempty"`
	Version  string `json:"version"`
	Level    int    `json:"level"`
	NonVoter bool   `json:"nonVoter,omitempty"`
}

func (m *Members) announcement() announcement {
	return announcement{
		Name:     m.ID,
		Address:  m.Advertise,
		Endpoint: *m.endpoint.Load(),
		Version:  m.Version,
		Level:    m.Level,
		NonVoter: m.NonVoter,
	}
}

// recorded reports whether this server's record in the store is up to date. A voter remains a voter until it is
// removed, even if it is restarted as a non-voter.
func (m *Members) recorded(r state.Reader) bool {
	stored, ok := state.Get[*object.Server](r, state.Key{Name: m.ID})
	if !ok {
		return false
	}
	a, spec := m.announcement(), stored.Spec
	return !spec.Pending &&
		spec.Address == a.Address &&
		spec.Endpoint == a.Endpoint &&
		spec.Version == a.Version &&
		spec.Level == a.Level &&
		(a.NonVoter || !spec.NonVoter)
}

// Belong keeps this server a Raft member, and its record in the store up to date, until ctx ends. It returns
// peers.ErrRemoved if the server was removed, and peers.ErrOlder if it is too old for the cluster.
func (m *Members) Belong(ctx context.Context) error {
	wait := firstAsk
	for asked := time.Now(); ; {
		recorded := m.recorded(m.Store.View())
		if !m.mustAsk(ctx, recorded, asked) {
			wait = firstAsk
			outdated := func(r state.Reader) bool { return recorded && !m.recorded(r) }
			if err := m.Store.AwaitFor(ctx, reassure, outdated); err != nil {
				return err
			}
			continue
		}
		asked = time.Now()
		switch err := m.askToBelong(ctx); {
		case errors.Is(err, peers.ErrRemoved), errors.Is(err, peers.ErrOlder):
			return err
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil:
			m.Log.Warn("this server is not a member yet: trying again", "err", err, "in", wait)
			if err := m.Store.AwaitFor(ctx, wait, m.recorded); err != nil {
				return err
			}
			wait = min(2*wait, lastAsk)
		}
	}
}

// mustAsk reports whether this server must ask the leader for membership. It must if its record in the store is out of
// date. It also must if it has no leader and has not asked recently, because it may have been removed.
func (m *Members) mustAsk(ctx context.Context, recorded bool, asked time.Time) bool {
	leader, _ := m.Raft.Leader()
	if leader == m.ID || len(m.Others(ctx)) == 0 {
		return false // there is nobody to ask
	}
	return !recorded || leader == "" && time.Since(asked) >= reassure
}

// ServePodsAt records that Pods reach this server at endpoint, a host:port. It tries until it succeeds or ctx ends.
func (m *Members) ServePodsAt(ctx context.Context, endpoint string) error {
	m.endpoint.Store(&endpoint)
	for wait := firstAsk; !m.recorded(m.Store.View()); wait = min(2*wait, lastAsk) {
		if err := m.update(ctx); err == nil {
			continue
		}
		if err := m.Store.AwaitFor(ctx, wait, m.recorded); err != nil {
			return err
		}
	}
	return nil
}

// update brings this server's record in the store up to date.
func (m *Members) update(ctx context.Context) error {
	if leader, _ := m.Raft.Leader(); leader != m.ID {
		return m.askToBelong(ctx)
	}
	if err := m.Store.Leading(ctx); err != nil {
		return err
	}
	return m.Announce(ctx)
}

// askToBelong asks the leader to make this server a member, and waits until its own store shows the result.
func (m *Members) askToBelong(ctx context.Context) error {
	for {
		var got belonging
		if err := m.AskLeader(ctx, requestEnlist, m.announcement(), &got); err != nil {
			return err
		}
		if got.Member {
			m.Log.Info("member of the servers", "server", m.ID, "voter", got.Voter)
			_, err := m.Store.Wait(ctx, got.Version)
			return err
		}
		if err := m.catchUp(ctx, got.Index); err != nil {
			return err
		}
	}
}

// catchUp waits until this server's log reaches index. It gives up after reassure, because the leader's answer may have
// changed by then.
func (m *Members) catchUp(ctx context.Context, index uint64) error {
	look := time.NewTicker(catchUpPoll)
	defer look.Stop()
	tell := time.NewTicker(catchUpReport)
	defer tell.Stop()
	for start := time.Now(); m.Raft.Index() < index && time.Since(start) < reassure; {
		select {
		case <-look.C:
		case <-tell.C:
			have := m.Raft.Index()
			m.Log.Info(fmt.Sprintf("waiting for the log: %d %%", 100*have/index), "have", have, "of", index)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
