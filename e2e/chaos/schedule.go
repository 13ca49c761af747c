// Package chaos injects random faults into real servers while commits are pushed and clients read, watch and create
// tokens. Package history then judges what the clients saw. The tests need root, because each server runs on a host of
// its own. Start at Run.
package chaos

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// Kind is a kind of fault of one server.
type Kind string

const (
	Kill      Kind = "kill"      // SIGKILL; started again
	Terminate Kind = "terminate" // SIGTERM, as in every upgrade; started again
	Pause     Kind = "pause"     // SIGSTOP, later SIGCONT: it resumes without noticing how much time has passed
	Isolate   Kind = "isolate"   // no traffic to or from other servers; clients still reach it
	Deaf      Kind = "deaf"      // receives nothing from other servers
	Mute      Kind = "mute"      // other servers receive nothing from it
	Split     Kind = "split"     // no traffic between it and one other server; the rest reach both
	Shut      Kind = "shut"      // accepts no new connections; existing ones keep working
	Transfer  Kind = "transfer"  // told to transfer its leadership
	Stall     Kind = "stall"     // its disk hangs and all writes wait; this may make it exit
	Full      Kind = "full"      // its disk has no free block
	Damage    Kind = "damage"    // killed; a file of its log is truncated or has bits flipped before it starts again
	Fail      Kind = "fail"      // its next write fails with EIO, so that it exits; started again
	Power     Kind = "power"     // its machine loses power: killed, and everything that was not synced is lost
	Crash     Kind = "crash"     // all machines lose power at once: more than a minority, but all disks survive
)

// Target says which server gets a fault.
type Target string

const (
	Leader   Target = "leader"
	Follower Target = "follower"
	Anyone   Target = "anyone"
)

// Fault is a fault that is injected and later repaired.
type Fault struct {
	Rest   time.Duration // from the repair of the previous fault until this one
	Kind   Kind
	Target Target
	Hold   time.Duration // until it is repaired
	Dice   uint64        // seeds the choices that Kind and Target leave open
}

func (f Fault) String() string {
	return fmt.Sprintf("after %s: %s %s for %s (%x)", f.Rest, f.Kind, f.Target, f.Hold, f.Dice)
}

// menu lists how likely each kind of fault is, and how long it lasts at most, not counting minHold.
var menu = []struct {
	kind   Kind
	weight int
	hold   time.Duration
}{
	{Kill, 6, 2 * time.Second},
	{Terminate, 3, time.Second},
	{Pause, 5, 6 * time.Second},
	{Isolate, 4, 5 * time.Second},
	{Deaf, 3, 5 * time.Second},
	{Mute, 3, 5 * time.Second},
	{Split, 3, 5 * time.Second},
	{Shut, 3, 5 * time.Second},
	{Transfer, 2, 200 * time.Millisecond},
	{Stall, 3, longestStall - minHold},
	{Full, 2, 4 * time.Second},
	{Damage, 4, time.Second},
	{Fail, 3, time.Second},
	{Power, 4, time.Second},
	{Crash, 1, time.Second},
}

const (
	// maxRest is long enough for an election, so that half of the faults hit a healthy cluster.
	maxRest = 2500 * time.Millisecond
	minHold = 100 * time.Millisecond
	// longestStall is more than twice as long as a leader waits for its disk before it steps down.
	longestStall = 8 * time.Second
)

// Schedule returns faults to inject one after another within the given duration. The same arguments give the same
// schedule. Schedules with different lanes are meant to run concurrently.
func Schedule(seed, lane uint64, within time.Duration) []Fault {
	rng := rand.New(rand.NewPCG(seed, lane))
	var all []Fault
	for {
		f := next(rng)
		if within -= f.Rest + f.Hold; within < 0 {
			return all
		}
		all = append(all, f)
	}
}

func next(rng *rand.Rand) Fault {
	total := 0
	for _, m := range menu {
		total += m.weight
	}
	f := Fault{Rest: upTo(rng, maxRest).Round(time.Millisecond), Dice: rng.Uint64()}
	roll := rng.IntN(total)
	for _, m := range menu {
		if roll -= m.weight; roll < 0 {
			f.Kind = m.kind
			f.Hold = (minHold + upTo(rng, m.hold)).Round(time.Millisecond)
			break
		}
	}
	// Prefer leaders: faults there find the most bugs.
	f.Target = []Target{Leader, Leader, Leader, Follower, Anyone}[rng.IntN(5)]
	return f
}

// upTo returns a random duration below bound.
func upTo(rng *rand.Rand, bound time.Duration) time.Duration {
	return time.Duration(rng.Int64N(int64(bound)))
}
