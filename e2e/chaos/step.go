package chaos

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"strings"
	"syscall"
	"time"
)

// Step is a failpoint of the server, and the fault that it injects into itself when it gets there. The failpoints are
// steps of activating a commit, taking a snapshot and transferring leadership.
type Step struct {
	Point string // the failpoint: "before" or "after" an operation on the log
	// Action is what the server does to itself: kill, terminate or pause, or let a write fail as on a broken disk
	// (fail) or on a full one (refuse).
	Action  string
	Target  Target // Leader or Follower
	Trigger Trigger
}

// Trigger is what makes a server reach a failpoint.
type Trigger string

const (
	// Push pushes a commit larger than a log entry. Its parts are staged, a flip activates it, and a snapshot follows.
	Push Trigger = "push"
	// Stop also sends SIGTERM, upon which a leader transfers its leadership.
	Stop Trigger = "stop"
	// HandOver also tells the server to transfer its leadership.
	HandOver Trigger = "hand over"
)

func (s Step) String() string {
	return fmt.Sprintf("%s %s of the %s, by %s", s.Action, s.Point, s.Target, s.Trigger)
}

// ends reports whether the action makes the server exit. A failed snapshot does not, because the log is still complete.
func (s Step) ends() bool {
	switch s.Action {
	case "pause", "refuse":
		return false
	case "fail":
		return !strings.HasSuffix(s.Point, " a snapshot")
	default:
		return true
	}
}

// Steps returns all steps, in an order that the seed decides.
func Steps(seed uint64) []Step {
	var all []Step
	for _, when := range []string{"before ", "after "} {
		activation := []string{"append a part", "apply a part", "append a flip", "apply a flip"}
		snapshot := []string{"write a snapshot", "finish a snapshot", "seal a snapshot", "trim the log"}
		for _, doing := range append(activation, snapshot...) {
			for _, target := range []Target{Leader, Follower} {
				all = append(all, Step{when + doing, "kill", target, Push}, Step{when + doing, "pause", target, Push})
			}
			all = append(all, Step{when + doing, "terminate", Leader, Push})
		}
		for _, doing := range append([]string{"append a part", "append a flip"}, snapshot...) {
			all = append(all, Step{when + doing, "fail", Leader, Push}, Step{when + doing, "fail", Follower, Push})
		}
		for _, trigger := range []Trigger{Stop, HandOver} {
			point := when + "hand over"
			all = append(all, Step{point, "kill", Leader, trigger}, Step{point, "pause", Leader, trigger})
		}
	}
	rng := rand.New(rand.NewPCG(seed, 0))
	rng.Shuffle(len(all), func(i, j int) { all[i], all[j] = all[j], all[i] })
	return all
}

// These environment variables work in programs built with the tag chaos. orderVariable has the path of the order file,
// and shortLogVariable makes a server take snapshots all the time. See failpoints_chaos.go in state/raftlog.
const (
	orderVariable    = "MAINSTAY_CHAOS_ORDER"
	shortLogVariable = "MAINSTAY_CHAOS_SHORT_LOG"
)

// order tells the server to carry out the step's action at its failpoint. The server removes the order when it does so.
func (s *server) order(step Step) error {
	if step.ends() {
		s.allowExit()
	}
	// Renaming the file into place keeps the server from reading half of it.
	unfinished := s.orders + ".new"
	if err := os.WriteFile(unfinished, []byte(step.Point+": "+step.Action), 0o600); err != nil {
		return fmt.Errorf("order %s: %w", s.name, err)
	}
	return os.Rename(unfinished, s.orders)
}

// obeyed reports whether the server has reached the failpoint and carried out its order.
func (s *server) obeyed() (bool, error) {
	_, err := os.Stat(s.orders)
	if errors.Is(err, fs.ErrNotExist) {
		return true, nil
	}
	return false, err
}

// surviveStall makes the leader's disk hang and checks that the other servers activate a commit meanwhile. It returns
// when the old leader shows the commit, too.
func (c *cluster) surviveStall(ctx context.Context) error {
	var leader *server
	err := wait(deadline(), "a server leads", func() error {
		if leader = c.leader(ctx); leader == nil {
			return errors.New("there is no leader")
		}
		return nil
	})
	if err != nil {
		return err
	}
	stallEnds := time.Now().Add(longestStall - time.Second) // a second early, so that the end of the stall cannot help
	repair, err := leader.stall()
	if err != nil {
		return err
	}
	generation, err := c.push(small, fewParts)
	for _, s := range c.others(leader) {
		if err == nil {
			err = c.awaitCommit(stallEnds, s, generation)
		}
	}
	if err != nil {
		err = fmt.Errorf("while the disk of %s hangs: %w", leader.name, err)
	}
	return errors.Join(err, repair(), c.awaitCommit(deadline(), leader, generation))
}

