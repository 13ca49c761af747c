package chaos

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Step is a failpoint in the server, together with the fault that the server injects into itself on reaching it. There
// are failpoints in activating a commit, taking a snapshot and transferring leadership.
type Step struct {
	Point string // the failpoint: "before" or "after" an operation on the log
	// Action is the fault: "kill", "terminate" or "pause" for a signal, "fail" for a write that returns EIO, or
	// "refuse" for a write that returns ENOSPC.
	Action  string
	Target  Target // Leader or Follower
	Trigger Trigger
}

// Trigger is what makes a server reach a failpoint.
type Trigger string

const (
	// TriggerPush pushes a commit larger than a log entry. Its parts are staged, a final entry (the flip) activates it,
	// and a snapshot follows.
	TriggerPush Trigger = "push"
	// TriggerStop pushes a commit and sends SIGTERM, which makes a leader transfer its leadership.
	TriggerStop Trigger = "stop"
	// TriggerTransfer pushes a commit and runs `mainstay server transfer`.
	TriggerTransfer Trigger = "transfer"
)

func (s Step) String() string {
	return fmt.Sprintf("%s %s on the %s (trigger: %s)", s.Action, s.Point, s.Target, s.Trigger)
}

// causesExit reports whether the action makes the server exit. A failed snapshot does not, because the log is still
// complete.
func (s Step) causesExit() bool {
	switch s.Action {
	case "pause", "refuse":
		return false
	case "fail":
		return !strings.HasSuffix(s.Point, " a snapshot")
	default:
		return true
	}
}

