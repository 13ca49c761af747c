package server

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto/agenttest"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// agentNetwork carries the agents' connections. While it is cut, all of them end and no new ones begin.
type agentNetwork struct {
	mu    sync.Mutex
	cut   bool
	conns []net.Conn // guarded by mu
}

func (c *agentNetwork) dial(ctx context.Context, network, address string) (net.Conn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.cut {
		return nil, &net.OpError{Op: "dial", Net: network, Err: net.ErrClosed}
	}
	conn, err := new(net.Dialer).DialContext(ctx, network, address)
	if err == nil {
		c.conns = append(c.conns, conn)
	}
	return conn, err
}

// fleet runs n agents without engines, which all connect at the same time.
func fleet(t testing.TB, s *server, n int, through *agentNetwork) []*agenttest.Agent {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	var all sync.WaitGroup
	agents := make([]*agenttest.Agent, n)
	for i := range agents {
		name := fmt.Sprintf("n%03d", i)
		identity := s.ca.IssueRenewing(pki.Identity{
			Name:    name,
			Machine: name,
			Group:   pki.GroupNodes,
			Hosts:   []string{pki.NodeHost(name)},
		})
		transport := &http.Transport{
			TLSClientConfig:   identity.ToServers(),
			ForceAttemptHTTP2: true,
			DialContext:       through.dial,
		}
		agents[i] = &agenttest.Agent{
			Name:       name,
			Cluster:    tables.Cluster(s.store.View()).Name,
			Server:     "https://" + s.localAddress,
			Client:     &http.Client{Transport: transport},
			Address:    agenttest.Address(i),
			StartDelay: 10 * time.Millisecond,
		}
		all.Go(func() { agents[i].Run(ctx); transport.CloseIdleConnections() })
	}
	t.Cleanup(func() {
		cancel()
		all.Wait()
	})
	return agents
}
