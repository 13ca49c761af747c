package raftlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// A leader stays leader even if nobody can connect to its port, because raft sends its messages over connections that
// the leader has opened itself. Agents and readers could not reach it. So the leader regularly asks the other voters to
// open a new connection to it, and hands over if none of them succeeds for some time.

const (
	// portCheckEvery is how often a leader has its port checked, in units of patience.
	portCheckEvery = 4
	// portCheckMisses is how many checks in a row must fail before the leader hands over. A single failure may be due
	// to a busy port.
	portCheckMisses = 3
)

// portWatch counts the failed checks in a row.
type portWatch struct{ misses int }

// see records the result of a check and reports whether the leader should hand over. If no voter answered, the check
// does not count: then the lease decides whether this server may lead at all.
func (v *portWatch) see(reached, unreached int) bool {
	if v.misses++; reached > 0 || unreached == 0 {
		v.misses = 0
	}
	if v.misses < portCheckMisses {
		return false
	}
	v.misses = 0
	return true
}

// watchPort checks this server's port while it leads, until ctx ends.
func (l *Log) watchPort(ctx context.Context, every time.Duration) {
	watch := &portWatch{}
	for {
		select {
		case <-time.After(every):
		case <-ctx.Done():
			return
		}
		if l.raft.State() != raft.Leader {
			watch.misses = 0
			continue
		}
		if !watch.see(l.countReached(ctx)) || ctx.Err() != nil {
			continue
		}
		if err := l.stepAside(ctx); err != nil {
			const unreached = "no other server reaches this leader at its address: " +
				"check --advertise, the listener and the firewall"
			l.log.Error(unreached, "address", l.streams.address.String(), "stays", err)
		}
	}
}

// countReached returns how many other voters can open a new connection to this server and how many cannot. Voters that
// do not answer count as neither.
func (l *Log) countReached(ctx context.Context) (reached, unreached int) {
	voters, err := l.otherVoters(ctx)
	if err != nil {
		return 0, 0
	}
	for _, said := range l.allReach(ctx, voters, Server{ID: l.id, Address: l.streams.address.String()}) {
		switch {
		case said == nil:
			reached++
		case errors.Is(said, errUnreached):
			unreached++
		}
	}
	return reached, unreached
}

// stepAside hands over to a voter with a working port that can reach enough other voters to be elected.
func (l *Log) stepAside(ctx context.Context) error {
	voters, err := l.otherVoters(ctx)
	if err != nil {
		return err
	}
	for _, heir := range voters {
		if l.reachAfresh(ctx, heir) != nil {
			continue
		}
		votes := 1
		for _, other := range voters {
			if other.member != heir.member && l.askReach(ctx, heir, other) == nil {
				votes++
			}
		}
		if votes < (len(voters)+1)/2+1 {
			continue
		}
		l.log.Warn("no other server reaches this leader at its address: handing over",
			"address", l.streams.address.String(), "to", heir.ID)
		return l.transfer(ctx, heir)
	}
	return ErrNoHeir
}

func (l *Log) otherVoters(ctx context.Context) ([]Server, error) {
	servers, err := l.Members(ctx)
	return slices.DeleteFunc(servers, func(s Server) bool { return !s.Voter || s.member == l.member }), err
}

// errUnreached means that the asked server could not connect to the other one.
var errUnreached = errors.New("not reached")

// allReach asks each of servers whether it can connect to other. It returns the errors of askReach.
func (l *Log) allReach(ctx context.Context, servers []Server, other Server) []error {
	said := make([]error, len(servers))
	var asked sync.WaitGroup
	for i, s := range servers {
		asked.Go(func() { said[i] = l.askReach(ctx, s, other) })
	}
	asked.Wait()
	return said
}

// askReach asks server whether it can connect to other. The error is errUnreached if it cannot, and another one if
// server does not answer.
func (l *Log) askReach(ctx context.Context, server, other Server) error {
	ctx, cancel := context.WithTimeout(ctx, 2*reachTimeout)
	defer cancel()
	a, err := l.asker.ask(ctx, server.Address, question{Ask: askReach, Server: other.ID, Address: other.Address})
	switch {
	case err != nil:
		return err
	case a.Error != "":
		return errors.New(a.Error)
	case a.Unreached != "":
		return fmt.Errorf("%w: server %s says: %s", errUnreached, a.Server, a.Unreached)
	}
	return nil
}

// reachAfresh dials a new connection to a server. An existing one would prove nothing about the port.
func (l *Log) reachAfresh(ctx context.Context, s Server) error {
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	conn, err := l.streams.connect(ctx, AskProtocol, s.Address)
	if err != nil {
		return err
	}
	defer conn.Close()
	a, err := converse(ctx, conn, question{Ask: askProgress})
	if err == nil && a.Server != s.ID {
		err = fmt.Errorf("server %s answers there", a.Server)
	}
	return err
}