// Steps returns all steps, in an order determined by the seed.
func Steps(seed uint64) []Step {
	var all []Step
	for _, when := range []string{"before ", "after "} {
		activation := []string{"append a part", "apply a part", "append a flip", "apply a flip"}
		snapshot := []string{"write a snapshot", "finish a snapshot", "seal a snapshot", "trim the log"}
		for _, op := range append(activation, snapshot...) {
			for _, target := range []Target{Leader, Follower} {
				all = append(all,
					Step{when + op, "kill", target, TriggerPush},
					Step{when + op, "pause", target, TriggerPush})
			}
			all = append(all, Step{when + op, "terminate", Leader, TriggerPush})
		}
		for _, op := range append([]string{"append a part", "append a flip"}, snapshot...) {
			all = append(all,
				Step{when + op, "fail", Leader, TriggerPush},
				Step{when + op, "fail", Follower, TriggerPush})
		}
		for _, trigger := range []Trigger{TriggerStop, TriggerTransfer} {
			point := when + "hand over"
			all = append(all, Step{point, "kill", Leader, trigger}, Step{point, "pause", Leader, trigger})
		}
	}
	rng := rand.New(rand.NewPCG(seed, 0))
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// These environment variables only work in binaries built with the chaos tag. failpointEnv holds the path of the
// failpoint file, and shortLogEnv makes a server take frequent snapshots. See state/raftlog/failpoints_chaos.go.
const (
	failpointEnv = "MAINSTAY_CHAOS_ORDER"
	shortLogEnv  = "MAINSTAY_CHAOS_SHORT_LOG"
)

// setFailpoint tells the server to execute the step's action at its failpoint. The server removes the failpoint file
// when it does so.
func (s *server) setFailpoint(step Step) error {
	if step.causesExit() {
		s.allowExit()
	}
	// Renaming the file into place keeps the server from reading half of it.
	tmp := s.failpointFile + ".new"
	if err := os.WriteFile(tmp, []byte(step.Point+": "+step.Action), 0o600); err != nil {
		return fmt.Errorf("set a failpoint on %s: %w", s.name, err)
	}
	return os.Rename(tmp, s.failpointFile)
}

// hitFailpoint reports whether the server has reached the failpoint and executed the action.
func (s *server) hitFailpoint() (bool, error) {
	_, err := os.Stat(s.failpointFile)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return false, err
}

// checkDiskStallFailover makes the leader's disk hang and checks that the other servers activate a commit meanwhile. It
// returns when the old leader shows the commit, too.
func (c *cluster) checkDiskStallFailover() error {
	leader, err := c.awaitLeader()
	if err != nil {
		return err
	}
	end := deadline()
	repair, err := leader.stallDisk(2 * waitTimeout) // beyond the deadline, so that the end of the stall cannot help
	if err != nil {
		return err
	}
	generation, err := c.push(small, minParts)
	if err == nil {
		err = c.awaitCommit(end, generation, c.others(leader)...)
	}
	if err != nil {
		err = fmt.Errorf("while the disk of %s hangs: %w", leader.name, err)
	}
	return errors.Join(err, repair(), c.awaitCommit(deadline(), generation, leader))
}

// runSteps runs the steps in order, cyclically, until limit steps have been tested or ctx is done. It tests at least
// one, and returns how many it tested.
func (c *cluster) runSteps(ctx context.Context, steps []Step, limit int) (tested int, err error) {
	for end := deadline(); tested < limit && (ctx.Err() == nil || tested == 0 && time.Now().Before(end)); {
		leader, err := c.awaitLeader()
		if err != nil {
			return tested, err
		}
		step := steps[tested%len(steps)]
		reached, err := c.runStep(step, leader, c.others(leader)[tested%2])
		if err != nil {
			return tested, fmt.Errorf("%s: %w", step, err)
		}
		if reached {
			tested++
		}
	}
	return tested, nil
}

// runStep pushes a commit, and makes a server execute the step during the activation. It returns when all servers are
// running again and show the commit. reached is false if the server never reached the failpoint: for example, a server
// that has already lost its leadership does not transfer it.
func (c *cluster) runStep(step Step, leader, follower *server) (reached bool, err error) {
	began := c.now()
	victim := leader
	if step.Target == Follower {
		victim = follower
	}
	victim.annotateLog("%s at %s", step, began)
	if err := victim.setFailpoint(step); err != nil {
		return false, err
	}
	generation, err := c.push(large, largeParts)
	if err == nil && step.Trigger == TriggerPush {
		generation, err = c.pushUntilFailpoint(victim, generation)
	}
	if err != nil {
		return false, err
	}
	done := c.trigger(step, victim)
	if reached, err = victim.awaitFailpoint(done); err != nil {
		return false, err
	}
	if err := c.awaitCommit(deadline(), generation, c.others(victim)...); err != nil {
		return false, err
	}
	if err := victim.repairStep(step, reached, done); err != nil {
		return false, err
	}
	err = c.awaitCommit(deadline(), generation, victim)
	c.logFault("%8s to %8s  %s: %s; reached: %t",
		began.Round(time.Millisecond), c.now().Round(time.Millisecond), victim.name, step, reached)
	return reached, err
}

// repushDelay is how long a server gets to reach its failpoint before another commit is pushed.
const repushDelay = 2 * time.Second

// pushUntilFailpoint pushes more commits until the victim has reached its failpoint, and returns the last generation.
// One commit may not be enough: a server that falls behind gets a snapshot instead of log entries, and its log is then
// too short to trim. Each push waits until all servers show the previous commit, as CheckAdjacent requires.
func (c *cluster) pushUntilFailpoint(victim *server, generation int) (last int, err error) {
	pushed := time.Now()
	err = wait(deadline(), "the failpoint is reached", func() error {
		if reached, err := victim.hitFailpoint(); err != nil || reached {
			return err
		}
		isBehind := func(s *server) bool { return c.checkGeneration(s, generation) != nil }
		if time.Since(pushed) > repushDelay && !slices.ContainsFunc(c.servers, isBehind) {
			next, err := c.push(large, largeParts)
			c.check(err)
			generation, pushed = next, time.Now()
		}
		return errors.New("the server has not reached the failpoint")
	})
	return generation, err
}

// awaitFailpoint waits until the server has reached the failpoint. If the trigger finishes first, awaitFailpoint clears
// the failpoint and returns false.
func (s *server) awaitFailpoint(triggerDone <-chan struct{}) (reached bool, err error) {
	err = wait(deadline(), "the failpoint is reached", func() error {
		if reached, err = s.hitFailpoint(); err != nil || reached {
			return err
		}
		select {
		case <-triggerDone:
			return nil
		default:
			return errors.New("the server has not reached the failpoint")
		}
	})
	if reached || err != nil {
		return reached, err
	}
	if err := os.Remove(s.failpointFile); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return true, nil // reached at the last moment
}

// trigger starts the step's extra action: SIGTERM or a leadership transfer. The returned channel is closed when the
// action is done; it is nil if a commit is enough.
func (c *cluster) trigger(step Step, victim *server) (done <-chan struct{}) {
	if step.Trigger == TriggerPush {
		return nil
	}
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		if step.Trigger == TriggerStop {
			c.check(victim.terminate(syscall.SIGTERM))
			return
		}
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		_, _ = victim.command(ctx, "server", "transfer") // fails if the server is killed or paused meanwhile
	}()
	return finished
}

// repairStep resumes a paused server, or restarts one that the step made exit.
func (s *server) repairStep(step Step, reached bool, triggerDone <-chan struct{}) error {
	var err error
	switch {
	case reached && step.Action == "pause":
		err = s.signal(syscall.SIGCONT)
	case reached && step.causesExit():
		err = s.awaitExit(step.Action)
	case reached:
		return nil // the server must keep running, so do not start it: an exit counts as a failure
	}
	if err != nil {
		return err
	}
	if triggerDone != nil {
		<-triggerDone
	}
	return s.restart()
}
