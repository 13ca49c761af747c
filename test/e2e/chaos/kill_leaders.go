package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"syscall"
	"time"
)

// maxKillDelay is the longest time between a push and the kill of the leader. An activation takes between a few
// milliseconds and a tenth of a second.
const maxKillDelay = 128 * time.Millisecond

// leaderKills is the result of killing leaders during activations.
type leaderKills struct {
	took  []time.Duration // from each kill until another server showed the commit
	early int             // kills that happened before the commit was active
}

// checkCoverage returns an error if many leaders were killed, but never before the commit was active.
func (k leaderKills) checkCoverage() error {
	const many = 50
	if len(k.took) > many && k.early == 0 {
		return fmt.Errorf("%d leaders were killed, but none during an activation", len(k.took))
	}
	return nil
}

// killLeaders kills one leader after another, until ctx is done or it has killed limit leaders. It kills at least one.
func (c *cluster) killLeaders(ctx context.Context, limit int) (k leaderKills, err error) {
	rng := rand.New(rand.NewPCG(c.repo.rng.Uint64(), 0))
	for len(k.took) < limit && (ctx.Err() == nil || len(k.took) == 0) {
		leader, err := c.awaitLeader()
		if err != nil {
			return k, err
		}
		if err := c.killLeader(leader, rng, &k); err != nil {
			return k, err
		}
	}
	return k, nil
}

// killLeader pushes a commit, kills the leader during its activation, and waits until all servers show the commit.
func (c *cluster) killLeader(leader *server, rng *rand.Rand, k *leaderKills) error {
	kind := []commitKind{small, large}[rng.IntN(2)]
	generation, err := c.push(kind, minParts+rng.IntN(largeParts))
	if err != nil {
		return err
	}
	// Halving the bound at random makes short delays as likely as long ones.
	const halvings = 8
	time.Sleep(randomDuration(rng, maxKillDelay>>rng.IntN(halvings)))
	if err := leader.terminate(syscall.SIGKILL); err != nil {
		return err
	}
	killed := time.Now()
	other := c.others(leader)[0]
	if c.checkGeneration(other, generation) != nil {
		k.early++
	}
	if err := c.awaitCommit(deadline(), generation, other); err != nil {
		return err
	}
	k.took = append(k.took, time.Since(killed))
	c.countFault(Kill)
	if err := leader.start(); err != nil {
		return err
	}
	return c.awaitCommit(deadline(), generation, c.servers...)
}
