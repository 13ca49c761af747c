package server

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

const (
	// stableElectionTimeout outlasts any stall of a busy machine, so the leader changes only by a leadership transfer.
	// It is not longer, because a server that restarts waits up to a fifth of it for the leader's next heartbeat.
	stableElectionTimeout = 10 * time.Second
	// shortElectionTimeout is for tests that need an election. They must tolerate further elections at any time.
	shortElectionTimeout = time.Second
)

// testCluster is a cluster of three servers in this process, over TCP on loopback.
type testCluster struct {
	fixtures        []*fixture
	servers         []*server // the current process of each fixture
	stops           []func() error
	network         *network
	electionTimeout time.Duration
	onFirstServer   func() // is called once the first server runs; may be nil
}

// newThreeServers starts a server and two more that join it, and waits until all three are members.
func newThreeServers(t *testing.T, files map[string]string) *testCluster {
	t.Helper()
	return newThreeServersWith(t, files, stableElectionTimeout)
}

func newThreeServersWith(t *testing.T, files map[string]string, electionTimeout time.Duration) *testCluster {
	t.Helper()
	c := emptyCluster(electionTimeout)
	first := newFixture(t, files)
	for _, name := range []string{"s1", "s2", "s3"} {
		c.addServer(t, first, name)
	}
	return c
}

func emptyCluster(electionTimeout time.Duration) *testCluster {
	return &testCluster{
		electionTimeout: electionTimeout,
		network:         &network{cut: map[string]bool{}, conns: map[net.Conn][2]string{}},
	}
}

// addServer starts one more server, and waits until it is a member.
func (c *testCluster) addServer(t *testing.T, first *fixture, name string) {
	t.Helper()
	at := testport.Reserve(t).String()
	s := &fixture{
		repo:  first.repo,
		data:  filepath.Join(t.TempDir(), name),
		host:  first.host,
		name:  name,
		at:    at,
		wires: testHooks{electionTimeout: c.electionTimeout, dial: c.network.from(at)},

		configure: first.configure,
	}
	if len(c.servers) > 0 {
		s.joinToken = c.fixtures[c.leader(t)].token(t, join.TokenRequest{Role: object.RoleServer})
		for _, other := range c.fixtures {
			s.join = append(s.join, other.at)
		}
	}
	i := len(c.servers)
	c.fixtures = append(c.fixtures, s)
	c.servers = append(c.servers, nil)
	c.stops = append(c.stops, nil)
	c.start(t, i)
	if i == 0 && c.onFirstServer != nil {
		c.onFirstServer()
	}
	until(t, c.servers[i], name+" is a member of a cluster that is known", func(r state.Reader) bool {
		self, ok := state.Get[*object.Server](r, state.Key{Name: name})
		return ok && !self.Spec.Pending && tables.Cluster(r) != nil
	})
	for _, s := range c.servers { // so that none of them restarts with an outdated list
		until(t, s, name+" is known as a voter", func(r state.Reader) bool {
			added, ok := state.Get[*object.Server](r, state.Key{Name: name})
			return ok && !added.Spec.Pending
		})
	}
}

// start runs one of the servers, for the first time or again.
func (c *testCluster) start(t *testing.T, i int) {
	t.Helper()
	c.servers[i], c.stops[i] = c.fixtures[i].startServer(t)
}

// stop stops a server as a signal would.
func (c *testCluster) stop(t *testing.T, i int) {
	t.Helper()
	if err := c.stops[i](); err != nil {
		t.Errorf("server %s ended with %v", c.fixtures[i].name, err)
	}
}

// leader waits until a server accepts writes, and returns its index. It ignores the servers listed in without, because
// they are stopped or cut off.
func (c *testCluster) leader(t *testing.T, without ...int) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hangTimeout)
	defer cancel()
	leads := make(chan int, len(c.servers))
	for i, s := range c.servers {
		if slices.Contains(without, i) {
			continue
		}
		go func() {
			if s.store.WaitForLeadership(ctx) == nil {
				leads <- i
			}
		}()
	}
	select {
	case i := <-leads:
		return i
	case <-ctx.Done():
		t.Fatal("no leader")
		return 0
	}
}

// followers returns the leader and the other servers.
func (c *testCluster) followers(t *testing.T) (leader int, others []int) {
	t.Helper()
	leader = c.leader(t)
	for i := range c.servers {
		if i != leader {
			others = append(others, i)
		}
	}
	return leader, others
}

// network connects the servers. It can be cut around some of them.
type network struct {
	mu    sync.Mutex
	cut   map[string]bool        // isolated addresses; guarded by mu
	conns map[net.Conn][2]string // source and destination; guarded by mu
}

var errCut = errors.New("the network is cut")

// from returns the peers.Dial of the server at an address.
func (n *network) from(at string) peers.Dial {
	return func(ctx context.Context, proto, to string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, proto, to)
		if err != nil {
			return nil, err
		}
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.cut[at] || n.cut[to] {
			conn.Close()
			return nil, errCut
		}
		n.conns[conn] = [2]string{at, to}
		return conn, nil
	}
}

func TestLeaderFailsOverOnStop(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	old := c.leader(t)
	c.stop(t, old)
	next := c.leader(t, old)
	until(t, c.servers[next], "it has recorded where it is reached", func(r state.Reader) bool {
		self, ok := state.Get[*object.Server](r, state.Key{Name: c.servers[next].peers.ID})
		return ok && self.Spec.Address == c.fixtures[next].at
	})
	c.start(t, old)
	until(t, c.servers[old], "the server that was away still knows all three", func(r state.Reader) bool {
		return state.Len[*object.Server](r) == 3
	})
}

func TestFailoverDoesNotWaitForNodesAgain(t *testing.T) {
	t.Parallel()
	c := newThreeServers(t, map[string]string{"web.yaml": web})
	isCurrent := func(i int) bool {
		return c.servers[i].health.Current().StateOf(health.AwaitingNodes().Subject) == health.Healthy
	}
	eventually(t, "no server waits for nodes", func() bool { return isCurrent(0) && isCurrent(1) && isCurrent(2) })
	old := c.leader(t)
	c.stop(t, old)
	if !isCurrent(c.leader(t, old)) {
		t.Error("the new leader waits for nodes")
	}
	c.start(t, old)
	eventually(t, "the server that was away has learned that from the leader", func() bool { return isCurrent(old) })
}

// makeLeader makes server i the leader. It retries, because the former leader may not notice immediately, and on a busy
// machine a different server may win the election.
func (c *testCluster) makeLeader(t *testing.T, i int) {
	t.Helper()
	var err error
	for deadline := time.Now().Add(hangTimeout); time.Now().Before(deadline); {
		if leader := c.leader(t); leader != i {
			_, err = c.fixtures[leader].admin().TransferLeadership(t.Context(), c.fixtures[i].name)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		led := c.servers[i].store.WaitForLeadership(ctx)
		cancel()
		if led == nil {
			return
		}
	}
	t.Fatalf("%s is not the leader: %v", c.fixtures[i].name, err)
}
