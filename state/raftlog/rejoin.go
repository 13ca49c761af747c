package raftlog

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// rejoinPause is how often a server that has lost its log asks to become a member again.
	rejoinPause = 500 * time.Millisecond
	// rejoinReport is how often it logs that it is still waiting.
	rejoinReport = 10 * time.Second
)

// rejoin makes this server a member again after it has lost its log.
func (l *Log) rejoin(ctx context.Context) {
	began, reported := time.Now(), time.Time{}
	for !l.hasRejoined() {
		err := l.askToRejoin(ctx)
		if err != nil && ctx.Err() == nil && time.Since(reported) > rejoinReport {
			reported = time.Now()
			l.log.Warn("this server has lost its log and is not a member yet: trying again", "err", err)
		}
		select {
		case <-time.After(rejoinPause):
		case <-ctx.Done():
			return
		}
	}
	l.disk.identity.found()
	l.noteMembers()
	l.log.Info("this server has caught up and is a member again", "took", time.Since(began))
}

// hasRejoined reports whether this server's own log says that it is a member again, with a vote if it had one.
func (l *Log) hasRejoined() bool {
	suffrage, member := l.suffrage()
	return member && (suffrage == raft.Voter || !l.disk.identity.now().Voter)
}

// suffrage returns whether this server is a member and has a vote, according to the latest configuration in its log.
func (l *Log) suffrage() (s raft.ServerSuffrage, member bool) {
	servers := l.raft.GetConfiguration().Configuration().Servers
	i := slices.IndexFunc(servers, func(s raft.Server) bool { return s.ID == l.member })
	if i < 0 {
		return raft.Nonvoter, false
	}
	return servers[i].Suffrage, true
}

// askToRejoin asks the members known from before to make this server a member again. One of them is the leader, or will
// be.
func (l *Log) askToRejoin(ctx context.Context) error {
	was := l.disk.identity.now()
	q := question{
		Ask:     askRejoin,
		Server:  l.id,
		Address: l.streams.address.String(),
		Voter:   was.Voter,
	}
	err := errors.New("no other server is known")
	for _, p := range was.Peers {
		asking, cancel := context.WithTimeout(ctx, answerTimeout+reachTimeout)
		a, failed := l.asker.ask(asking, p.Address, q)
		cancel()
		switch {
		case failed != nil:
			err = failed
		case a.Error == "":
			return nil
		case !a.NotLeader:
			return fmt.Errorf("server %s says: %s", a.Server, a.Error)
		default:
			err = fmt.Errorf("no server leads, as far as server %s knows", a.Server)
		}
	}
	return err
}

// readmit makes a server that has lost its log a member again under its old name. asker is the connection that the
// request came from.
func (l *Log) readmit(ctx context.Context, asker net.Conn, q question) error {
	if l.raft.State() != raft.Leader {
		return state.ErrNotLeader
	}
	if name := certified(asker); name != "" && name != q.Server {
		return fmt.Errorf("this connection is of server %s, not of %s", name, q.Server)
	}
	servers, err := l.Members(ctx)
	if err != nil {
		return err
	}
	if !slices.ContainsFunc(servers, func(s Server) bool { return s.ID == q.Server }) {
		return fmt.Errorf("server %s is not a member: it was removed; "+
			"add it by a token, in an empty data directory", q.Server)
	}
	if q.Voter {
		return l.AddVoter(ctx, q.Server, q.Address)
	}
	return l.AddNonvoter(ctx, q.Server, q.Address)
}

// certified returns the server name in the certificate of the other end, or "" if the connection has none.
func certified(conn net.Conn) string {
	if s, ok := conn.(*stream); ok {
		conn = s.Conn
	}
	secure, ok := conn.(interface{ ConnectionState() tls.ConnectionState })
	if !ok {
		return ""
	}
	certs := secure.ConnectionState().PeerCertificates
	if len(certs) == 0 {
		return ""
	}
	return certs[0].Subject.CommonName
}

// replace removes the earlier members of a server that has lost its logs and adds its next member. The earlier members
// lose their votes first, because nobody may count on them. The next member is added before they are removed, so that
// at any time the cluster knows the server's name.
func (l *Log) replace(earlier []Server, next raft.ServerID) error {
	for _, e := range earlier {
		if !e.Voter {
			continue
		}
		if err := l.change(l.raft.DemoteVoter(e.member, 0, memberTimeout)); err != nil {
			return err
		}
	}
	// Raft allows only one member per address, so the next member gets its real address after the earlier ones are
	// gone.
	if err := l.change(l.raft.AddNonvoter(next, nowhere(next), 0, memberTimeout)); err != nil {
		return err
	}
	for _, e := range earlier {
		if err := l.change(l.raft.RemoveServer(e.member, 0, memberTimeout)); err != nil {
			return err
		}
	}
	return nil
}

// nowhere returns a placeholder address for a member. Raft requires a different address for each.
func nowhere(member raft.ServerID) raft.ServerAddress {
	return raft.ServerAddress("lost " + string(member) + ":0")
}

// noteMembers saves the names and addresses of the other members in the identity file, where damage to the log does not
// affect them.
func (l *Log) noteMembers() {
	suffrage, member := l.suffrage()
	if !member || l.disk.identity.now().Lost {
		return
	}
	var peers []peer
	for _, s := range l.raft.GetConfiguration().Configuration().Servers {
		if s.ID != l.member && s.Address != nowhere(s.ID) {
			peers = append(peers, peer{
				Server:  serverOf(s.ID),
				Address: string(s.Address),
				Voter:   s.Suffrage == raft.Voter,
			})
		}
	}
	l.disk.identity.members(suffrage == raft.Voter, peers)
}

// followMembers calls noteMembers whenever the members change, until ctx ends.
func (l *Log) followMembers(ctx context.Context) {
	for {
		l.noteMembers()
		select {
		case <-l.fsm.members:
		case <-ctx.Done():
			return
		}
	}
}
