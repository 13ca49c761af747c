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

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/server/join"
	"github.com/mainstay-cluster/mainstay/server/peers"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// patient is long enough for a busy machine, so that a leader only changes if a test wants it.
const patient = time.Second

// trio is a cluster of three servers in this process, over TCP on loopback.
type trio struct {
	sites    []*site
	servers  []*server // the current process of each site
	stops    []func() error
	network  *network
	patience time.Duration
	began    func() // is called once the first server runs; may be nil
}

// newTrio starts a server and two more that join it, and waits until all three are members.
func newTrio(t *testing.T, files map[string]string) *trio {
	t.Helper()
	return newTrioOf(t, files, patient)
}

func newTrioOf(t *testing.T, files map[string]string, patience time.Duration) *trio {
	t.Helper()
	c := emptyTrio(patience)
	first := newSite(t, files)
	for _, name := range []string{"s1", "s2", "s3"} {
		c.grow(t, first, name)
	}
	return c
}

func emptyTrio(patience time.Duration) *trio {
	return &trio{patience: patience, network: &network{cut: map[string]bool{}, conns: map[net.Conn][2]string{}}}
}

// grow starts one more server, and waits until it is a member.
func (c *trio) grow(t *testing.T, first *site, name string) {
	t.Helper()
	at := freeAddress(t)
	s := &site{
		repo:  first.repo,
		data:  filepath.Join(t.TempDir(), name),
		host:  first.host,
		name:  name,
		at:    at,
		wires: wires{patience: c.patience, dial: c.network.from(at)},

		change: first.change,
	}
	if len(c.servers) > 0 {
		s.secret = c.sites[c.leader(t)].token(t, join.Wanted{Role: object.RoleServer})
		for _, other := range c.sites {
			s.join = append(s.join, other.at)
		}
	}
	i := len(c.servers)
	c.sites = append(c.sites, s)
	c.servers = append(c.servers, nil)
	c.stops = append(c.stops, nil)
	c.start(t, i)
	if i == 0 && c.began != nil {
		c.began()
	}
	until(t, c.servers[i], name+" is a member of a cluster that is known", func(r state.Reader) bool {
		self, ok := state.Get[*object.Server](r, state.Key{Name: name})
		return ok && !self.Spec.Pending && tables.Cluster(r) != nil
	})
}

// freeAddress returns an address with a free port. A server that restarts must keep its address.
func freeAddress(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	return listener.Addr().String()
}

// start runs one of the servers, for the first time or again.
func (c *trio) start(t *testing.T, i int) {
	t.Helper()
	c.servers[i], c.stops[i] = c.sites[i].control(t)
}

// stop stops a server as a signal would.
func (c *trio) stop(t *testing.T, i int) {
	t.Helper()
	if err := c.stops[i](); err != nil {
		t.Errorf("server %s ended with %v", c.sites[i].name, err)
	}
}

// leader waits until a server accepts writes, and returns its index. It ignores those in without, which are stopped or
// cut off.
func (c *trio) leader(t *testing.T, without ...int) int {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), hung)
	defer cancel()
	leads := make(chan int, len(c.servers))
	for i, s := range c.servers {
		if slices.Contains(without, i) {
			continue
		}
		go func() {
			if s.store.Leading(ctx) == nil {
				leads <- i
			}
		}()
	}
	select {
	case i := <-leads:
		return i
	case <-ctx.Done():
		t.Fatal("no server leads")
		return 0
	}
}

// followers returns the leader and the other servers.
func (c *trio) followers(t *testing.T) (leader int, others []int) {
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

// isolate cuts one of the servers off from the others; clients still reach it.
func (c *trio) isolate(i int) {
	at, n := c.sites[i].at, c.network
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[at] = true
	for conn, ends := range n.conns {
		if slices.Contains(ends[:], at) {
			conn.Close()
			delete(n.conns, conn)
		}
	}
}

// heal connects all servers again.
func (c *trio) heal() {
	c.network.mu.Lock()
	defer c.network.mu.Unlock()
	clear(c.network.cut)
}

func TestAnotherServerLeadsWhenOneStops(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	old := c.leader(t)
	c.stop(t, old)
	next := c.leader(t, old)
	until(t, c.servers[next], "it has recorded where it is reached", func(r state.Reader) bool {
		self, ok := state.Get[*object.Server](r, state.Key{Name: c.servers[next].peers.ID})
		return ok && self.Spec.Address == c.sites[next].at
	})
	c.start(t, old)
	until(t, c.servers[old], "the server that was away still knows all three", func(r state.Reader) bool {
		return state.Len[*object.Server](r) == 3
	})
}

func TestALeaderThatIsCutOffIsReplaced(t *testing.T) {
	c := newTrio(t, map[string]string{"web.yaml": web})
	old, others := c.followers(t)
	c.isolate(old)
	next := c.leader(t, old)
	if !slices.Contains(others, next) {
		t.Fatalf("server %d still leads", next)
	}
	c.heal()
	until(t, c.servers[old], "the server that was cut off knows the new leader", func(r state.Reader) bool {
		_, ok := state.Get[*object.Server](r, state.Key{Name: c.servers[next].peers.ID})
		return ok
	})
}
