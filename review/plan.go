package review

import (
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/simulate"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// maxTime limits the time to plan one pull request. A cluster of 50 000 Pods needs a third of it.
	maxTime = 30 * time.Second
	// maxNewPods limits how many Pods a pull request may add, because each one takes memory in the simulation.
	maxNewPods = 10_000
)

var (
	errSlow = fmt.Errorf("planning it takes more than %s", maxTime)
	errBug  = errors.New("planning it hit a bug in Mainstay; the leader's log says where")
)

// target is a pull request and the commit of the branch to merge it with.
type target struct {
	base plumbing.Hash
	pull gitsync.Pull
}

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
		limited, cancel := context.WithTimeoutCause(ctx, maxTime, errSlow)
		defer cancel()
		var merged merge.Merged
		merged, err = merge.Commits(limited, objects, t.base, t.pull.Commit)
		if out.Conflicts = merged.Conflicts; err == nil && len(merged.Conflicts) == 0 {
			message := messageOf(objects, t.pull.Commit)
			out.Report, err = r.plan(limited, cluster.Status.Path, merged, message)
			out.obey(message)
		}
		if limited.Err() != nil && ctx.Err() == nil {
			err = errSlow
		}
	}
	if out.Refused = refusal(err); out.Refused != "" {
		err = nil
	}
	return out, err
}

// refusal returns why a pull request cannot be planned, or "" if the pull request did not cause err.
func refusal(err error) string {
	var limit *merge.LimitError
	var large *gitsync.TooLargeError
	switch {
	case errors.As(err, &limit):
		return limit.Exceeds
	case errors.As(err, &large):
		return "it takes too much space to fetch"
	case errors.Is(err, errSlow), errors.Is(err, load.ErrSlow):
		return errSlow.Error()
	case errors.Is(err, errBug):
		return errBug.Error()
	case merge.IsUnrelated(err):
		return "it has no commit in common with the branch"
	}
	return ""
}

// plan processes a commit as the live path does, but on a copy of the live state. Unlike `mainstay plan`, it compares
// Secrets, because anyone who can push here can also read the branch that declares them.
//
// A panic must not crash the leader, because the next leader would review the same pull request.
func (r *reviewer) plan(
	ctx context.Context, dir string, merged merge.Merged, message string,
) (report plan.Report, err error) {
	defer func() {
		if reason := recover(); reason != nil { // reason may contain a secret, so log only its type
			r.Log.Error("planning a pull request hit a bug in Mainstay: please report it",
				"reason", fmt.Sprintf("%T", reason), "stack", string(debug.Stack()))
			report, err = plan.Report{}, errBug
		}
	}()
	tree, err := load.Git(merged.Objects, merged.Commit, dir)
	if errors.Is(err, load.ErrNoPath) {
		problem := object.Problem{Path: dir, Message: "is the directory that the cluster reads, and would be gone"}
		return plan.Report{Problems: []object.Problem{problem}}, nil
	}
	if err != nil {
		return plan.Report{}, err
	}
	set, problems, err := r.loader.Load(ctx, tree)
	desired, snap := gitsync.Desired(set), r.store.View()
	defer conceal(&report, snap, desired)
	if err != nil || len(problems) > 0 {
		return plan.Report{Problems: problems, Notes: set.Notes}, err
	}
	if wantedPods(desired) > int64(state.Len[*corev1.Pod](snap))+maxNewPods {
		return plan.Report{}, &merge.LimitError{Exceeds: fmt.Sprintf("it asks for more than %d new Pods", maxNewPods)}
	}
	commit := simulate.Commit{Hash: merged.Commit.String(), Deletes: plan.DeletedVolumes(message)}
	report, err = simulate.Run(ctx, snap, r.Cluster, desired, commit)
	report.Notes = set.Notes
	return report, err
}

// wantedPods returns how many Pods all workloads ask for.
func wantedPods(desired []plan.Desired) (n int64) {
	for i := range desired {
		if w := desired[i].Kind.Workload; w != nil {
			n += int64(w.Rollout(desired[i].Object).Wanted)
		}
	}
	return n
}
