package chaos

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/e2e/chaos/history"
	"github.com/mainstay-cluster/mainstay/testhost"
)

const (
	port = ":7443"
	// patience bounds every wait for a cluster without faults. Even a loaded machine needs far less.
	patience = 2 * time.Minute
	// pollEvery is the interval for polling state that has no change notification.
	pollEvery = 50 * time.Millisecond
	// leaderTimeout bounds the search for the leader, as servers with faults may not answer.
	leaderTimeout = 500 * time.Millisecond
)

// cluster consists of real servers, each on a host of its own, simulated nodes that only speak the agents' protocol,
// and a repository.
type cluster struct {
	t       testing.TB
	dir     string // holds the servers' logs and, after a failure, the history
	repo    *repository
	servers []*server
	nodes   *nodes
	began   time.Time

	credentials *tls.Config
	asker       *client // for requests that are not part of the history

	mu       sync.Mutex
	reserved map[*server]bool // servers that some lane uses for a fault; guarded by mu
	done     []string         // a line for each fault; guarded by mu
	counts   map[Kind]int     // guarded by mu
	history  history.History  // guarded by mu
}

// newCluster starts a cluster. It returns when all servers are voters and have the first commit.
func newCluster(t testing.TB, opts Options, bin, dir string) *cluster {
	t.Helper()
	c := &cluster{
		t:        t,
		dir:      dir,
		began:    time.Now(),
		reserved: map[*server]bool{},
		counts:   map[Kind]int{},
	}
	network := testhost.NewNetwork(t)
	for i := range opts.Servers {
		s := c.newServer(network.BareHost(t), fmt.Sprintf("s%d", i+1), bin)
		if opts.ShortLogs {
			s.env = append(s.env, shortLogVariable+"=1")
		}
		c.servers = append(c.servers, s)
	}
	t.Cleanup(c.end)
	c.history.Pushes = []history.Push{{Parts: fewParts}}
	c.repo = newRepository(t, filepath.Join(c.servers[0].host.Dir, "repo"), opts.Seed)
	first := c.servers[0]
	c.must(first.start())
	c.eventually("the first server answers", first.isUp)
	var err error
	c.credentials, err = readCredentials(first)
	c.must(err)
	c.asker = c.newClient("asker")
	c.nodes, err = c.newNodes()
	c.must(err)
	for _, s := range c.servers[1:] {
		create := []string{"token", "create", "--role", "server", "--once", "--data-dir", first.data}
		token, err := first.command(t.Context(), create...)
		c.must(err)
		s.args = append(s.args, "--join", first.address, "--token", token)
		c.must(s.start())
	}
	for _, s := range c.servers {
		c.eventually("server "+s.name+" shows the first commit", func() error { return c.shows(s, 0) })
		c.eventually("server "+s.name+" votes", s.votes) // before that, losing another server could cost the quorum
	}
	return c
}

func (c *cluster) newServer(host *testhost.Host, name, bin string) *server {
	s := &server{
		name:    name,
		host:    host,
		bin:     bin,
		address: host.IP.String() + port,
		disk:    testhost.NewDisk(c.t, diskSize),
		log:     filepath.Join(c.dir, name+".log"),
		orders:  filepath.Join(c.dir, name+".orders"),
	}
	s.env = append(os.Environ(), orderVariable+"="+s.orders)
	s.data = filepath.Join(s.disk.Dir, "data")
	repo := filepath.Join(filepath.Dir(host.Dir), "1", "repo")
	s.args = []string{
		"server",
		"--name", name,
		"--repo", repo,
		"--data-dir", s.data,
		"--listen", s.address,
		"--advertise", s.address,
	}
	return s
}

// end kills all servers, even paused ones.
func (c *cluster) end() {
	for _, s := range c.servers {
		c.check(s.send(syscall.SIGCONT))
		c.check(s.end(syscall.SIGKILL))
	}
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Error(err)
	}
}

