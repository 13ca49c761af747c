package chaos

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/link/linktest"
	"github.com/mainstay-cluster/mainstay/server/pki"
)

const (
	nodeCount = 3
	podStart  = 50 * time.Millisecond
)

// nodes are simulated agents, without engines. When their server does not answer, they try the next one.
type nodes struct {
	agents []*linktest.Agent
	failed atomic.Int64
	stop   context.CancelFunc
	all    sync.WaitGroup
}

// newNodes starts the agents. They skip joining, which other tests cover, and get their certificates directly from the
// CA in the first server's data directory.
func (c *cluster) newNodes() (*nodes, error) {
	ca, err := pki.Open(filepath.Join(c.servers[0].data, "pki"), time.Now)
	if err != nil {
		return nil, err
	}
	ctx, stop := context.WithCancel(context.Background())
	n := &nodes{stop: stop}
	for i := range nodeCount {
		name := fmt.Sprintf("node-%d", i+1)
		identity := ca.Renewing(pki.Identity{
			Name:    name,
			Machine: name,
			Group:   pki.GroupNodes,
			Hosts:   []string{pki.NodeHost(name)},
		})
		base := link.NewTransport(identity.ToServers)
		agent := &linktest.Agent{
			Name:    name,
			Cluster: "chaos",
			Server:  "https://" + c.servers[0].address,
			Address: linktest.Address(i),
			Start:   podStart,
			Failed:  func(error) { n.failed.Add(1) },
			Client:  &http.Client{Transport: &failover{base: base, servers: c.servers}},
		}
		n.agents = append(n.agents, agent)
		n.all.Go(func() { agent.Run(ctx) })
	}
	c.t.Cleanup(n.end)
	return n, nil
}

func (n *nodes) end() {
	n.stop()
	n.all.Wait()
}

// running returns the ready Pods of all nodes, sorted.
func (n *nodes) running() (pods []types.UID) {
	for _, a := range n.agents {
		pods = append(pods, a.ReadyPods()...)
	}
	slices.Sort(pods)
	return pods
}

// complete returns an error unless every Pod is ready.
func (n *nodes) complete() error {
	if got := len(n.running()); got != pods {
		return fmt.Errorf("%d of %d Pods are ready", got, pods)
	}
	return nil
}

// failover sends requests to one server, and to the next as soon as that one fails.
type failover struct {
	base    http.RoundTripper
	servers []*server
	at      atomic.Uint32
}

func (f *failover) RoundTrip(r *http.Request) (*http.Response, error) {
	at := f.at.Load()
	r = r.Clone(r.Context())
	r.URL.Host = f.servers[int(at)%len(f.servers)].address
	resp, err := f.base.RoundTrip(r)
	unreachable := err != nil && !errors.Is(r.Context().Err(), context.Canceled)
	if unreachable || err == nil && resp.StatusCode >= http.StatusInternalServerError {
		f.at.CompareAndSwap(at, at+1)
	}
	return resp, err
}
