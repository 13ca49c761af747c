package simulate

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/state"
)

// A commit's effect is simulated while it rolls out. These limits keep the simulation from slowing the rollout down.
const (
	maxEffectWork = 2000 // changed objects, plus the Pods of changed workloads
	maxEffectTime = 10 * time.Second
)

// Effect returns a function that reports what a commit does to Pods and volumes, as Run does. p is the plan computed
// from desired and snap. For deletes, see Commit.Deletes. If there is too much to simulate, the report says so in
// Pods.Unfinished. Only the returned function calls cluster, so that the activation does not wait for it.
func Effect(
	snap *state.Snapshot, cluster func() Cluster, desired []plan.Desired, p *plan.Plan, deletes []string,
) func(context.Context) (effect.Report, error) {
	deletes = undeclaredClaims(deletes, desired)
	commit := Commit{Deletes: deletes, Transfers: p.TransferTrailers(), Intent: p.Intent()}
	pending, images := pendingDeletions(snap, p), plan.ImageChanges(*p, snap)
	skipped := func(reason string) func(context.Context) (effect.Report, error) {
		return func(context.Context) (effect.Report, error) {
			report := reportWithoutSimulation(snap, deletes, reason)
			report.PendingDeletions, report.Images = pending, images
			return report, nil
		}
	}
	switch n := p.Counts; {
	case n.Created+n.Changed+n.Replaced+n.Deleted+len(commit.Transfers) == 0:
		return skipped("")
	case estimateWork(p) > maxEffectWork:
		return skipped(fmt.Sprintf("it changes more than %d objects and Pods", maxEffectWork))
	case state.Len[*corev1.Pod](snap) > maxForecastPods:
		return skipped(fmt.Sprintf("the cluster has more than %d Pods", maxForecastPods))
	}
	return func(ctx context.Context) (report effect.Report, err error) {
		limited, cancel := context.WithTimeout(ctx, maxEffectTime)
		defer cancel()
		err = runOnFork(limited, snap, cluster(), func(ctx context.Context, f *fork) error {
			if controllersRunning(snap) {
				f.resume()
			}
			return f.reportEffects(ctx, desired, commit, &report)
		})
		if err != nil && limited.Err() != nil && ctx.Err() == nil {
			reason := fmt.Sprintf("the simulation took longer than %s", maxEffectTime)
			return skipped(reason)(ctx)
		}
		report.PendingDeletions, report.Images = pending, images
		return report, err
	}
}

// reportWithoutSimulation returns what is known without a simulation. reason is "" if there is nothing to simulate.
func reportWithoutSimulation(snap *state.Snapshot, deletes []string, reason string) effect.Report {
	report := effect.Report{Volumes: releasedVolumes(snap, snap, deletes)}
	if reason != "" {
		report.Pods.Unfinished = "The commit was not simulated: " + reason
	}
	return report
}
