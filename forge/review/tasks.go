package review

import (
	"fmt"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// planInputs is what a plan depends on, apart from its pull request.
type planInputs struct {
	submodule string
	branch    string
	commit    plumbing.Hash // the branch's head
	revision  string        // that of the repository's running commit
	isRunning bool          // that is commit
	isNew     bool          // the cluster has not processed commit yet
}

// record returns the value for reviewedHeads of a commit that is planned with these inputs.
func (in planInputs) record(commit plumbing.Hash, number int, mentions []Mention) string {
	head := fmt.Sprintf("%s %d %s %s%s", commit, number, in.commit, in.revision, mentionsDigest(mentions))
	if in.isNew {
		head += " new"
	}
	return head
}

// task is a ref whose comment or commit status is out of date.
type task struct {
	gitsync.Pull
	pull           forge.Pull // zero for a branch without a pull request
	head           string     // the value to record in reviewedHeads when the task is done
	action         action
	reviewedBefore bool // the ref's commit has been reviewed before
	// sharing are the open pull requests into the branch that have the ref's commit. A commit has only one status, so
	// its verdict must hold for all of them.
	sharing  []forge.Pull
	queue    mergeQueue
	previews []object.Preview
}

func (t task) isMergeGroup() bool { return slices.Contains(t.queue, t.Pull) }

// queueRank orders tasks for the merge queue. Its pull requests come first, because their reviews record the
// confirmations that its groups need.
func (t task) queueRank() int {
	switch {
	case t.queue.hasPull(t.Number):
		return 0
	case t.isMergeGroup():
		return 1
	}
	return 2
}

func (t task) isFromFork() bool { return t.Number > 0 && t.pull.Branch == "" }

// action is what a task posts.
type action int

const (
	postPlan     action = iota
	withdrawPlan        // the pull request was planned, but now targets another branch
	recordOnly          // only record the ref's commit, so that it is planned when a pull request is opened
)

// dueTasks returns the tasks for the refs that match the cluster's patterns:
//   - An open pull request into the cluster's branch is planned whenever it, its mentions, its pipeline, its
//     preview or planInputs change.
//   - A merge group is planned whenever it or planInputs change.
//   - A branch without a pull request is planned when it moves.
//   - Pull requests that are closed or target another branch are not planned.
func (reviewed reviewedHeads) dueTasks(
	refs []gitsync.Pull, open []forge.Pull, inputs planInputs, cluster *object.Cluster,
) (tasks []task) {
	pulls := matchPullsToRefs(refs, open, inputs.branch)
	byCommit := pullsByCommit(refs, pulls, inputs.branch)
	queue := mergeQueueOf(refs, inputs.branch)
	for _, ref := range refs {
		pull, matched := pulls[ref.Ref]
		last := reviewed[ref.Ref]
		t := task{
			Pull:    ref,
			pull:    pull,
			head:    ref.Commit.String(),
			sharing: byCommit[ref.Commit],
			queue:   queue,
		}
		t.Number, t.reviewedBefore = pull.Number, strings.HasPrefix(last, t.head)
		switch {
		case pull.Target == inputs.branch:
			t.head = inputs.record(ref.Commit, pull.Number, pullMentions(t.sharing, pull.Number))
			t.previews = previewsOf(cluster, inputs.submodule, pull.Number, ref.Commit)
			t.head += previewDigest(t.previews)
			if pull.Pipeline != 0 {
				t.head += fmt.Sprint(" ", pull.Pipeline)
			}
		case t.isMergeGroup() && ref.Commit == inputs.commit:
			continue // it has been merged
		case t.isMergeGroup():
			t.head = inputs.record(ref.Commit, 0, nil)
		case pull.Number > 0 && plannedNumber(last) == pull.Number:
			t.action = withdrawPlan
		case pull.Number == 0 && plannedNumber(last) > 0 && t.reviewedBefore:
			t.action = recordOnly // its commit's status may change while it is closed
		case ref.Number > 0, t.reviewedBefore:
			continue
		case pull.Number > 0, !matched:
			t.action = recordOnly
		}
		if t.head != last {
			tasks = append(tasks, t)
		}
	}
	return tasks
}

// pullsByCommit groups the pull requests into a branch by their commit. pulls is the result of matchPullsToRefs.
func pullsByCommit(refs []gitsync.Pull, pulls map[string]forge.Pull, branch string) map[plumbing.Hash][]forge.Pull {
	byCommit := map[plumbing.Hash][]forge.Pull{}
	for _, ref := range refs {
		if pull := pulls[ref.Ref]; pull.Target == branch {
			byCommit[ref.Commit] = append(byCommit[ref.Commit], pull)
		}
	}
	return byCommit
}

// plannedNumber returns the pull request that a recorded head was planned for, or 0 if there is none.
func plannedNumber(head string) (number int) {
	var commit string
	_, _ = fmt.Sscan(head, &commit, &number) // a branch alone has no number
	return number
}

// matchPullsToRefs returns the open pull request of each ref, or the zero Pull for a branch without one. If a branch
// has several pull requests, the one that targets baseBranch is chosen. It omits the refs of closed pull requests, and
// branches whose pull request has its own ref.
func matchPullsToRefs(refs []gitsync.Pull, open []forge.Pull, baseBranch string) map[string]forge.Pull {
	byNumber, byBranch := map[int]forge.Pull{}, map[string]forge.Pull{}
	for _, pull := range open {
		byNumber[pull.Number] = pull
		if ref := "refs/heads/" + pull.Branch; byBranch[ref].Target != baseBranch {
			byBranch[ref] = pull
		}
	}
	matched, hasRef := map[string]forge.Pull{}, map[int]bool{}
	for _, ref := range refs {
		if pull, ok := byNumber[ref.Number]; ok {
			matched[ref.Ref], hasRef[pull.Number] = pull, true
		}
	}
	for _, ref := range refs {
		if pull := byBranch[ref.Ref]; ref.Number == 0 && !hasRef[pull.Number] {
			matched[ref.Ref] = pull
		}
	}
	return matched
}
