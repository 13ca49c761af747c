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

// startFault starts a fault and returns a function that repairs it.
func (c *cluster) startFault(f Fault, victim *server) (repair func() error, err error) {
	rng := rand.New(rand.NewPCG(f.Seed, 0))
	switch f.Kind {
	case Kill:
		return victim.start, victim.terminate(syscall.SIGKILL)
	case Terminate:
		return victim.start, victim.terminate(syscall.SIGTERM)
	case Pause:
		return func() error { return victim.signal(syscall.SIGCONT) }, victim.signal(syscall.SIGSTOP)
	case Isolate:
		return victim.disconnect(c.others(victim), "saddr", "daddr")
	case DropInbound:
		return victim.disconnect(c.others(victim), "saddr")
	case DropOutbound:
		return victim.disconnect(c.others(victim), "daddr")
	case PartialPartition:
		others := c.others(victim)
		return victim.disconnect(others[rng.IntN(len(others)):][:1], "saddr", "daddr")
	case DiskStall:
		return victim.stallDisk(maxStall)
	case DiskFull:
		return victim.fillDisk()
	case Corrupt:
		err := victim.terminate(syscall.SIGKILL)
		return func() error { return victim.corruptAndRestart(rng) }, err
	case DiskError:
		return victim.repairDisk, victim.setFailpoint(Step{Point: "before append a batch", Action: "fail"})
	case PowerLoss:
		return victim.restorePower, victim.cutPower()
	case DropNewConnections:
		const newConnections = "tcp dport 7443 tcp flags & (syn|ack) == syn"
		return victim.block(fmt.Sprintf("add rule ip %s in %s drop", nftTable, newConnections))
	case Transfer:
		// The command fails if no other server can take over. That is fine: the leader does not change.
		_, _ = victim.command(context.Background(), "server", "transfer")
		return func() error { return nil }, nil
	case ClusterPowerLoss:
		return c.cutPowerToAll()
	}
	return nil, fmt.Errorf("unknown fault kind %q", f.Kind)
}

func (c *cluster) others(except *server) []*server {
	return slices.DeleteFunc(slices.Clone(c.servers), func(s *server) bool { return s == except })
}

// nftTable is the name of the firewall table that holds this package's rules.
const nftTable = "chaos"

// disconnect makes the server's host drop packets from the other servers if matches contains "saddr", and packets to
// them if it contains "daddr".
func (s *server) disconnect(others []*server, matches ...string) (repair func() error, err error) {
	var rules []string
	for _, match := range matches {
		chain := map[string]string{"saddr": "in", "daddr": "out"}[match]
		for _, other := range others {
			rules = append(rules, fmt.Sprintf("add rule ip %s %s ip %s %s drop", nftTable, chain, match, other.host.IP))
		}
	}
	return s.block(rules...)
}

// block adds firewall rules on the server's host. The rules can use the chains "in" and "out".
func (s *server) block(rules ...string) (repair func() error, err error) {
	commands := []string{"add table ip " + nftTable}
	for _, name := range []string{"in", "out"} {
		chain := fmt.Sprintf("add chain ip %s %s { type filter hook %sput priority -500; }", nftTable, name, name)
		commands = append(commands, chain)
	}
	commands = append(commands, rules...)
	return func() error { return s.nft("delete table ip " + nftTable) }, s.nft(commands...)
}

func (s *server) nft(commands ...string) error {
	_, err := output(s.host.Command(context.Background(), "nft", strings.Join(commands, "; ")))
	return err
}

// errNotTriggered is returned by a repair function if the server never reached the fault's failpoint.
var errNotTriggered = errors.New("the fault was not triggered")

// clearFailpoint removes the failpoint file. It returns errNotTriggered if the server had not reached the failpoint.
func (s *server) clearFailpoint() error {
	switch err := os.Remove(s.failpointFile); {
	case err == nil:
		return errNotTriggered
	case errors.Is(err, fs.ErrNotExist):
		return nil
	default:
		return err
	}
}

// repairDisk repairs a DiskError. If the server hit the error, repairDisk waits for it to exit and restarts it.
func (s *server) repairDisk() error {
	err := s.clearFailpoint()
	if err == nil {
		err = s.awaitExit("the disk error")
	}
	if restartErr := s.restart(); restartErr != nil {
		return restartErr
	}
	return err
}

