package chaos

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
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

	"github.com/mainstay-cluster/mainstay/test/e2e/chaos/history"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

const (
	port = ":7443"
	// waitTimeout limits every wait while the cluster has no faults. Even a loaded machine needs far less.
	waitTimeout = 2 * time.Minute
	// pollInterval is the interval for polling state that has no change notification.
	pollInterval = 50 * time.Millisecond
	// leaderTimeout limits the search for the leader during faults, because faulty servers may not respond.
	leaderTimeout = 500 * time.Millisecond
)

// cluster consists of real servers, each on its own host, simulated nodes that only speak the agent protocol,
// and a repository.
type cluster struct {
	t       testing.TB
	dir     string // holds the servers' logs and, after a failure, the history
	repo    *repository
	servers []*server
	nodes   *nodes
	started time.Time

	credentials *tls.Config
	observer    *client // for requests that are not part of the history

	mu       sync.Mutex
	reserved map[*server]bool // servers that a fault is being injected into; guarded by mu
	faultLog []string         // one line per fault; guarded by mu
	counts   map[Kind]int     // guarded by mu
	history  history.History  // guarded by mu
}

// newCluster starts a cluster. It returns when all servers are voters and have the first commit.
func newCluster(t testing.TB, opts Options) *cluster {
	t.Helper()
	c := &cluster{
		t:        t,
		dir:      newLogDir(t, opts),
		started:  time.Now(),
		reserved: map[*server]bool{},
		counts:   map[Kind]int{},
	}
	network := testhost.NewNetwork(t)
	for i := range opts.Servers {
		s := c.newServer(network.BareHost(t), fmt.Sprintf("s%d", i+1), opts.Binary)
		if opts.ShortLogs {
			s.env = append(s.env, shortLogEnv+"=1")
		}
		c.servers = append(c.servers, s)
	}
	t.Cleanup(c.killAll)
	c.history.Pushes = []history.Push{{Parts: minParts}}
	c.repo = newRepository(t, filepath.Join(c.servers[0].host.Dir, "repo"), opts.Seed)
	first := c.servers[0]
	c.must(first.start())
	c.eventually("the first server responds", first.checkUp)
	var err error
	c.credentials, err = readCredentials(first)
	c.must(err)
	c.observer = c.newClient("observer")
	c.nodes, err = c.newNodes()
	c.must(err)
	for _, s := range c.servers[1:] {
		var token string
		c.eventually("a token for "+s.name+" is created", func() (err error) { // fails during an election
			token, err = first.command(t.Context(), "token", "create", "--role", "server", "--once")
			return err
		})
		s.args = append(s.args, "--join", first.address, "--token", token)
		c.must(s.start())
	}
	c.must(c.awaitCommit(deadline(), 0, c.servers...))
	for _, s := range c.servers {
		c.eventually("server "+s.name+" is a voter", s.checkVoter) // until then, one failure could lose the quorum
	}
	return c
}

func (c *cluster) newServer(host *testhost.Host, name, bin string) *server {
	s := &server{
		name:          name,
		host:          host,
		bin:           bin,
		address:       host.IP.String() + port,
		disk:          testhost.NewDisk(c.t, diskSize),
		logPath:       filepath.Join(c.dir, name+".log"),
		failpointFile: filepath.Join(c.dir, name+".failpoint"),
	}
	s.env = append(os.Environ(), failpointEnv+"="+s.failpointFile)
	s.dataDir = filepath.Join(s.disk.Dir, "data")
	repo := filepath.Join(filepath.Dir(host.Dir), "1", "repo")
	s.args = []string{
		"server",
		"--name", name,
		"--repo", repo,
		"--data-dir", s.dataDir,
		"--listen", s.address,
		"--advertise", s.address,
	}
	return s
}