// now returns the time since the run began, as the history records it.
func (c *cluster) now() time.Duration { return time.Since(c.began) }

// eventually waits until check returns nil. It fails the test when patience runs out.
func (c *cluster) eventually(what string, check func() error) {
	c.t.Helper()
	c.must(wait(deadline(), what, check))
}

// deadline returns when a wait that starts now must end.
func deadline() time.Time { return time.Now().Add(patience) }

// wait calls check until it returns nil. It polls because other processes send no event when their state changes.
func wait(deadline time.Time, what string, check func() error) error {
	for ; ; time.Sleep(pollEvery) {
		err := check()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%s: not in time: %w", what, err)
		}
	}
}

// note adds a line about a fault to the report.
func (c *cluster) note(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.done = append(c.done, fmt.Sprintf(format, args...))
}

func (c *cluster) count(kind Kind) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[kind]++
}

// reserve chooses the victims of a fault and keeps other lanes away from them until release. leader may be nil. reserve
// returns nil if no server is free. A Crash hits all servers, so it needs all of them to be free.
func (c *cluster) reserve(leader *server, f Fault) []*server {
	c.mu.Lock()
	defer c.mu.Unlock()
	free := slices.DeleteFunc(slices.Clone(c.servers), func(s *server) bool { return c.reserved[s] })
	if len(free) == 0 || f.Kind == Crash && len(free) < len(c.servers) {
		return nil
	}
	victims := free
	if f.Kind != Crash {
		victims = []*server{choose(free, leader, f)}
	}
	for _, s := range victims {
		c.reserved[s] = true
	}
	return victims
}

// choose returns the victim of a fault from a list of at least one server. It takes any server if there is none of the
// kind that the fault asks for.
func choose(from []*server, leader *server, f Fault) *server {
	leads := slices.Index(from, leader)
	if f.Target == Leader && leads >= 0 {
		return leader
	}
	if f.Target == Follower && leads >= 0 && len(from) > 1 {
		from = slices.Delete(slices.Clone(from), leads, leads+1)
	}
	return from[rand.New(rand.NewPCG(f.Dice, 1)).IntN(len(from))]
}

func (c *cluster) release(victims []*server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range victims {
		delete(c.reserved, s)
	}
}

// leader returns the server that calls itself leader, or nil. If several do, it is the one with the newest term.
func (c *cluster) leader(ctx context.Context) *server {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	terms := make([]float64, len(c.servers))
	var all sync.WaitGroup
	for i, s := range c.servers {
		all.Go(func() {
			if m, err := c.metrics(ctx, s); err == nil && m["mainstay_raft_leader"] == 1 {
				terms[i] = m["mainstay_raft_term"]
			}
		})
	}
	all.Wait()
	newest := slices.Max(terms)
	if newest == 0 {
		return nil
	}
	return c.servers[slices.Index(terms, newest)]
}

// metrics returns a server's metrics that have no labels.
func (c *cluster) metrics(ctx context.Context, s *server) (map[string]float64, error) {
	body, err := c.asker.open(ctx, s, "/metrics")
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return parseMetrics(body)
}

func parseMetrics(from io.Reader) (map[string]float64, error) {
	found := map[string]float64{}
	lines := bufio.NewScanner(from)
	for lines.Scan() {
		name, value, _ := strings.Cut(lines.Text(), " ")
		if number, err := strconv.ParseFloat(value, 64); err == nil {
			found[name] = number
		}
	}
	return found, lines.Err()
}

// isUp returns an error until the server has written its kubeconfig and answers commands on its host.
func (s *server) isUp() error {
	if _, err := os.Stat(filepath.Join(s.data, "kubeconfig")); err != nil {
		return fmt.Errorf("server %s is not up: %w", s.name, err)
	}
	_, err := s.command(context.Background(), "token", "list", "--data-dir", s.data)
	return err
}
