package server

import (
	"log/slog"
	"net"
	"testing"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// A read on a server that has just started waits until there is a leader.
func TestReadsWaitForTheFirstElection(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	var read <-chan error
	s.beforeRun = func(starting *server) {
		if starting.store.IsLeader() {
			t.Fatal("it is already the leader: the test proves nothing")
		}
		read = background(func() error { return starting.peers.ReadIndex(t.Context()) })
	}
	s.startServer(t)
	if err := <-read; err != nil {
		t.Error(err)
	}
}

func TestServerIsNotReadyDuringLogReplay(t *testing.T) {
	t.Parallel()
	s := newFixture(t, map[string]string{"web.yaml": web})
	running, stop := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	if err := stop(); err != nil {
		t.Fatal(err)
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	replaying, err := newServer(t.Context(), Config{
		Git:     gitsync.Config{Repo: s.repo},
		DataDir: s.data,
		Log:     slog.New(slog.DiscardHandler),
	}, listener)
	if err != nil {
		t.Fatal(err)
	}
	defer replaying.raft.Close()
	until(t, replaying, "the Cluster shows", func(r state.Reader) bool { return tables.Cluster(r) != nil })
	if err := replaying.ready(); err == nil {
		t.Error("ready, want not ready before the state is known to be complete")
	}
}
