package chaos

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// begin starts a fault and returns a function that repairs it.
func (c *cluster) begin(f Fault, victim *server) (repair func() error, err error) {
	rng := rand.New(rand.NewPCG(f.Dice, 0))
	switch f.Kind {
	case Kill:
		return victim.start, victim.end(syscall.SIGKILL)
	case Terminate:
		return victim.start, victim.end(syscall.SIGTERM)
	case Pause:
		return func() error { return victim.send(syscall.SIGCONT) }, victim.send(syscall.SIGSTOP)
	case Isolate:
		return victim.disconnect(c.others(victim), "saddr", "daddr")
	case Deaf:
		return victim.disconnect(c.others(victim), "saddr")
	case Mute:
		return victim.disconnect(c.others(victim), "daddr")
	case Split:
		others := c.others(victim)
		return victim.disconnect(others[rng.IntN(len(others)):][:1], "saddr", "daddr")
	case Stall:
		return victim.stall()
	case Full:
		return victim.fill()
	case Damage:
		err := victim.end(syscall.SIGKILL)
		return func() error { return victim.restartDamaged(rng) }, err
	case Fail:
		return victim.repairDisk, victim.order(Step{Point: "before append a batch", Action: "fail"})
	case Power:
		return victim.returnPower, victim.losePower()
	case Shut:
		const newConnections = "tcp dport 7443 tcp flags & (syn|ack) == syn"
		return victim.block(fmt.Sprintf("add rule ip %s in %s drop", table, newConnections))
	case Transfer:
		// The command fails if no other server can take over. That is fine: the leader just stays.
		_, _ = victim.command(context.Background(), "server", "transfer", "--data-dir", victim.data)
		return func() error { return nil }, nil
	case Crash:
		return c.crash()
	}
	return nil, fmt.Errorf("unknown kind of fault %q", f.Kind)
}

func (c *cluster) others(than *server) []*server {
	return slices.DeleteFunc(slices.Clone(c.servers), func(s *server) bool { return s == than })
}

// table is the name of the firewall table that holds this package's rules.
const table = "chaos"

// disconnect makes the server's host drop packets from others, if matches has "saddr", and to them, if it has "daddr".
func (s *server) disconnect(others []*server, matches ...string) (repair func() error, err error) {
	var rules []string
	for _, match := range matches {
		chain := map[string]string{"saddr": "in", "daddr": "out"}[match]
		for _, other := range others {
			rules = append(rules, fmt.Sprintf("add rule ip %s %s ip %s %s drop", table, chain, match, other.host.IP))
		}
	}
	return s.block(rules...)
}

// block adds firewall rules on the server's host. They can use the chains "in" and "out".
func (s *server) block(rules ...string) (repair func() error, err error) {
	commands := []string{"add table ip " + table}
	for _, name := range []string{"in", "out"} {
		chain := fmt.Sprintf("add chain ip %s %s { type filter hook %sput priority -500; }", table, name, name)
		commands = append(commands, chain)
	}
	commands = append(commands, rules...)
	repair = func() error { return s.run("nft", "delete table ip "+table) }
	return repair, s.run("nft", strings.Join(commands, "; "))
}

// errNoFault is returned by the repair of a fault that never happened, because the server did not reach its failpoint.
var errNoFault = errors.New("the fault did not happen")

// withdraw removes the server's order. It returns errNoFault if the server had not carried it out.
func (s *server) withdraw() error {
	switch err := os.Remove(s.orders); {
	case err == nil:
		return errNoFault
	case errors.Is(err, fs.ErrNotExist):
		return nil
	default:
		return err
	}
}

// repairDisk ends a disk failure. If the server hit the failure, repairDisk waits for it to exit and restarts it.
func (s *server) repairDisk() error {
	err := s.withdraw()
	if err == nil {
		err = s.awaitEnd("its disk failed")
	}
	if restartErr := s.restart(); restartErr != nil {
		return restartErr
	}
	return err
}