// killAll kills all servers, even paused ones.
func (c *cluster) killAll() {
	for _, s := range c.servers {
		c.check(s.signal(syscall.SIGCONT))
		c.check(s.terminate(syscall.SIGKILL))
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
func (c *cluster) now() time.Duration { return time.Since(c.started) }

// eventually waits until check returns nil. It fails the test after waitTimeout.
func (c *cluster) eventually(what string, check func() error) {
	c.t.Helper()
	c.must(wait(deadline(), what, check))
}

// deadline returns when a wait that starts now times out.
func deadline() time.Time { return time.Now().Add(waitTimeout) }

// wait calls check until it returns nil. It polls because other processes send no event when their state changes.
func wait(deadline time.Time, what string, check func() error) error {
	for ; ; time.Sleep(pollInterval) {
		err := check()
		if err == nil {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("timed out waiting until %s: %w", what, err)
		}
	}
}

// logFault adds a line about a fault to the report.
func (c *cluster) logFault(format string, args ...any) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.faultLog = append(c.faultLog, fmt.Sprintf(format, args...))
}

func (c *cluster) countFault(kind Kind) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.counts[kind]++
}

// reserve chooses the victims of a fault, and keeps other schedules from using them until release. leader may be nil.
// reserve returns nil if no server is free. A ClusterPowerLoss affects all servers, so all must be free.
func (c *cluster) reserve(leader *server, f Fault) []*server {
	c.mu.Lock()
	defer c.mu.Unlock()
	free := slices.DeleteFunc(slices.Clone(c.servers), func(s *server) bool { return c.reserved[s] })
	if len(free) == 0 || f.Kind == ClusterPowerLoss && len(free) < len(c.servers) {
		return nil
	}
	victims := free
	if f.Kind != ClusterPowerLoss {
		victims = []*server{choose(free, leader, f)}
	}
	for _, s := range victims {
		c.reserved[s] = true
	}
	return victims
}

// choose picks the victim of a fault from candidates, which must not be empty. If no candidate has the role that
// the fault targets, it picks any.
func choose(candidates []*server, leader *server, f Fault) *server {
	leaderIndex := slices.Index(candidates, leader)
	if f.Target == Leader && leaderIndex >= 0 {
		return leader
	}
	if f.Target == Follower && leaderIndex >= 0 && len(candidates) > 1 {
		candidates = slices.Delete(slices.Clone(candidates), leaderIndex, leaderIndex+1)
	}
	return candidates[rand.New(rand.NewPCG(f.Seed, 1)).IntN(len(candidates))]
}

func (c *cluster) release(victims []*server) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, s := range victims {
		delete(c.reserved, s)
	}
}

// leader returns the server that reports itself as the leader, or nil. If several do, the highest term wins.
func (c *cluster) leader(ctx context.Context, timeout time.Duration) *server {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	terms := make([]float64, len(c.servers))
	var wg sync.WaitGroup
	for i, s := range c.servers {
		wg.Go(func() {
			if m, err := c.metrics(ctx, s); err == nil && m["mainstay_raft_leader"] == 1 {
				terms[i] = m["mainstay_raft_term"]
			}
		})
	}
	wg.Wait()
	highest := slices.Max(terms)
	if highest == 0 {
		return nil
	}
	return c.servers[slices.Index(terms, highest)]
}

// awaitLeader waits until a server is the leader, and returns it. No server may have a fault.
func (c *cluster) awaitLeader() (leader *server, err error) {
	err = wait(deadline(), "a leader is elected", func() error {
		leader = c.leader(context.Background(), requestTimeout)
		if leader == nil {
			return errors.New("there is no leader")
		}
		return nil
	})
	return leader, err
}

// metrics returns a server's metrics that have no labels.
func (c *cluster) metrics(ctx context.Context, s *server) (map[string]float64, error) {
	body, err := c.observer.open(ctx, s, "/metrics")
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return parseMetrics(body)
}

func parseMetrics(r io.Reader) (map[string]float64, error) {
	found := map[string]float64{}
	lines := bufio.NewScanner(r)
	for lines.Scan() {
		name, value, _ := strings.Cut(lines.Text(), " ")
		if number, err := strconv.ParseFloat(value, 64); err == nil {
			found[name] = number
		}
	}
	return found, lines.Err()
}

// checkUp returns an error until the server has written its kubeconfig and responds to commands on its host.
func (s *server) checkUp() error {
	if _, err := os.Stat(filepath.Join(s.dataDir, "kubeconfig")); err != nil {
		return fmt.Errorf("server %s is not up: %w", s.name, err)
	}
	_, err := s.command(context.Background(), "token", "list")
	return err
}
