package chaos

import (
	"context"
	"fmt"
	"math/rand/v2"
	"syscall"
	"time"
)

// longestActivation is the longest time between a push and the kill of the leader. An activation takes between some
// milliseconds and a tenth of a second.
const longestActivation = 128 * time.Millisecond

// leaderKills is the result of killing leaders during activations.
type leaderKills struct {
	took  []time.Duration // from each kill until another server showed the commit
	early int             // kills after which another server did not show the commit yet
}

// sufficient returns an error if many leaders were killed, but none before its commit was active.
func (k leaderKills) sufficient() error {
	const many = 50
	if len(k.took) > many && k.early == 0 {
		return fmt.Errorf("%d leaders were killed, but none during an activation", len(k.took))
	}
	return nil
}

// killLeaders kills one leader after another, until ctx ends or it has killed limit leaders.
func (c *cluster) killLeaders(ctx context.Context, limit int) (k leaderKills, err error) {
	rng := rand.New(rand.NewPCG(c.repo.rng.Uint64(), 0))
	for len(k.took) < limit && ctx.Err() == nil {
		leader := c.leader(ctx)
		if leader == nil {
			sleep(ctx, pollEvery)
			continue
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
	generation, err := c.push(kind, fewParts+rng.IntN(manyParts))
	if err != nil {
		return err
	}
	// Halving the bound at random makes short times as likely as long ones.
	const halvings = 8
	time.Sleep(upTo(rng, longestActivation>>rng.IntN(halvings)))
	if err := leader.end(syscall.SIGKILL); err != nil {
		return err
	}
	killed := time.Now()
	other := c.others(leader)[0]
	if c.shows(other, generation) != nil {
		k.early++
	}
	if err := c.awaitCommit(deadline(), other, generation); err != nil {
		return err
	}
	k.took = append(k.took, time.Since(killed))
	c.count(Kill)
	if err := leader.start(); err != nil {
		return err
	}
	for _, s := range c.servers {
		if err := c.awaitCommit(deadline(), s, generation); err != nil {
			return err
		}
	}
	return nil
}
