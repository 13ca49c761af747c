package cli

import (
	"fmt"
	"io"

	"github.com/mainstay-cluster/mainstay/object"
)

// retryAdvice says what to do about a commit that was taken back.
const retryAdvice = "Push a correction, or an empty commit to try it again."

// whyTakenBack returns Status.Why for a cluster that has taken back the branch's head.
func whyTakenBack(s Status) string {
	text := "the branch's head " + short(s.TakenBack.Commit) + " failed and was taken back"
	if s.Revision != nil && s.Revision.Phase == object.RevisionFailed {
		text += ", and " + short(s.Revision.Commit) + ", which ran before, fails now, too"
	}
	return text
}

// whyNotTakenBack says why a failed revision cannot be taken back. It returns "" if no obstacle is known.
func whyNotTakenBack(c *Commit) string {
	if c.Phase != object.RevisionFailed || len(c.Problems) == 0 {
		return ""
	}
	return "; it cannot be taken back: " + c.Problems[0].String()
}

// takenBack prints why the branch's head was taken back.
func (p *statusPrinter) takenBack(s Status) {
	c := s.TakenBack
	if c == nil {
		return
	}
	commit := short(c.Commit) + " " + oneLine(c.Subject)
	p.heading(fmt.Sprintf("Taken back: %s (%s, %s)", commit, authorName(c.Author), ago(c.Time.Time, p.now)))
	p.line("  " + fold(oneLine(c.Message), widthOf(p.w), "  "))
	p.line("  " + fold(retryAdvice, widthOf(p.w), "  "))
}

// describeFallback prints the revision that the cluster falls back to if r fails, or has already fallen back to.
func describeFallback(s *sheet, r *object.Revision) {
	switch back := r.Status.Fallback; {
	case r.Status.TakenBack:
		s.row("Taken back", "%s is in force again", short(back))
	case back != "" && back != r.Name && r.Status.Phase == object.RevisionActive:
		s.row("If it fails", "%s comes into force again", short(back))
	}
}

// noteTakenBack tells the user which revision the plan is compared with, if the branch's head was taken back.
func noteTakenBack(w io.Writer, cluster object.ClusterStatus, revisions []*object.Revision) {
	for _, r := range revisions {
		if r.Spec.Commit == cluster.Head && r.Status.TakenBack {
			fmt.Fprintf(w, "Note: the branch's head %s failed and was taken back. This is compared with %s, "+
				"which is in force again.\n", short(cluster.Head), short(cluster.Revision))
		}
	}
}