// takeSteps takes the steps in order, and repeats them, until it has taken limit steps or ctx ends. It returns how many
// it has taken.
func (c *cluster) takeSteps(ctx context.Context, steps []Step, limit int) (taken int, err error) {
	for taken < limit && ctx.Err() == nil {
		leader := c.leader(ctx)
		if leader == nil {
			sleep(ctx, pollEvery)
			continue
		}
		step := steps[taken%len(steps)]
		reached, err := c.takeStep(step, leader, c.others(leader)[taken%2])
		if err != nil {
			return taken, fmt.Errorf("%s: %w", step, err)
		}
		if reached {
			taken++
		}
	}
	return taken, nil
}

// takeStep pushes a commit and makes a server carry out the step meanwhile. It returns when all servers run again and
// show the commit. reached is false if the server never reached the failpoint: for example, a leader that has lost its
// leadership does not transfer it.
func (c *cluster) takeStep(step Step, leader, follower *server) (reached bool, err error) {
	began := c.now()
	victim := leader
	if step.Target == Follower {
		victim = follower
	}
	victim.remark("%s at %s", step, began)
	if err := victim.order(step); err != nil {
		return false, err
	}
	generation, err := c.push(large, manyParts)
	if err == nil && strings.HasSuffix(step.Point, " trim the log") {
		// After it received a snapshot, a server's log is too short to be trimmed until there is a second commit.
		generation, err = c.pushNext(victim, generation)
	}
	if err != nil {
		return false, err
	}
	done := c.trigger(step, victim)
	if reached, err = victim.awaitOrder(done); err != nil {
		return false, err
	}
	if err := c.othersShow(victim, generation); err != nil {
		return false, err
	}
	if err := victim.repairStep(step, reached, done); err != nil {
		return false, err
	}
	err = c.awaitCommit(deadline(), victim, generation)
	c.note("%8s to %8s  %s: %s; reached: %t",
		began.Round(time.Millisecond), c.now().Round(time.Millisecond), victim.name, step, reached)
	return reached, err
}

// othersShow waits until all servers but the victim show a commit.
func (c *cluster) othersShow(victim *server, generation int) error {
	for _, s := range c.others(victim) {
		if err := c.awaitCommit(deadline(), s, generation); err != nil {
			return err
		}
	}
	return nil
}

// pushNext pushes another commit once the previous one is active. If both were pushed at once, servers would only apply
// the second.
func (c *cluster) pushNext(victim *server, generation int) (next int, err error) {
	if err := c.othersShow(victim, generation); err != nil {
		return 0, err
	}
	return c.push(large, manyParts)
}

// awaitOrder waits until the server has carried out its order. It withdraws the order and returns false if the trigger
// is done before that.
func (s *server) awaitOrder(triggerDone <-chan struct{}) (obeyed bool, err error) {
	err = wait(deadline(), "the order is carried out", func() error {
		if obeyed, err = s.obeyed(); err != nil || obeyed {
			return err
		}
		select {
		case <-triggerDone:
			return nil
		default:
			return errors.New("the server has not reached the failpoint")
		}
	})
	if obeyed || err != nil {
		return obeyed, err
	}
	if err := os.Remove(s.orders); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return true, nil // carried out at the last moment
}

// trigger starts the step's extra action: SIGTERM or a leadership transfer. The returned channel is closed when the
// action is done; it is nil if a commit is enough.
func (c *cluster) trigger(step Step, victim *server) (done <-chan struct{}) {
	run := map[Trigger]func(){
		Stop: func() { c.check(victim.end(syscall.SIGTERM)) },
		HandOver: func() {
			bounded, cancel := context.WithTimeout(context.Background(), patience)
			defer cancel()
			// The command fails if the server is killed or paused meanwhile.
			_, _ = victim.command(bounded, "server", "transfer", "--data-dir", victim.data)
		},
	}[step.Trigger]
	if run == nil {
		return nil
	}
	finished := make(chan struct{})
	go func() {
		defer close(finished)
		run()
	}()
	return finished
}

// repairStep resumes a paused server, or restarts one that the step has ended.
func (s *server) repairStep(step Step, reached bool, triggerDone <-chan struct{}) error {
	var err error
	switch {
	case reached && step.Action == "pause":
		err = s.send(syscall.SIGCONT)
	case reached && step.ends():
		err = s.awaitEnd(step.Action)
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
