package review

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// The time between two lookups of a comment is a tenth of its age, within these limits.
const (
	minCommentInterval = time.Minute
	maxCommentInterval = time.Hour
)

// commentTimes says when a comment was last written, and when it was last written or looked for.
type commentTimes struct{ written, seen time.Time }

func (c commentTimes) isDue() bool {
	return time.Since(c.seen) > min(max(time.Since(c.written)/10, minCommentInterval), maxCommentInterval)
}

// postReview posts the comment and the commit status for one task. It sets the status even if the comment fails.
func (r *reviewer) postReview(ctx context.Context, cluster *object.Cluster, inputs planInputs, t task) error {
	if t.action == recordOnly {
		return nil
	}
	host, err := r.Forge(r.Git.Submodule())
	if err != nil {
		return err
	}
	text := fmt.Sprintf("### Not planned\n\nCluster %s follows %s, and this pull request targets another branch.\n",
		codeSpan(cluster.Name), codeSpan(inputs.branch))
	status := forge.Status{State: forge.Stopped, Title: "not planned: it does not target " + inputs.branch}
	if t.action == postPlan {
		review, err := r.reviewTask(ctx, cluster, host, inputs, t)
		if err != nil {
			return err
		}
		review.preview = r.describePreview(t)
		text = review.Comment(CommentLimits{MaxBytes: host.MaxCommentLen(), SupportsDetails: host.SupportsDetails()})
		status = statusOf(review)
	}
	status.Context, status.Pull = forge.StatusContext(cluster.Name, inputs.submodule)+"/plan", t.pull
	var commentErr error
	if t.Number > 0 {
		status.Link, commentErr = host.Comment(ctx, t.Number, text)
		r.comments[t.Number] = commentTimes{written: time.Now(), seen: time.Now()}
	}
	if t.pull.Target != inputs.branch && len(t.sharing) > 0 {
		return commentErr // the status belongs to the pull requests into the branch
	}
	sent := forge.CommitStatus{Submodule: inputs.submodule, Commit: t.Commit.String(), Status: status}
	return cmp.Or(r.statuses.Send(ctx, sent), commentErr)
}

// reviewTask plans a task's ref, and records what that confirms.
func (r *reviewer) reviewTask(
	ctx context.Context, cluster *object.Cluster, host forge.Forge, inputs planInputs, t task,
) (*Review, error) {
	planned := target{
		planInputs: inputs,
		pull:       t.Pull,
		mentions:   pullMentions(t.sharing, t.Number),
		lineURL:    host.LineURL,
	}
	if t.isMergeGroup() {
		planned.queue = t.queue
	}
	if !t.isFromFork() {
		planned.audience = gitsync.Pusher
	}
	review, err := r.review(ctx, cluster, planned)
	if err != nil {
		return nil, err
	}
	return review, r.recordConfirmation(ctx, inputs, t, review)
}

func statusOf(review *Review) forge.Status {
	safe, reason := review.Verdict()
	if safe {
		return forge.Status{State: forge.Success, Title: reason}
	}
	if review.hasChangesAhead { // a failure would remove a pull request from the queue that may not be the cause
		return forge.Status{State: forge.Pending, Title: "Waits for the pull requests ahead. With them: " + reason}
	}
	return forge.Status{State: forge.Failure, Title: reason}
}

// findDeletedComment makes a review due if its comment is gone. It looks only for the comment that was seen longest
// ago, so that a poll costs one more call at most.
func (r *reviewer) findDeletedComment(
	ctx context.Context, host forge.Forge, refs []gitsync.Pull, open []forge.Pull, branch string,
) {
	pulls, comments := matchPullsToRefs(refs, open, branch), map[int]commentTimes{}
	dueRef, oldest := "", time.Now()
	for ref, pull := range pulls {
		if pull.Target != branch || plannedNumber(r.reviewed[ref]) != pull.Number {
			continue
		}
		times := cmp.Or(r.comments[pull.Number], commentTimes{written: time.Now()}) // as after an election
		comments[pull.Number] = times
		if times.isDue() && times.seen.Before(oldest) {
			dueRef, oldest = ref, times.seen
		}
	}
	r.comments = comments
	if dueRef == "" {
		return
	}
	number := pulls[dueRef].Number
	comments[number] = commentTimes{written: comments[number].written, seen: time.Now()}
	text, err := host.ReadComment(ctx, number)
	if err != nil {
		r.Log.Debug("cannot look for the comment of a pull request", "pull", number, "err", err)
	} else if text == "" {
		r.reviewed.outdate(dueRef)
	}
}
