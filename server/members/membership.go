package members

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// membershipCheckInterval is how often a server checks that it is still a member. A server that is removed while
	// offline is not notified.
	membershipCheckInterval = 30 * time.Second
	// catchUpPoll is how often a new server compares its log with the leader's, and catchUpReport how often it logs its
	// progress.
	catchUpPoll   = 20 * time.Millisecond
	catchUpReport = 2 * time.Second
)

// requestBackoff is the delay between attempts to become a member.
var requestBackoff = backoff.Exponential{First: 200 * time.Millisecond, Max: 10 * time.Second}

// announcement is what a server tells the leader about itself.
type announcement struct {
	Name     string `json:"name"`
	Address  string `json:"address"`
	Endpoint string `json:"endpoint,omitempty"`
	Version  string `json:"version"`
	Level    int    `json:"level"`
	NonVoter bool   `json:"nonVoter,omitempty"`
	UIURL    string `json:"uiURL,omitempty"`

	WebhookURL string `json:"webhookURL,omitempty"`
}

func (m *Members) announcement() announcement {
	return announcement{
		Name:     m.ID,
		Address:  m.Advertise,
		Endpoint: *m.endpoint.Load(),
		Version:  m.Version,
		Level:    m.Level,
		NonVoter: m.NonVoter,
		UIURL:    m.UIURL,

		WebhookURL: m.WebhookURL,
	}
}

// spec returns the record of a voter that has made the announcement.
func (a announcement) spec(r state.Reader) object.ServerSpec {
	return object.ServerSpec{
		Address:  a.Address,
		Endpoint: a.Endpoint,
		Version:  a.Version,
		Level:    a.Level,
		UIURL:    recordableURL(r, object.HealthLevel, a.UIURL),

		WebhookURL: recordableURL(r, object.WebhookLevel, a.WebhookURL),
	}
}

// isRecorded reports whether this server's record in the store is up to date. A voter remains a voter until it is
// removed, even if it is restarted as a non-voter.
func (m *Members) isRecorded(r state.Reader) bool {
	stored, ok := state.Get[*object.Server](r, state.Key{Name: m.ID})
	if !ok {
		return false
	}
	want := m.announcement().spec(r)
	want.NonVoter = m.NonVoter && stored.Spec.NonVoter
	return stored.Spec == want
}

// MaintainMembership keeps this server a Raft member, and its record in the store up to date, until ctx is done. It
// returns peers.ErrRemoved if the server was removed, and peers.ErrTooOld if it is too old for the cluster.
func (m *Members) MaintainMembership(ctx context.Context) error {
	wait := requestBackoff.First
	for lastRequest := time.Now(); ; {
		recorded := m.isRecorded(m.Store.View())
		if !m.needsMembershipRequest(ctx, recorded, lastRequest) {
			wait = requestBackoff.First
			outdated := func(r state.Reader) bool { return recorded && !m.isRecorded(r) }
			if err := m.Store.AwaitFor(ctx, membershipCheckInterval, outdated); err != nil {
				return err
			}
			continue
		}
		lastRequest = time.Now()
		switch err := m.requestMembership(ctx); {
		case errors.Is(err, peers.ErrRemoved), errors.Is(err, peers.ErrTooOld):
			return err
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil:
			m.Log.Warn("this server is not a Raft member yet; retrying", "err", err, "in", wait)
			if err := m.Store.AwaitFor(ctx, wait, m.isRecorded); err != nil {
				return err
			}
			wait = requestBackoff.Next(wait)
		}
	}
}

// needsMembershipRequest reports whether this server must ask the leader for membership. It must ask if its record in
// the store is out of date. It must also ask periodically while no leader is known, because it may have been removed.
func (m *Members) needsMembershipRequest(ctx context.Context, recorded bool, lastRequest time.Time) bool {
	leader, _ := m.Raft.Leader()
	if leader == m.ID || len(m.OtherAddresses(ctx)) == 0 {
		return false // there is nobody to ask
	}
	return !recorded || leader == "" && time.Since(lastRequest) >= membershipCheckInterval
}

// ServePodsAt records that Pods reach this server at endpoint, a host:port. It retries until it succeeds or ctx is
// done.
func (m *Members) ServePodsAt(ctx context.Context, endpoint string) error {
	m.endpoint.Store(&endpoint)
	return m.ensureRecorded(ctx)
}

// ensureRecorded brings this server's record in the store up to date. It retries until it succeeds or ctx is done.
func (m *Members) ensureRecorded(ctx context.Context) error {
	for wait := requestBackoff.First; !m.isRecorded(m.Store.View()); wait = requestBackoff.Next(wait) {
		if err := m.updateRecord(ctx); err == nil {
			continue
		}
		if err := m.Store.AwaitFor(ctx, wait, m.isRecorded); err != nil {
			return err
		}
	}
	return nil
}

// updateRecord brings this server's record in the store up to date.
func (m *Members) updateRecord(ctx context.Context) error {
	if leader, _ := m.Raft.Leader(); leader != m.ID {
		return m.requestMembership(ctx)
	}
	if err := m.Store.WaitForLeadership(ctx); err != nil {
		return err
	}
	return m.Announce(ctx)
}

// requestMembership asks the leader to make this server a member, and waits until its own store shows the result.
func (m *Members) requestMembership(ctx context.Context) error {
	for {
		var resp membershipResponse
		if err := m.CallLeader(ctx, requestAddMember, m.announcement(), &resp); err != nil {
			return err
		}
		if resp.Member {
			m.Log.Info("joined the Raft cluster", "server", m.ID, "voter", resp.Voter)
			_, err := m.Store.Wait(ctx, resp.Version)
			return err
		}
		if err := m.catchUp(ctx, resp.Index); err != nil {
			return err
		}
	}
}

// catchUp waits until this server's log reaches index. It gives up after membershipCheckInterval, because the leader's
// response may have changed by then.
func (m *Members) catchUp(ctx context.Context, index uint64) error {
	poll := time.NewTicker(catchUpPoll)
	defer poll.Stop()
	report := time.NewTicker(catchUpReport)
	defer report.Stop()
	for start := time.Now(); m.Raft.LastIndex() < index && time.Since(start) < membershipCheckInterval; {
		select {
		case <-poll.C:
		case <-report.C:
			have := m.Raft.LastIndex()
			progress := fmt.Sprintf("catching up with the leader's log: %d %%", 100*have/index)
			m.Log.Info(progress, "have", have, "of", index)
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
	return nil
}