// corruptions are the ways to corrupt a file.
var corruptions = []struct {
	name  string
	apply func(rng *rand.Rand, path string, size int64) error
}{
	{"truncate to zero length", func(_ *rand.Rand, path string, _ int64) error { return os.Truncate(path, 0) }},
	{"truncate at a random offset", func(rng *rand.Rand, path string, size int64) error {
		return os.Truncate(path, rng.Int64N(size))
	}},
	{"flip bits", flipBits},
}

// flipBits flips bits at random offsets in a file, enough of them to hit something that the server reads.
func flipBits(rng *rand.Rand, path string, size int64) error {
	const bits = 64
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	b := make([]byte, 1)
	for range bits {
		offset := rng.Int64N(size)
		if _, err := f.ReadAt(b, offset); err != nil {
			return err
		}
		b[0] ^= 1 << rng.IntN(8)
		if _, err := f.WriteAt(b, offset); err != nil {
			return err
		}
	}
	return nil
}

// corruptAndRestart corrupts the log or a snapshot of a stopped server, and starts the server. It returns when the
// server is a voter again. Until then its disk counts as lost, and a majority of disks must survive.
func (s *server) corruptAndRestart(rng *rand.Rand) error {
	files := []string{filepath.Join(s.dataDir, "raft", "raft.db")}
	snapshots, err := filepath.Glob(filepath.Join(s.dataDir, "raft", "snapshots", "*", "state.bin"))
	if err != nil {
		return err
	}
	for _, path := range snapshots {
		if info, err := os.Stat(path); err == nil && info.Size() > 0 { // the kill may have left an empty one
			files = append(files, path)
		}
	}
	path := files[rng.IntN(len(files))]
	info, err := os.Stat(path)
	if err == nil {
		corruption := corruptions[rng.IntN(len(corruptions))]
		s.annotateLog("%s: %s (%d bytes)", corruption.name, path, info.Size())
		err = corruption.apply(rng, path, info.Size())
	}
	if err != nil {
		return fmt.Errorf("corrupt %s: %w", path, err)
	}
	s.allowExit()
	return s.restartUntilVoter()
}

// checkVoter returns an error unless the server lists itself as a voter.
func (s *server) checkVoter() error {
	out, err := s.command(context.Background(), "server", "list", "-o", "json")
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

// cutPowerToAll cuts the power to all servers.
func (c *cluster) cutPowerToAll() (repair func() error, err error) {
	forEachServer := func(do func(*server) error) error {
		var errs []error
		for _, s := range c.servers {
			errs = append(errs, do(s))
		}
		return errors.Join(errs...)
	}
	return func() error { return forEachServer((*server).restorePower) }, forEachServer((*server).cutPower)
}

// runSchedule injects the faults of a schedule, one after another, until ctx is done. It repairs each fault before it
// continues or returns. Concurrent schedules never use the same server at the same time.
func (c *cluster) runSchedule(ctx context.Context, schedule []Fault) error {
	for _, f := range schedule {
		if !sleep(ctx, f.Delay) {
			return nil
		}
		victims := c.reserve(c.leader(ctx, leaderTimeout), f)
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

// inject starts a fault, waits for its duration and repairs it.
func (c *cluster) inject(ctx context.Context, f Fault, victim *server) error {
	began := c.now()
	victim.annotateLog("%s at %s for %s", f.Kind, began, f.Duration)
	repair, err := c.startFault(f, victim)
	if err != nil {
		return fmt.Errorf("%s %s: %w", f.Kind, victim.name, err)
	}
	sleep(ctx, f.Duration)
	err = repair()
	triggered := !errors.Is(err, errNotTriggered)
	if err != nil && triggered {
		return fmt.Errorf("repair %s of %s: %w", f.Kind, victim.name, err)
	}
	if triggered {
		c.countFault(f.Kind)
	}
	c.logFault("%8s to %8s  %s %s, target: %s; triggered: %t",
		began.Round(time.Millisecond), c.now().Round(time.Millisecond), f.Kind, victim.name, f.Target, triggered)
	return nil
}

// sleep waits for d. It returns false if ctx is done first.
func sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
		return true
	case <-ctx.Done():
		return false
	}
}
