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
)

// Options configure a run. The same seed gives the same commits, requests and faults, except that some faults depend on
// which server is the leader. The timing inside the processes still differs from run to run.
type Options struct {
	Binary   string // path of mainstay, built with the tag chaos
	Servers  int
	Seed     uint64
	Duration time.Duration
	// ShortLogs makes servers take frequent snapshots and trim their logs, so that a server that was down needs a
	// snapshot from another one.
	ShortLogs bool
}

// Run injects faults into as many servers at a time as the cluster can tolerate, following one schedule per concurrent
// fault. It fails the test if a client saw anything inconsistent, or if the cluster does not recover after the last
// fault.
func Run(t testing.TB, opts Options) {
	t.Helper()
	c := newCluster(t, opts)
	var tasks []func(context.Context) error
	for stream := range uint64(opts.Servers-1) / 2 {
		schedule := Schedule(opts.Seed, stream, opts.Duration)
		tasks = append(tasks, func(ctx context.Context) error { return c.runSchedule(ctx, schedule) })
	}
	c.runAndRecord(opts, append(tasks, c.pushCommits)...)
	c.check(c.checkHistory())
}

// KillLeaders repeatedly kills the leader during an activation, until it has killed limit leaders or opts.Duration has
// passed. It fails the test as Run does, and also if any response shows neither the last commit nor the one before it.
// It returns how many leaders it killed.
func KillLeaders(t testing.TB, opts Options, limit int) int {
	t.Helper()
	c := newCluster(t, opts)
	var k leaderKills
	c.runAndRecord(opts, func(ctx context.Context) (err error) {
		k, err = c.killLeaders(ctx, limit)
		return err
	})
	if count := len(k.took); count > 0 {
		slices.Sort(k.took)
		t.Logf("%d leaders killed, %d of them before the commit was active", count, k.early)
		t.Logf("from a kill until the commit was active: median %s, longest %s",
			k.took[count/2].Round(time.Millisecond), k.took[count-1].Round(time.Millisecond))
	}
	c.check(errors.Join(k.checkCoverage(), c.checkHistory(), c.history.CheckAdjacent()))
	return len(k.took)
}

// RunSteps injects a fault at each step of activating a commit, taking a snapshot and transferring leadership. The seed
// determines the order. It goes through all steps the given number of rounds, or until opts.Duration has passed, and
// returns how many steps it tested. Before the first step, the leader's disk hangs once. RunSteps fails the test as
// KillLeaders does.
func RunSteps(t testing.TB, opts Options, rounds int) int {
	t.Helper()
	c := newCluster(t, opts)
	steps := Steps(opts.Seed)
	tested := 0
	c.runAndRecord(opts, func(ctx context.Context) (err error) {
		if err := c.checkDiskStallFailover(); err != nil {
			return err
		}
		tested, err = c.runSteps(ctx, steps, rounds*len(steps))
		return err
	})
	t.Logf("%d steps tested; one round has %d", tested, len(steps))
	c.check(errors.Join(c.checkHistory(), c.history.CheckAdjacent()))
	return tested
}

// newLogDir creates a directory for a cluster's logs and history that is kept if the test fails.
func newLogDir(t testing.TB, opts Options) string {
	t.Helper()
	dir, err := os.MkdirTemp("", "mainstay-chaos-")
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("%d servers for %s, seed %d; on failure, logs and history are in %s",
		opts.Servers, opts.Duration, opts.Seed, dir)
	t.Cleanup(func() {
		if !t.Failed() {
			os.RemoveAll(dir)
		}
	})
	return dir
}

// runAndRecord runs the tasks concurrently for opts.Duration, and then waits until the cluster has recovered. Clients
// record what they see throughout.
func (c *cluster) runAndRecord(opts Options, tasks ...func(context.Context) error) {
	c.eventually("all Pods are ready", c.nodes.checkAllReady)
	before := c.nodes.readyPods()
	recording, stop := context.WithCancel(context.Background())
	c.history.From = c.now()
	clients := c.startClients(recording, opts.Seed)

	// An interrupt only stops the tasks early, so that the history of a long run is still checked.
	interrupted, stopNotify := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stopNotify()
	err := runConcurrently(interrupted, opts.Duration, tasks)
	err = errors.Join(err, c.awaitRecovery(clients))
	stop()
	clients.wait(c)
	err = errors.Join(err, c.recordFinalState())
	if after := c.nodes.readyPods(); !slices.Equal(before, after) {
		const replaced = "P4, P5: Pods were replaced although no commit changed them: before %v, after %v"
		err = errors.Join(err, fmt.Errorf(replaced, before, after))
	}
	c.check(err)
	for _, s := range c.servers {
		for _, exit := range s.unexpectedExits {
			c.t.Error(exit)
		}
	}
	c.report(clients)
}

// runConcurrently runs the tasks concurrently until the timeout expires or ctx is done.
func runConcurrently(ctx context.Context, timeout time.Duration, tasks []func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	g, ctx := errgroup.WithContext(ctx)
	for _, run := range tasks {
		g.Go(func() error { return run(ctx) })
	}
	return g.Wait()
}

// awaitRecovery starts all servers and pushes a final commit. It waits until all servers show that commit, the commit
// has converged, and every watcher has received the final state. It continues after errors, so that the history is
// complete.
func (c *cluster) awaitRecovery(clients *clients) error {
	var errs []error
	end := deadline()
	for _, s := range c.servers {
		errs = append(errs, s.start())
	}
	generation, err := c.push(small, minParts)
	errs = append(errs, err, c.awaitCommit(end, generation, c.servers...))
	errs = append(errs, wait(end, "the last commit has converged", c.checkConverged))
	for _, w := range clients.watchers {
		settled := func() error { return w.recordFinalState(c.servers[0]) }
		errs = append(errs, wait(end, w.name+" received the final state", settled))
	}
	return errors.Join(errs...)
}

// awaitCommit waits until each of the servers shows the commit of a generation.
func (c *cluster) awaitCommit(deadline time.Time, generation int, servers ...*server) (err error) {
	for _, s := range servers {
		what := fmt.Sprintf("server %s shows generation %d", s.name, generation)
		err = errors.Join(err, wait(deadline, what, func() error { return c.checkGeneration(s, generation) }))
	}
	return err
}

// checkConverged returns an error unless the newest commit's revision is Converged.
func (c *cluster) checkConverged() error {
	head, err := c.repo.git("rev-parse", "HEAD")
	if err != nil {
		return err
	}
	const nameLength = 12
	path := "/apis/mainstay.dev/v1alpha1/revisions/" + head[:nameLength]
	var revision struct{ Status struct{ Phase string } }
	if err := c.observer.get(context.Background(), c.servers[0], path, &revision); err != nil {
		return err
	}
	if phase := revision.Status.Phase; phase != "Converged" {
		return errors.New("its phase is " + phase)
	}
	return nil
}
