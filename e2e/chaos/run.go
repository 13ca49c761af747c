package chaos

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/testhost"
)

// Options configure a run. The same seed gives the same commits, requests and faults, except that some faults depend on
// which server leads. The timing inside the processes still differs from run to run.
type Options struct {
	Servers int
	Seed    uint64
	For     time.Duration
	// ShortLogs makes servers take snapshots all the time and trim their logs, so that a server that was down needs a
	// snapshot from another one.
	ShortLogs bool
}

// program is the program under test.
const program = "github.com/mainstay-cluster/mainstay/cmd/mainstay"

// Run injects faults into as many servers at a time as the cluster may lose, each on its own schedule. It fails the
// test if a client saw anything inconsistent, or if the cluster does not recover after the last fault.
func Run(t testing.TB, opts Options) {
	t.Helper()
	c := newObserved(t, opts)
	var lanes []func(context.Context) error
	for lane := range uint64(opts.Servers-1) / 2 {
		schedule := Schedule(opts.Seed, lane, opts.For)
		lanes = append(lanes, func(ctx context.Context) error { return c.lane(ctx, schedule) })
	}
	c.observe(opts, append(lanes, c.pushCommits)...)
	c.check(c.verdict())
}

// KillLeaders kills the leader during one activation after another, until it has killed limit leaders or opts.For is
// over. It fails the test as Run does, and also if any answer shows neither the last commit nor the one before it. It
// returns how many leaders it killed.
func KillLeaders(t testing.TB, opts Options, limit int) int {
	t.Helper()
	c := newObserved(t, opts)
	var k leaderKills
	c.observe(opts, func(ctx context.Context) (err error) {
		k, err = c.killLeaders(ctx, limit)
		return err
	})
	if count := len(k.took); count > 0 {
		slices.Sort(k.took)
		t.Logf("%d leaders killed, %d of them before the commit was in force", count, k.early)
		t.Logf("from a kill until the commit was in force: median %s, longest %s",
			k.took[count/2].Round(time.Millisecond), k.took[count-1].Round(time.Millisecond))
	}
	c.check(errors.Join(k.sufficient(), c.verdict(), c.history.Adjacent()))
	return len(k.took)
}

// TakeSteps injects a fault at each step of activating a commit, taking a snapshot and transferring leadership. The
// seed decides the order. It goes through all steps rounds times, or until opts.For is over, and returns how many it
// has taken. Before the first one, the leader's disk hangs once. TakeSteps fails the test as KillLeaders does.
func TakeSteps(t testing.TB, opts Options, rounds int) int {
	t.Helper()
	c := newObserved(t, opts)
	steps := Steps(opts.Seed)
	taken := 0
	c.observe(opts, func(ctx context.Context) (err error) {
		if err := c.surviveStall(ctx); err != nil {
			return err
		}
		taken, err = c.takeSteps(ctx, steps, rounds*len(steps))
		return err
	})
	t.Logf("%d steps taken; one round has %d", taken, len(steps))
	c.check(errors.Join(c.verdict(), c.history.Adjacent()))
	return taken
}

// newObserved makes a cluster, and a directory for its logs and history that is kept if the test fails.
func newObserved(t testing.TB, opts Options) *cluster {
	t.Helper()
	dir, err := os.MkdirTemp("", "mainstay-chaos-")
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d servers for %s, seed %d; if this fails, logs and history are in %s",
		opts.Servers, opts.For, opts.Seed, dir)
	t.Cleanup(func() {
		if !t.Failed() {
			os.RemoveAll(dir)
		}
	})
	return newCluster(t, opts, testhost.GoBinary(t, program, "-tags", "chaos"), dir)
}

// observe runs the disturbances concurrently for opts.For, and then waits until the cluster has recovered. Clients
// record what they see throughout.
func (c *cluster) observe(opts Options, disturbances ...func(context.Context) error) {
	c.eventually("all Pods run", c.nodes.complete)
	before := c.nodes.running()
	recording, stop := context.WithCancel(context.Background())
	clients := c.newClients(opts.Seed)
	c.history.From = c.now()
	clients.begin(recording)

	// An interrupt only ends the disturbances early, so that a long run is still judged.
	interrupted, ignore := signal.NotifyContext(context.Background(), os.Interrupt)
	defer ignore()
	err := disturb(interrupted, opts.For, disturbances)
	err = errors.Join(err, c.recover(clients))
	stop()
	clients.end(c)
	err = errors.Join(err, c.final())
	if after := c.nodes.running(); !slices.Equal(before, after) {
		const replaced = "P4, P5: Pods were replaced though no commit changed them: %v ran before, %v after"
		err = errors.Join(err, fmt.Errorf(replaced, before, after))
	}
	c.check(err)
	for _, s := range c.servers {
		for _, death := range s.deaths {
			c.t.Error(death)
		}
	}
	c.report(clients)
}

// disturb runs the disturbances concurrently until the time is up or ctx ends.
func disturb(ctx context.Context, within time.Duration, disturbances []func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	for _, run := range disturbances {
		g.Go(func() error { return run(ctx) })
	}
	return g.Wait()
}

// recover starts all servers and pushes a last commit. It waits until all servers show that commit, it has converged,
// and every watcher has received the final state. After an error it still does the rest, so that the history is
// complete.
func (c *cluster) recover(clients *clients) error {
	var errs []error
	end := deadline()
	for _, s := range c.servers {
		errs = append(errs, s.start())
	}
	generation, err := c.push(small, fewParts)
	errs = append(errs, err)
	for _, s := range c.servers {
		errs = append(errs, c.awaitCommit(end, s, generation))
	}
	errs = append(errs, wait(end, "the last commit has converged", c.converged))
	for _, w := range clients.watchers {
		settled := func() error { return w.settle(c.servers[0]) }
		errs = append(errs, wait(end, w.name+" received the final state", settled))
	}
	return errors.Join(errs...)
}

// awaitCommit waits until a server shows the commit of a generation.
func (c *cluster) awaitCommit(deadline time.Time, s *server, generation int) error {
	what := fmt.Sprintf("server %s shows generation %d", s.name, generation)
	return wait(deadline, what, func() error { return c.shows(s, generation) })
}

// converged returns an error unless the newest commit's revision is Converged.
func (c *cluster) converged() error {
	head, err := c.repo.head()
	if err != nil {
		return err
	}
	const nameLength = 12
	path := "/apis/mainstay.dev/v1alpha1/revisions/" + head[:nameLength]
	var revision struct{ Status struct{ Phase string } }
	if err := c.asker.get(context.Background(), c.servers[0], path, &revision); err != nil {
		return err
	}
	if phase := revision.Status.Phase; phase != "Converged" {
		return errors.New("it is " + phase)
	}
	return nil
}
