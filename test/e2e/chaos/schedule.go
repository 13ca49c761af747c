// Package chaos injects random faults into real servers while commits are pushed and clients read, watch and create
// tokens. Package history then checks what the clients saw. The tests need root, because each server runs on its own
// host. Start at Run.
package chaos

import (
	"fmt"
	"math/rand/v2"
	"time"
)

// Kind is the type of a fault.
type Kind string

const (
	Kill               Kind = "kill"                 // SIGKILL, then a restart
	Terminate          Kind = "terminate"            // SIGTERM, then a restart, as in an upgrade
	Pause              Kind = "pause"                // SIGSTOP, then SIGCONT; the server does not notice the gap
	Isolate            Kind = "isolate"              // cut off from the other servers, but not from clients
	DropInbound        Kind = "drop-inbound"         // packets from the other servers are dropped
	DropOutbound       Kind = "drop-outbound"        // packets to the other servers are dropped
	PartialPartition   Kind = "partial-partition"    // cut off from one other server; the rest reach both
	DropNewConnections Kind = "drop-new-connections" // existing connections keep working
	Transfer           Kind = "transfer"             // leadership transfer
	DiskStall          Kind = "disk-stall"           // all writes hang; the server may exit
	DiskFull           Kind = "disk-full"            // the disk has no free blocks
	Corrupt            Kind = "corrupt"              // SIGKILL, then a restart with a corrupt log or snapshot
	DiskError          Kind = "disk-error"           // the next write fails with EIO; the server exits and restarts
	PowerLoss          Kind = "power-loss"           // SIGKILL, and all unsynced writes are lost
	ClusterPowerLoss   Kind = "cluster-power-loss"   // PowerLoss on all servers at once
)

// Target selects the server that a fault is injected into.
type Target string

const (
	Leader    Target = "leader"
	Follower  Target = "follower"
	AnyServer Target = "any"
)

// Fault is a fault that is injected and later repaired.
type Fault struct {
	Delay    time.Duration // time between the repair of the previous fault and this fault
	Kind     Kind
	Target   Target
	Duration time.Duration // time until the fault is repaired
	Seed     uint64        // seeds the remaining random choices, such as which follower
}

func (f Fault) String() string {
	return fmt.Sprintf("after %s: %s %s for %s (%x)", f.Delay, f.Kind, f.Target, f.Duration, f.Seed)
}

// faultKinds lists the relative probability of each kind of fault, and its maximum duration on top of minDuration.
// Changing the entries or their order changes the faults that a seed injects.
var faultKinds = []struct {
	kind        Kind
	weight      int
	maxDuration time.Duration
}{
	{Kill, 6, 2 * time.Second},
	{Terminate, 3, time.Second},
	{Pause, 5, 6 * time.Second},
	{Isolate, 4, 5 * time.Second},
	{DropInbound, 3, 5 * time.Second},
	{DropOutbound, 3, 5 * time.Second},
	{PartialPartition, 3, 5 * time.Second},
	{DropNewConnections, 3, 5 * time.Second},
	{Transfer, 2, 200 * time.Millisecond},
	{DiskStall, 3, maxStall - minDuration},
	{DiskFull, 2, 4 * time.Second},
	{Corrupt, 4, time.Second},
	{DiskError, 3, time.Second},
	{PowerLoss, 4, time.Second},
	{ClusterPowerLoss, 1, time.Second},
}

const (
	// maxDelay is long enough for an election, so that half of the faults hit a healthy cluster.
	maxDelay    = 2500 * time.Millisecond
	minDuration = 100 * time.Millisecond
	// maxStall is more than twice as long as a leader waits for its disk before it steps down.
	maxStall = 8 * time.Second
)

// Schedule returns faults to inject one after another within the given duration. The same arguments give the same
// schedule. Schedules that run concurrently must use different streams.
func Schedule(seed, stream uint64, within time.Duration) []Fault {
	rng := rand.New(rand.NewPCG(seed, stream))
	var all []Fault
	for {
		f := randomFault(rng)
		within -= f.Delay + f.Duration
		if within < 0 {
			return all
		}
		all = append(all, f)
	}
}

func randomFault(rng *rand.Rand) Fault {
	total := 0
	for _, entry := range faultKinds {
		total += entry.weight
	}
	f := Fault{Delay: randomDuration(rng, maxDelay).Round(time.Millisecond), Seed: rng.Uint64()}
	roll := rng.IntN(total)
	for _, entry := range faultKinds {
		roll -= entry.weight
		if roll < 0 {
			f.Kind = entry.kind
			f.Duration = (minDuration + randomDuration(rng, entry.maxDuration)).Round(time.Millisecond)
			break
		}
	}
	// Prefer leaders: faults on them find the most bugs.
	f.Target = []Target{Leader, Leader, Leader, Follower, AnyServer}[rng.IntN(5)]
	return f
}

// randomDuration returns a random duration below bound.
func randomDuration(rng *rand.Rand, bound time.Duration) time.Duration {
	return time.Duration(rng.Int64N(int64(bound)))
}
