package review

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/gitcache"
	"github.com/mainstay-cluster/mainstay/gitsync/intent"
	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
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

// target is a pull request and what to plan it against.
type target struct {
	planInputs
	pull gitsync.Pull
	// audience says which private inputs the plan may show.
	audience gitsync.Audience
	// mentions are those in titles and descriptions.
	mentions []Mention
	lineURL  func(commit, path string, line int) string
	// queue is set if pull is one of its merge groups.
	queue mergeQueue
}

func (t target) isMergeGroup() bool { return len(t.queue) > 0 }

var (
	errUnavailableInput = errors.New("a remote input is new, private or unreachable: run `mainstay lock`")
	errNewSubmodule     = errors.New("a new followed repository is read only after the merge: run `mainstay plan`")
	errFork             = errors.New("it comes from a fork, and a plan would show files of other repositories")
)

// review plans a pull request. It returns an error only if a retry may succeed.
func (r *reviewer) review(ctx context.Context, cluster *object.Cluster, t target) (*Review, error) {
	out := &Review{
		Cluster: cluster.Name,
		Branch:  cluster.Status.Branch,
		Base:    t.commit.String(),
		Head:    t.pull.Commit.String(),
	}
	objects, err := r.pulls.Objects(ctx, out.Branch, t.commit, t.pull)
	if err == nil && t.isMergeGroup() {
		out.hasChangesAhead, err = hasChangesAhead(ctx, objects, t)
	}
	if err == nil {
		if err := r.turn.Acquire(ctx, 1); err != nil {
			return nil, err
		}
		defer r.turn.Release(1)
		branch := r.planBranch(ctx, cluster, objects, t)
		limited, cancel := context.WithTimeoutCause(ctx, planTimeout, errPlanTimeout)
		defer cancel()
		var merged merge.Result
		merged, err = merge.Commits(limited, objects, t.commit, t.pull.Commit)
		out.Conflicts = merged.Conflicts
		if err == nil && len(merged.Conflicts) == 0 {
			out.setPending(limited, objects, t, branch)
			err = r.reviewMerge(limited, cluster, merged, t, out)
			out.separateFromBranch(&branch.Report)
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

// reviewMerge adds to a review the plan of its merge, and what the commit messages do.
func (r *reviewer) reviewMerge(
	ctx context.Context, cluster *object.Cluster, merged merge.Result, t target, out *Review,
) error {
	reading := r.readIntent(ctx, merged, t.pull.Commit)
	if t.isMergeGroup() {
		reading.Message = r.confirmGroup(reading.Message, merged, t)
	}
	message := reading.Message
	result, err := r.plan(ctx, cluster.Status.Path, merged, reading, t.audience)
	out.Report, out.manifests = result.report, result.manifests
	out.Report.Stopped = plan.StoppedWorkloads(cluster, message)
	out.applyTrailers(message, cluster.Status.ClusterKey)
	out.checkSignature(ctx, r.Git, merged.Objects)
	out.links = &fileLinks{
		lineURL: t.lineURL,
		merged:  readSnapshot(merged.Objects, merged.Commit),
		head:    readSnapshot(merged.Objects, t.pull.Commit),
		base:    readSnapshot(merged.Objects, t.commit),
	}
	if active, ok := state.Get[*object.Revision](r.store.View(), state.Key{Name: t.revision}); ok {
		out.links.active = readSnapshot(merged.Objects, plumbing.NewHash(active.Spec.CommitOf(t.submodule)))
		out.links.prefix = strings.TrimPrefix(active.Spec.Pin(t.submodule).Path+"/", "/")
	}
	out.baseTree, out.mergedTree = out.links.base.treeHash(), out.links.merged.treeHash()
	if t.isMergeGroup() {
		return err // its message is final, so no other text can become a trailer
	}
	return cmp.Or(err, out.findMentions(ctx, merged.Objects, t, intent.TargetOf(cluster, t.submodule, nil).Cluster))
}

// skipReason returns why a pull request cannot be planned, or "" if the pull request did not cause err.
func skipReason(err error) string {
	var limit *merge.LimitError
	switch {
	case errors.As(err, &limit):
		return limit.Exceeds
	case errors.Is(err, gitcache.ErrTooLarge):
		return "it is too large to fetch"
	case errors.Is(err, errPlanTimeout), errors.Is(err, load.ErrSlow):
		return errPlanTimeout.Error()
	case errors.Is(err, errUnavailableInput), errors.Is(err, errNewSubmodule), errors.Is(err, errFork):
		return err.Error()
	case errors.Is(err, errPlanPanic):
		return errPlanPanic.Error()
	case errors.Is(err, merge.ErrUnrelated):
		return "it has no commit in common with the branch"
	}
	return ""
}

// planResult is the plan of a commit, without the values of Secrets.
type planResult struct {
	report    effect.Report
	manifests map[string]string // see newManifests
}

// plan processes a commit as the sync loop does, but on a copy of the live state. Unlike `mainstay plan`, it compares
// plain Secrets, because anyone who can push here can also read the branch that declares them.
//
// A panic must not crash the leader, because the next leader would review the same pull request.
func (r *reviewer) plan(
	ctx context.Context, dir string, merged merge.Result, reading intent.Reading, audience gitsync.Audience,
) (result planResult, err error) {
	defer func() {
		if reason := recover(); reason != nil { // reason may contain a secret, so log only its type
			r.Log.Error("planning a pull request hit a bug in Mainstay: please report it",
				"reason", fmt.Sprintf("%T", reason), "stack", string(debug.Stack()))
			result, err = planResult{}, errPlanPanic
		}
	}()
	snap := r.store.View()
	if audience != gitsync.Pusher && len(tables.StatusOf(snap, "").Followed) > 0 {
		return planResult{}, errFork
	}
	trees := r.openTrees(snap, dir)
	defer trees.Close()
	tree, problems, err := trees.Propose(ctx, merged.Objects, merged.Commit)
	if _, ok := gitsync.Unavailable(problems); ok {
		return planResult{}, errNewSubmodule
	}
	if errors.Is(err, load.ErrNoPath) {
		problem := object.Problem{
			Path:    dir,
			Message: "would be deleted, but the cluster syncs from this directory",
			Code:    object.CodeNoObjects,
		}
		return planResult{report: effect.Report{Problems: []object.Problem{problem}}}, nil
	}
	if err != nil || len(problems) > 0 {
		return planResult{report: effect.Report{Problems: problems}}, err
	}
	message := reading.Message
	inputs := r.Git.ProposalInputs(r.store.View(), audience, r.loader.Network())
	next := gitsync.Next{Tree: remote.WithFetcher(tree, inputs), Accepted: upgrade.Accepted(message)}
	set, desired, problems, err := gitsync.LoadNext(ctx, r.loader, next, snap)
	if _, ok := gitsync.Unavailable(problems); ok {
		return planResult{}, errUnavailableInput
	}
	if err == nil && len(problems) == 0 {
		problems, err = clusterkey.CheckTree(ctx, tree, tables.Cluster(snap), message)
	}
	secrets := plan.PlainSecrets(desired, snap)
	defer redactSecrets(&result.report, secrets)
	if err != nil || len(problems) > 0 {
		return planResult{report: effect.Report{Problems: problems, Notes: set.Notes}}, err
	}
	if desiredPods(desired) > int64(state.Len[*corev1.Pod](snap))+maxNewPods {
		return planResult{}, &merge.LimitError{Exceeds: fmt.Sprintf("it requests more than %d new Pods", maxNewPods)}
	}
	desired = plan.KeepUnrendered(desired, r.Cluster.Rules, snap)
	plan.MaskEncrypted(desired, r.Cluster.Rules, snap)
	commit := simulate.Commit{Hash: merged.Commit.String(), Deletes: plan.DeletedVolumes(message)}
	commit.Transfers = plan.TransferTrailers(message)
	commit.Intent = reading.Intent
	report, err := simulate.Run(ctx, snap, r.Cluster, desired, commit)
	report.AddFiles(func(key state.Key) []string {
		return r.changedBuildFiles(ctx, snap, merged, inputs, load.BuildIn{Tree: next.Tree, Build: set.Build(key)})
	})
	deferred := upgrade.Notes(set.Deferrals, tables.Cluster(snap))
	// Of the simulation's notes, reviewers get those on what is probably a mistake.
	isAdvice := func(note object.Problem) bool { return note.Code != object.CodeSuspiciousValue }
	mistakes := slices.DeleteFunc(report.Notes, isAdvice)
	report.Notes = slices.Concat(mistakes, r.keyScanner.Notes(ctx, tree), reading.Notes, set.Notes, deferred)
	return planResult{report: report, manifests: newManifests(&report, desired, secrets)}, err
}

func (r *reviewer) openTrees(view state.Reader, dir string) *gitsync.Trees {
	git := r.Git
	git.Path = dir
	return git.OpenTrees(view)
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
