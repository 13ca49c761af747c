package review

import (
	"context"
	"fmt"
	"slices"

	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/intent"
	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/gitsync/verify"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
)

// branchPlan is the plan of the branch's head alone.
type branchPlan struct {
	effect.Report
	isUnknown bool // it could not be planned
}

// mayNeedConfirmation reports whether a trailer could confirm something that the branch does.
func (p *branchPlan) mayNeedConfirmation() bool {
	return p.isUnknown || len(p.Problems) > 0 || p.Held != nil || p.Counts.Deleted > 0
}

// planBranch plans the branch's head, once for all pull requests.
func (r *reviewer) planBranch(
	ctx context.Context, cluster *object.Cluster, objects storer.EncodedObjectStorer, t target,
) *branchPlan {
	if r.branchInputs != t.planInputs {
		r.branchInputs, r.branchPlans = t.planInputs, map[gitsync.Audience]*branchPlan{}
	}
	if r.branchPlans[t.audience] == nil {
		ctx, cancel := context.WithTimeoutCause(ctx, planTimeout, errPlanTimeout)
		defer cancel()
		head := merge.Result{Commit: t.commit, Objects: objects}
		result, err := r.plan(ctx, cluster.Status.Path, head, intent.Reading{}, t.audience)
		r.branchPlans[t.audience] = &branchPlan{Report: result.report, isUnknown: err != nil}
	}
	return r.branchPlans[t.audience]
}

// setPending sets Pending and Behind, unless the branch's head is active.
func (r *Review) setPending(ctx context.Context, objects storer.EncodedObjectStorer, t target, branch *branchPlan) {
	if t.baseKey().Name == t.revision || t.isRunning {
		return
	}
	if !branch.isUnknown && !branch.Empty() {
		r.Pending = &branch.Report
	}
	if branch.mayNeedConfirmation() {
		descends, _ := verify.Descends(ctx, objects, t.pull.Commit, t.commit) // false on error
		r.Behind = !descends
	}
}

// separateFromBranch tells what the branch already has from what the pull request adds. branch is the plan of the
// branch's head alone. Call it after applyTrailers.
func (r *Review) separateFromBranch(branch *effect.Report) {
	r.Report.Notes = without(r.Report.Notes, branch.Notes, problemKey)
	if r.Pending == nil {
		return
	}
	all := len(r.Report.Problems)
	r.Report.Problems = without(r.Report.Problems, branch.Problems, problemKey)
	r.Blocked = len(r.Report.Problems) < all
	if r.Report.Held != nil && branch.Held != nil {
		r.Blocked = true
		r.Report.Held = nil
		subtractChanges(&r.Report, branch)
	}
}

// problemKey identifies a problem or a note, even if an edit has moved it to another line.
func problemKey(p object.Problem) [4]string { return [4]string{p.Path, p.Object, p.Field, p.Message} }

// subtractChanges removes from a report what the branch would do without the pull request.
func subtractChanges(report, branch *effect.Report) {
	report.Objects = without(report.Objects, branch.Objects, func(c plan.ObjectChange) string {
		return fmt.Sprint(c.Action, c.Kind, c.Namespace, "/", c.Name, c.Fields)
	})
	report.Charts = without(report.Charts, branch.Charts, plan.ChartChange.String)
	report.Images = without(report.Images, branch.Images, func(c plan.ImageChange) string { return c.Image })
	report.Volumes = without(report.Volumes, branch.Volumes, func(v plan.VolumeChange) string {
		return fmt.Sprint(v.Name(), v.Deleted)
	})
	report.Transfers = without(report.Transfers, branch.Transfers, func(t effect.Transfer) string { return t.Name() })
	report.Renames = without(report.Renames, branch.Renames, identity)
	report.UnpulledImages = without(report.UnpulledImages, branch.UnpulledImages, identity)
	subtractPods(&report.Pods, &branch.Pods)
}

func subtractPods(pods, branch *effect.PodReport) {
	pods.ServicesWithoutPods = without(pods.ServicesWithoutPods, branch.ServicesWithoutPods, identity)
	pods.DownHosts = without(pods.DownHosts, branch.DownHosts, identity)
	pods.DegradedHosts = without(pods.DegradedHosts, branch.DegradedHosts, identity)
	pods.Workloads = without(pods.Workloads, branch.Workloads, func(w effect.Workload) string {
		return w.Title() + ": " + podChanges(&w)
	})
	pods.Replaced, pods.Created = 0, 0
	pods.Deleted, pods.Unschedulable = 0, 0
	for _, w := range pods.Workloads {
		pods.Replaced += w.Replaced
		pods.Created += w.Created
		pods.Deleted += w.Deleted
		pods.Unschedulable += unschedulablePods(&w)
	}
}

func identity(text string) string { return text }

// without returns a copy of a list in which each element of known cancels one element with the same key.
func without[T any, K comparable](list, known []T, key func(T) K) []T {
	counts := map[K]int{}
	for _, element := range known {
		counts[key(element)]++
	}
	return slices.DeleteFunc(slices.Clone(list), func(element T) bool {
		k := key(element)
		counts[k]--
		return counts[k] >= 0
	})
}

// branchState says why the branch's head is not active.
func (r *Review) branchState() string {
	switch {
	case len(r.Pending.Problems) > 0:
		return "is rejected"
	case r.Pending.Held != nil:
		return "is held"
	}
	return "has changes that are not active"
}

// writeBranch says what the branch has, apart from this pull request. It never says how to confirm the branch's
// deletions, because they are not this author's.
func (r *Review) writeBranch(b *commentBuilder) {
	if r.Pending == nil {
		return
	}
	var items []string
	switch {
	case r.Blocked:
		items = []string{"- nothing is deployed until that is resolved; the other sections show only this change"}
	case len(r.Report.Problems) == 0:
		items = []string{"- the merge also deploys the branch's changes, so this plan includes them"}
	}
	items = append(items, bullets(r.Pending.Problems, r.problemText)...)
	if held := r.Pending.Held; held != nil {
		items = append(items, "- "+messageSpan(held.Reason()))
	} else if len(r.Pending.Problems) == 0 {
		_, summary := (&Review{Report: *r.Pending}).verdict(codeSpan)
		items = append(items, "- without this change: "+summary)
	}
	b.list(codeSpan(r.Branch)+" "+r.branchState(), items)
}
