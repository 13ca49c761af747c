package review

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/upgrade"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// planTimeout limits the time to plan one pull request. A cluster of 50 000 Pods needs a third of that time.
	planTimeout = 30 * time.Second
	// maxNewPods limits how many Pods a pull request may add, because each one takes memory in the simulation.
	maxNewPods = 10_000
)

var (
	errPlanTimeout = fmt.Errorf("planning took longer than %s", planTimeout)
	errPlanPanic   = errors.New("planning hit a bug in Mainstay; see the leader's log")
)

// target is a pull request and the commit of the branch to merge it with.
type target struct {
	base plumbing.Hash
	pull gitsync.Pull
	// audience says which private inputs the plan may show.
	audience gitsync.Audience
	// mentions are those in the title and the description.
	mentions []Mention
}

var errUnavailableInput = errors.New("a remote input is new, private or unreachable: run `mainstay lock`")

// review plans a pull request. It returns an error only if a retry may succeed.
func (r *reviewer) review(ctx context.Context, cluster *object.Cluster, t target) (*Review, error) {
	out := &Review{
		Cluster: cluster.Name,
		Branch:  cluster.Status.Branch,
		Base:    t.base.String(),
		Head:    t.pull.Commit.String(),
	}
	objects, err := r.pulls.Objects(ctx, out.Branch, t.base, t.pull)
	if err == nil {
		limited, cancel := context.WithTimeoutCause(ctx, planTimeout, errPlanTimeout)
		defer cancel()
		var merged merge.Result
		merged, err = merge.Commits(limited, objects, t.base, t.pull.Commit)
		out.Conflicts = merged.Conflicts
		if err == nil && len(merged.Conflicts) == 0 {
			message := commitMessage(objects, t.pull.Commit)
			out.Report, err = r.plan(limited, cluster.Status.Path, merged, message, t.audience)
			out.Report.Stopped = plan.StoppedWorkloads(cluster, message)
			out.applyTrailers(message)
			if known := cluster.Status.ClusterKey; clusterkey.Confirms(message, known) {
				out.Trailers = append(out.Trailers, clusterkey.Trailer+": "+known)
			}
			out.checkSignature(limited, r.Git, objects)
			err = cmp.Or(err, out.findMentions(limited, objects, t))
		}
		if limited.Err() != nil && ctx.Err() == nil {
			err = errPlanTimeout
		}
	}
	out.SkipReason = skipReason(err)
	if out.SkipReason != "" {
		err = nil
	}
	return out, err
}

// skipReason returns why a pull request cannot be planned, or "" if the pull request did not cause err.
func skipReason(err error) string {
	var limit *merge.LimitError
	switch {
	case errors.As(err, &limit):
		return limit.Exceeds
	case errors.Is(err, gitsync.ErrTooLarge):
		return "it is too large to fetch"
	case errors.Is(err, errPlanTimeout), errors.Is(err, load.ErrSlow):
		return errPlanTimeout.Error()
	case errors.Is(err, errUnavailableInput):
		return errUnavailableInput.Error()
	case errors.Is(err, errPlanPanic):
		return errPlanPanic.Error()
	case errors.Is(err, merge.ErrUnrelated):
		return "it has no commit in common with the branch"
	}
	return ""
}

// plan processes a commit as the sync loop does, but on a copy of the live state. Unlike `mainstay plan`, it compares
// plain Secrets, because anyone who can push here can also read the branch that declares them.
//
// A panic must not crash the leader, because the next leader would review the same pull request.
func (r *reviewer) plan(
	ctx context.Context, dir string, merged merge.Result, message string, audience gitsync.Audience,
) (report plan.Report, err error) {
	defer func() {
		if reason := recover(); reason != nil { // reason may contain a secret, so log only its type
			r.Log.Error("planning a pull request hit a bug in Mainstay: please report it",
				"reason", fmt.Sprintf("%T", reason), "stack", string(debug.Stack()))
			report, err = plan.Report{}, errPlanPanic
		}
	}()
	tree, err := load.Git(merged.Objects, merged.Commit, dir)
	if errors.Is(err, load.ErrNoPath) {
		problem := object.Problem{
			Path:    dir,
			Message: "would be deleted, but the cluster syncs from this directory",
			Code:    object.CodeNoObjects,
		}
		return plan.Report{Problems: []object.Problem{problem}}, nil
	}
	if err != nil {
		return plan.Report{}, err
	}
	inputs := gitsync.ProposalInputs(r.store.View(), audience, r.loader.Network())
	withInputs := remote.WithFetcher(tree, inputs)
	snap := r.store.View()
	set, desired, problems, err := gitsync.LoadNext(ctx, r.loader.Load, withInputs, snap, upgrade.Accepted(message))
	if _, ok := gitsync.Unavailable(problems); ok {
		return plan.Report{}, errUnavailableInput
	}
	if err == nil && len(problems) == 0 {
		problems, err = clusterkey.CheckTree(ctx, tree, gitsync.ClusterKeyOf(r.store.View()), message)
	}
	defer redactSecrets(&report, plan.PlainSecrets(desired, snap))
	if err != nil || len(problems) > 0 {
		return plan.Report{Problems: problems, Notes: set.Notes}, err
	}
	if desiredPods(desired) > int64(state.Len[*corev1.Pod](snap))+maxNewPods {
		return plan.Report{}, &merge.LimitError{Exceeds: fmt.Sprintf("it requests more than %d new Pods", maxNewPods)}
	}
	desired = plan.KeepUnrendered(desired, r.Cluster.Rules, snap)
	plan.MaskEncrypted(desired, r.Cluster.Rules, snap)
	commit := simulate.Commit{Hash: merged.Commit.String(), Deletes: plan.DeletedVolumes(message)}
	commit.Transfers = plan.TransferTrailers(message)
	report, err = simulate.Run(ctx, snap, r.Cluster, desired, commit)
	report.Notes = append(set.Notes, upgrade.Notes(set.Deferrals)...)
	return report, err
}

// desiredPods returns the total desired number of Pods of all workloads.
func desiredPods(desired []plan.Desired) (n int64) {
	for i := range desired {
		if w := desired[i].Kind.Workload; w != nil {
			n += int64(w.Rollout(desired[i].Object).Desired)
		}
	}
	return n
}
