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

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/uptime"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/node/daemon"
	"github.com/mainstay-cluster/mainstay/node/network/routing"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/state"
)

// testNode is a node's host. It outlives the node's agent.
type testNode struct {
	name, data string
	host       *runtimetest.Fake

	updated chan struct{} // capacity 1: signals a node list
	mu      sync.Mutex
	peers   []int // length of each node list received; guarded by mu
}

// Apply implements routing.Subscriber.
func (m *testNode) Apply(_ context.Context, n *nodeproto.Network, _ nodeproto.NetworkChange) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.peers = append(m.peers, len(n.Peers))
	select {
	case m.updated <- struct{}{}:
	default:
	}
	return nil
}

// peerCounts returns the length of each node list that the agent has received.
func (m *testNode) peerCounts() []int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Compact(slices.Clone(m.peers))
}

func newTestNode(t *testing.T, name string) *testNode {
	t.Helper()
	return &testNode{
		name:    name,
		data:    filepath.Join(t.TempDir(), name),
		host:    runtimetest.NewFake("hello:1.0", "hello:2.0").WithHeadStart(uptime.Minimum),
		updated: make(chan struct{}, 1),
	}
}

// startAgent runs the machine's agent like `mainstay agent`. stop ends it and returns its error.
func (m *testNode) startAgent(t *testing.T, s *server, token string) (stop func() error) {
	t.Helper()
	return m.startAgentWithLog(t, s, token, io.Discard)
}

func (m *testNode) startAgentWithLog(t *testing.T, s *server, token string, log io.Writer) (stop func() error) {
	t.Helper()
	cfg := daemon.Config{
		Servers:  []string{s.localAddress},
		Token:    redact.NewSecret(token),
		DataDir:  m.data,
		NodeName: m.name,
		NodeIP:   netip.MustParseAddr("127.0.0.1"),
		Version:  "test",
		Log:      slog.New(slog.NewTextHandler(log, nil)),
		Open: func(string, string) (daemon.Host, error) {
			routers := []routing.Subscriber{{Name: "nodes", Apply: m.Apply}}
			return daemon.Host{Runtime: m.host, Subscribers: routers, Close: func() {}}, nil
		},
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan struct{})
	var err error
	go func() {
		defer close(ended)
		err = daemon.Run(ctx, cfg)
	}()
	stop = func() error {
		cancel()
		<-ended
		return err
	}
	t.Cleanup(func() { _ = stop() }) // the test checks the result itself if it cares
	return stop
}

// token creates a join token like `mainstay token create`.
func (s *fixture) token(t *testing.T, wanted join.TokenRequest) string {
	t.Helper()
	if wanted.TTL == 0 {
		wanted.TTL = time.Hour
	}
	var token string
	retry(t, func() (err error) { // it fails during an election
		token, err = s.admin().CreateToken(t.Context(), wanted)
		return err
	})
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
