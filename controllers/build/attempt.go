package build

import (
	"fmt"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/cluster/event"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// listingDelay is how long a builder may take to list a new image in its status.
	listingDelay = 30 * time.Second
	// holderTimeout is how long an image's nodes may be down before it is built again. A reboot takes less time, and
	// the first result counts.
	holderTimeout = 2 * time.Minute
	// interruptionPause gives a node time to recover before it gets the same build again.
	interruptionPause = 10 * time.Second
	// attemptTimeout fails an attempt whose agent keeps restarting. It is much longer than the agent's timeout.
	attemptTimeout = 3 * time.Hour
)

// registryBackoff spares a registry that is unavailable. The builder is free for other builds meanwhile.
var registryBackoff = backoff.Exponential{First: 5 * time.Second, Max: 2 * time.Minute}

// simulatedDigest stands in for the result of a simulated build.
const simulatedDigest = "simulated"

// advance takes a Build as far as the controller can.
func (p *pass) advance(b *object.Build) {
	if p.isSimulated {
		if !builds.IsUsable(b) && b.Spec.RetiredAt == nil {
			builds.Succeed(&b.Status, simulatedDigest, p.now)
		}
		return
	}
	switch b.Status.Phase {
	case object.BuildSucceeded:
		p.checkCopies(b)
	case object.BuildRunning:
		p.checkBuilder(b)
	}
	if b.Status.Phase == object.BuildSucceeded {
		return
	}
	if digest := p.foundDigest(b); digest != "" {
		p.adopt(b, digest)
	} else if b.Status.Phase == object.BuildPending {
		p.start(b)
	}
}

// foundDigest returns the digest of a copy on a Ready node that may build, or "". The copy of the running attempt's
// builder does not count, because its report is on the way.
func (p *pass) foundDigest(b *object.Build) string {
	for node := range state.ListBy(p.tx, tables.NodesByBuiltImage, b.Spec.Image) {
		isBuilder := b.Status.Phase == object.BuildRunning && node.Name == b.Spec.Node
		fits := object.NodeReady(node) && builds.Architecture(node) == b.Spec.Architecture
		if fits && p.isTrusted(node) && !isBuilder {
			return builds.DigestOn(node, b.Spec.Image)
		}
	}
	return ""
}

func (p *pass) adopt(b *object.Build, digest string) {
	b.Spec.Reason, b.Spec.Node = object.BuildAdopted, ""
	b.Status = object.BuildStatus{}
	builds.Succeed(&b.Status, digest, p.now)
}

// checkCopies notices that no node can supply an image any more, and has it built again if it is needed.
func (p *pass) checkCopies(b *object.Build) {
	holders := builds.Holders(p.tx, b)
	isFresh := len(holders) == 0 && p.isReady(b.Spec.Node) && b.Status.FinishedAt != nil &&
		!p.hasPassed(b.Status.FinishedAt.Add(listingDelay))
	if isFresh || slices.ContainsFunc(holders, object.NodeReady) {
		b.Status.UnavailableSince = nil
		return
	}
	if b.Status.UnavailableSince == nil {
		b.Status.UnavailableSince = builds.Timestamp(p.now)
	}
	isNeeded := b.Spec.RetiredAt == nil || p.demand.isMissed(b) && hasInputs(b)
	mayReturn := len(holders) > 0 &&
		(len(p.buildersFor(b)) == 0 || !p.hasPassed(b.Status.UnavailableSince.Add(holderTimeout)))
	if isNeeded && !mayReturn {
		p.takeInputs(b)
		b.Spec.Reason = object.BuildCopiesLost
		b.Status = object.BuildStatus{Phase: object.BuildPending}
	}
}

func (p *pass) checkBuilder(b *object.Build) {
	switch {
	case !p.isReady(b.Spec.Node):
		message := fmt.Sprintf("node %s went down during the build", b.Spec.Node)
		builds.Fail(&b.Status, object.BuildFailure{Message: message, Interrupted: true}, p.now)
	case b.Status.StartedAt != nil && p.hasPassed(b.Status.StartedAt.Add(attemptTimeout)):
		message := fmt.Sprintf("node %s has reported no result: see the log of its agent", b.Spec.Node)
		builds.Fail(&b.Status, object.BuildFailure{Message: message}, p.now)
	}
}

// start begins the next attempt of a pending Build, or records what it waits for.
func (p *pass) start(b *object.Build) {
	builder, why := p.chooseBuilder(b)
	b.Status.Waiting = why
	wasInterrupted := b.Status.Failure != nil && b.Status.FinishedAt != nil
	if builder == "" || wasInterrupted && p.isPaused(b, builder) {
		return
	}
	if wasInterrupted && b.Spec.Reason != object.BuildCopiesLost {
		b.Spec.Reason = object.BuildInterrupted
	}
	p.interruptLowPriority(builder, b)
	b.Spec.Attempt++
	b.Spec.Node = builder
	b.Status = object.BuildStatus{
		Phase:         object.BuildRunning,
		StartedAt:     builds.Timestamp(p.now),
		Interruptions: b.Status.Interruptions,
	}
	p.hasPassed(p.now.Add(attemptTimeout))
}

// isPaused reports whether an interrupted Build must still wait before a builder tries it again.
func (p *pass) isPaused(b *object.Build, builder string) bool {
	if builds.AwaitsRegistry(b) {
		return !p.hasPassed(b.Status.FinishedAt.Add(registryBackoff.Delay(int(b.Spec.Attempt))))
	}
	return builder == b.Spec.Node && !p.hasPassed(b.Status.FinishedAt.Add(interruptionPause))
}

// announceLoss writes an Event when an image is built a second time. before is nil for a new Build.
func (p *pass) announceLoss(before, b *object.Build) {
	hasStarted := b.Status.Phase == object.BuildRunning && (before == nil || before.Spec.Attempt != b.Spec.Attempt)
	if hasStarted && b.Spec.Reason == object.BuildCopiesLost {
		message := fmt.Sprintf("No node has the result of the build of %s any more. It is built again, "+
			"and may differ from what ran before", builds.Name(b))
		event.For(p.tx, b, "build-controller", p.now).Warning("ImageBuiltAgain", message)
	}
}
