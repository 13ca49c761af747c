package revision

import (
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// pendingBuilds returns the declared images that are not built, or not yet on their nodes. Running builds come first,
// so that the revision's message shows their steps.
func (c *collector) pendingBuilds() (facts []verdict.Fact) {
	for _, w := range builds.Awaited(c, "") {
		switch b := w.Build; {
		case !c.Covers(w.Declared.Namespace):
		case b == nil, b.Status.Phase == object.BuildFailed && b.Spec.Commit != c.rev.Spec.CommitOf(b.Namespace):
			facts = append(facts, *pendingf("the build of %s is about to start", builds.NameOfDeclared(w.Declared)))
		case b.Status.Phase == object.BuildRunning:
			facts = slices.Insert(facts, 0, c.buildFact(b))
		default:
			facts = append(facts, c.buildFact(b))
		}
	}
	return facts
}

// buildFact has no deadline while the Build or one before it runs: their builder enforces that.
func (c *collector) buildFact(b *object.Build) verdict.Fact {
	f := verdict.Fact{Object: b, Basis: verdict.Observed, IsRequested: true}
	f.Text = func() string { return builds.Describe(b) }
	failing := builds.FailingReceivers(c, b)
	since := b.CreationTimestamp.Time
	if b.Status.FinishedAt != nil && !builds.AwaitsRegistry(b) { // a retry is no progress
		since = b.Status.FinishedAt.Time
	}
	switch {
	case b.Status.Phase == object.BuildFailed:
		f.State = verdict.Broken
		f.Text = func() string { return builds.Describe(b) + outputHint(b) }
	case builds.IsInProgress(b):
	case len(failing) > 0:
		f.Text = func() string { return builds.Describe(b) + podcontrol.PullError(failing[0], b.Spec.Image) }
		fallthrough
	default:
		f.Progress = func(time.Time) time.Time { return since }
	}
	return f
}

func outputHint(b *object.Build) string {
	if !builds.HasOutput(b) {
		return ""
	}
	return "; `" + builds.LogsCommand(b) + "` shows its output"
}
