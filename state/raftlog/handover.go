package raftlog

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// ErrNoHeir means that a leader could not transfer leadership, because no other voter answers.
var ErrNoHeir = errors.New("no other voter answers")

// TransferLeadership makes the server id the leader, or any server with the whole log if id is "". It returns once this
// server no longer leads. Only the leader can do this.
func (l *Log) TransferLeadership(ctx context.Context, id string) error {
	servers, err := l.Members(ctx)
	if err != nil {
		return err
	}
	if id != "" && !slices.ContainsFunc(servers, func(s Server) bool { return s.ID == id && s.Voter }) {
		return fmt.Errorf("hand over to server %s: it is not a voter of this cluster", id)
	}
	if l.raft.State() != raft.Leader {
		return fmt.Errorf("hand over: %w", outcome(raft.ErrNotLeader))
	}
	if id == "" {
		return l.HandOver(ctx)
	}
	heir := servers[slices.IndexFunc(servers, func(s Server) bool { return s.ID == id })]
	if l.reach(ctx, &heir); !heir.Reached {
		return fmt.Errorf("hand over to server %s: it does not answer; name another one, or none", id)
	}
	return l.transfer(ctx, heir)
}

// HandOver makes another voter the leader: the first one that answers and has the whole log. It returns once this
// server no longer leads, and does nothing if it did not lead. The error is ErrNoHeir if no other voter answers.
func (l *Log) HandOver(ctx context.Context) error {
	if l.raft.State() != raft.Leader {
		return nil
	}
	servers, err := l.Members(ctx)
	if err != nil {
		return err
	}
	servers = slices.DeleteFunc(servers, func(s Server) bool { return !s.Voter || s.ID == l.id })
	needed := l.raft.CommitIndex()
	var behind []Server
	err = ErrNoHeir
	for s := range l.answering(ctx, servers) {
		if s.Index < needed {
			behind = append(behind, s)
			continue
		}
		if err = l.transfer(ctx, s); err == nil {
			return nil
		}
	}
	for _, s := range behind {
		if err = l.transfer(ctx, s); err == nil {
			return nil
		}
	}
	return err
}

// answering asks all servers for their progress at the same time and yields each one when it answers. So the caller
// need not wait for a server that is down if another one will do.
func (l *Log) answering(ctx context.Context, servers []Server) func(yield func(Server) bool) {
	return func(yield func(Server) bool) {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		asked := make(chan Server, len(servers))
		for _, s := range servers {
			go func() {
				l.reach(ctx, &s)
				asked <- s
			}()
		}
		for range servers {
			if s := <-asked; s.Reached && !yield(s) {
				return
			}
		}
	}
}

func (l *Log) transfer(ctx context.Context, to Server) error {
	began := time.Now()
	err := l.fsm.failpoints.around("hand over", func() error {
		return l.await(ctx, l.raft.LeadershipTransferToServer(to.member, raft.ServerAddress(to.Address)).Error)
	})
	if err != nil {
		return fmt.Errorf("hand over to server %s: %w", to.ID, outcome(err))
	}
	l.log.Info("handed over", "to", to.ID, "took", time.Since(began))
	return nil
}
