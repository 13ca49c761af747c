package cli

import (
	"fmt"
	"io"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// retryAdvice says what to do about a commit that was rolled back.
const retryAdvice = "Push a fix, or push an empty commit to retry."

// rollbackReason returns Status.Why for a cluster that has rolled back the branch's head.
func rollbackReason(s Status) string {
	text := "head commit " + shortCommit(s.RolledBack.Commit) + " failed and was rolled back"
	if s.Revision != nil && s.Revision.Phase == object.RevisionFailed {
		text += ", but the previous commit " + shortCommit(s.Revision.Commit) + " also failed"
	}
	return text
}

// noRollbackReason says why a failed revision cannot be rolled back. It returns "" if no obstacle is known.
func noRollbackReason(c *Commit) string {
	if c.Phase != object.RevisionFailed || len(c.Problems) == 0 {
		return ""
	}
	return "; it cannot be rolled back: " + c.Problems[0].String()
}

// rolledBack prints why the branch's head was rolled back.
func (p *statusPrinter) rolledBack(s Status) {
	c := s.RolledBack
	if c == nil {
		return
	}
	p.commitHeading("Rolled back", c)
	p.line("  " + wrapIndented(oneLine(c.Message), widthOf(p.w), "  "))
	p.line("  `mainstay logs --commit " + shortCommit(c.Commit) + "` shows the logs of its Pods.")
	p.line("  " + wrapIndented(retryAdvice, widthOf(p.w), "  "))
}

// describeFallback prints the revision that the cluster rolls back to if r fails, or has already rolled back to.
func describeFallback(s *describeWriter, r *object.Revision) {
	switch fallback := r.Status.Fallback; {
	case r.Status.RolledBack:
		s.row("Rolled back", "%s is active again", shortCommit(fallback))
	case fallback != "" && fallback != r.Name && r.Status.Phase == object.RevisionActive:
		s.row("On failure", "roll back to %s", shortCommit(fallback))
	}
}

// noteRollback tells the user which revision the plan is compared with, if the branch's head was rolled back.
func noteRollback(w io.Writer, cluster object.ClusterStatus, revisions []*object.Revision) {
	for _, r := range revisions {
		if r.Spec.Commit == cluster.Head && r.Status.RolledBack {
			fmt.Fprintf(w, "Note: head commit %s failed and was rolled back. This plan compares with %s, "+
				"which is active again.\n", shortCommit(cluster.Head), shortCommit(cluster.Revision))
		}
	}
}