// damages are the ways to damage a file.
var damages = []struct {
	name   string
	damage func(rng *rand.Rand, path string, size int64) error
}{
	{"remove the content", func(_ *rand.Rand, path string, _ int64) error { return os.Truncate(path, 0) }},
	{"cut off the end", func(rng *rand.Rand, path string, size int64) error {
		return os.Truncate(path, rng.Int64N(size))
	}},
	{"flip bits", flip},
}

// flip flips bits at random places of a file, enough to hit something that the server reads.
func flip(rng *rand.Rand, path string, size int64) error {
	const bits = 64
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	b := make([]byte, 1)
	for range bits {
		at := rng.Int64N(size)
		if _, err := f.ReadAt(b, at); err != nil {
			return err
		}
		b[0] ^= 1 << rng.IntN(8)
		if _, err := f.WriteAt(b, at); err != nil {
			return err
		}
	}
	return nil
}

// restartDamaged damages the log or a snapshot of a stopped server and starts it. It returns when the server votes
// again: until then its disk counts as lost, and a majority of disks must survive.
func (s *server) restartDamaged(rng *rand.Rand) error {
	files := []string{filepath.Join(s.data, "raft", "raft.db")}
	snapshots, err := filepath.Glob(filepath.Join(s.data, "raft", "snapshots", "*", "state.bin"))
	if err != nil {
		return err
	}
	files = append(files, snapshots...)
	path := files[rng.IntN(len(files))]
	info, err := os.Stat(path)
	if err == nil {
		how := damages[rng.IntN(len(damages))]
		s.remark("%s of %s, which has %d bytes", how.name, path, info.Size())
		err = how.damage(rng, path, info.Size())
	}
	if err != nil {
		return fmt.Errorf("damage %s: %w", path, err)
	}
	s.allowExit()
	return s.restartUntilVoting()
}

// votes returns an error unless the server lists itself as a voter.
func (s *server) votes() error {
	out, err := s.command(context.Background(), "server", "list", "-o", "json", "--data-dir", s.data)
	if err != nil {
		return err
	}
	var list []struct{ Name, Role string }
	if err := json.Unmarshal([]byte(out), &list); err != nil {
		return fmt.Errorf("server list on %s: %w: %s", s.name, err, out)
	}
	for _, member := range list {
		if member.Name == s.name && member.Role == "Voter" {
			return nil
		}
	}
	return fmt.Errorf("server %s is not a voter: %s", s.name, out)
}

// crash cuts the power of all servers.
func (c *cluster) crash() (repair func() error, err error) {
	each := func(do func(*server) error) error {
		var errs []error
		for _, s := range c.servers {
			errs = append(errs, do(s))
		}
		return errors.Join(errs...)
	}
	return func() error { return each((*server).returnPower) }, each((*server).losePower)
}

// lane injects the faults of a schedule, one after another, until ctx ends. It repairs each fault before it returns. No
// other lane touches a server that this one has reserved.
func (c *cluster) lane(ctx context.Context, schedule []Fault) error {
	for _, f := range schedule {
		if !sleep(ctx, f.Rest) {
			return nil
		}
		victims := c.reserve(c.leader(ctx), f)
		if len(victims) == 0 {
			continue
		}
		err := c.inject(ctx, f, victims[0])
		c.release(victims)
		if err != nil {
			return err
		}
	}
	return nil
}

// inject begins a fault, holds it and repairs it.
func (c *cluster) inject(ctx context.Context, f Fault, victim *server) error {
	began := c.now()
	victim.remark("%s at %s for %s", f.Kind, began, f.Hold)
	repair, err := c.begin(f, victim)
	if err != nil {
		return fmt.Errorf("%s %s: %w", f.Kind, victim.name, err)
	}
	sleep(ctx, f.Hold)
	err = repair()
	happened := !errors.Is(err, errNoFault)
	if err != nil && happened {
		return fmt.Errorf("repair %s of %s: %w", f.Kind, victim.name, err)
	}
	if happened {
		c.count(f.Kind)
	}
	c.note("%8s to %8s  %s %s, chosen as %s; happened: %t",
		began.Round(time.Millisecond), c.now().Round(time.Millisecond), f.Kind, victim.name, f.Target, happened)
	return nil
}

// sleep waits for d. It returns false if ctx ended first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
