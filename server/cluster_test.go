package server

import (
	"context"
	"io"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/routing"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/agent"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
)

// machine is a node's host. It outlives the node's agent.
type machine struct {
	name, data string
	host       *runtimetest.Fake

	told  chan struct{} // capacity 1: signals a node list
	mu    sync.Mutex
	peers []int // length of each node list received; guarded by mu
}

// Apply implements routing.Router.
func (m *machine) Apply(_ context.Context, n *link.Network, _ link.NetworkChange) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.peers = append(m.peers, len(n.Peers))
	select {
	case m.told <- struct{}{}:
	default:
	}
	return nil
}

// toldOf returns the length of each node list that the agent has received.
func (m *machine) toldOf() []int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Compact(slices.Clone(m.peers))
}

func newMachine(t *testing.T, name string) *machine {
	t.Helper()
	return &machine{
		name: name,
		data: filepath.Join(t.TempDir(), name),
		host: runtimetest.NewFake("hello:1.0", "hello:2.0"),
		told: make(chan struct{}, 1),
	}
}

// agent runs the machine's agent like `mainstay agent`. stop ends it and returns its error.
func (m *machine) agent(t *testing.T, s *server, token string) (stop func() error) {
	t.Helper()
	return m.agentLogging(t, s, token, io.Discard)
}

func (m *machine) agentLogging(t *testing.T, s *server, token string, log io.Writer) (stop func() error) {
	t.Helper()
	cfg := agent.Config{
		Servers:  []string{s.reachable},
		Token:    token,
		DataDir:  m.data,
		NodeName: m.name,
		NodeIP:   netip.MustParseAddr("127.0.0.1"),
		Version:  "test",
		Log:      slog.New(slog.NewTextHandler(log, nil)),
		Open: func(string, string) (agent.Host, error) {
			routers := []routing.Router{{Name: "nodes", Apply: m.Apply}}
			return agent.Host{Runtime: m.host, Routers: routers, Close: func() {}}, nil
		},
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	var err error
	go func() {
		defer close(ended)
		err = agent.Run(ctx, cfg)
	}()
	stop = func() error {
		cancel()
		<-ended
		return err
	}
	t.Cleanup(func() { _ = stop() }) // the test checks the result itself if it cares
	return stop
}

// token makes a join token like `mainstay token create`.
func (s *site) token(t *testing.T, wanted join.Wanted) string {
	t.Helper()
	if wanted.TTL == 0 {
		wanted.TTL = time.Hour
	}
	token, err := s.admin().CreateToken(t.Context(), wanted)
	if err != nil {
		t.Fatal(err)
	}
	return token
}

// nodesReady reports whether exactly these nodes exist, and all are Ready.
func nodesReady(names ...string) func(state.Reader) bool {
	return func(r state.Reader) bool {
		var ready []string
		for n := range state.List[*corev1.Node](r, "") {
			if object.NodeReady(n) {
				ready = append(ready, n.Name)
			}
		}
		return slices.Equal(ready, names)
	}
}
