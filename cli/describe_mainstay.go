package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// describeWriter collects the text of a description: a label and a value per line.
type describeWriter struct{ strings.Builder }

// labelWidth is the column at which values start, unless a label is longer.
const labelWidth = 19

// row writes one line. Without a label, the line continues the one above.
func (s *describeWriter) row(label, format string, args ...any) {
	if label != "" {
		label += ": "
	}
	fmt.Fprintf(s, "%-*s%s\n", labelWidth, label, oneLine(fmt.Sprintf(format, args...)))
}

func (s *describeWriter) timeRow(label string, t *metav1.Time, now time.Time) {
	if t != nil && !t.IsZero() {
		s.row(label, "%s (%s)", t.UTC().Format(time.RFC3339), ago(t.Time, now))
	}
}

func describeRevision(r *object.Revision, now time.Time) string {
	var s describeWriter
	s.row("Name", "%s", r.Name)
	s.row("Commit", "%s", r.Spec.Commit)
	s.row("Subject", "%s", r.Spec.Subject)
	s.row("Author", "%s", r.Spec.Author)
	if signer := r.Spec.Signer; signer != nil && signer.Merge {
		s.row("Signer", "%s, key %s (signed the merged branch)", signer.Name, signer.Key)
	} else if signer != nil {
		s.row("Signer", "%s, key %s", signer.Name, signer.Key)
	}
	s.row("Branch", "%s", r.Spec.Branch)
	s.timeRow("Committed", &r.Spec.CommitTime, now)
	s.row("Phase", "%s", r.Status.Phase)
	if r.Status.Message != "" {
		s.row("Message", "%s", r.Status.Message)
	}
	if deletions := r.RequestedDeletions(); deletions != nil {
		s.row("Requested", "%s", deletions)
	}
	s.timeRow("Fetched", r.Status.FetchedAt, now)
	s.timeRow("Activated", r.Status.ActivatedAt, now)
	s.timeRow("Ended", r.Status.EndedAt, now)
	if r.Status.ActivatedAt != nil && r.Status.EndedAt != nil {
		s.row("Took", "%s", rolloutDuration(commitOf(r, "")))
	}
	switch r.Status.Phase {
	case object.RevisionRejected:
	case object.RevisionHeld:
		s.row("Confirm with", "%s", r.Status.Confirm)
		s.row("Would", "create %d, change %d, delete %d, leave %d unchanged",
			r.Status.Created, r.Status.Changed, r.Status.Deleted, r.Status.Untouched)
	default:
		s.row("Objects", "%d created, %d changed, %d deleted, %d unchanged",
			r.Status.Created, r.Status.Changed, r.Status.Deleted, r.Status.Untouched)
		describeFallback(&s, r)
	}
	if notes := r.Notes(); len(notes) > 0 {
		s.row("Notes", "%d", len(notes))
		for _, n := range notes {
			fmt.Fprintf(&s, "  %s\n", n.Text())
		}
	}
	if r.Status.Phase == object.RevisionHeld {
		describeDeletions(&s, r)
	} else if n := problemCount(r); n > 0 {
		s.row("Problems", "%d", n)
		for _, group := range groupProblems(r.Status.Problems) {
			fmt.Fprintf(&s, "  %s\n", group.line())
		}
		if sent := len(r.Status.Problems); sent < n {
			fmt.Fprintf(&s, "  %s\n", missingProblems(sent, n))
		}
	}
	return s.String()
}

func problemCount(r *object.Revision) int {
	return max(int(r.Status.ProblemsTotal), len(r.Status.Problems))
}

func describeSource(s *object.Source) string {
	var b describeWriter
	b.row("Name", "%s", s.Name)
	b.row("Namespace", "%s", orDash(s.Namespace))
	b.row("Object", "%s %s (%s)", s.Spec.Kind, s.Spec.Name, s.Spec.APIVersion)
	b.row("Path", "%s", s.Spec.Path)
	b.row("Line", "%d", s.Spec.Line)
	b.row("Commit", "%s", s.Spec.Commit)
	if path, line := s.ChangedAt(); path != s.Spec.Path || line != s.Spec.Line {
		b.row("In that commit", "%s:%d", path, line)
	}
	b.row("Author", "%s", s.Spec.Author)
	return b.String()
}

func describeCluster(c *object.Cluster, now time.Time) string {
	var b describeWriter
	b.row("Name", "%s", c.Name)
	b.row("Pod CIDR", "%s", orDash(c.Spec.PodCIDR))
	b.row("Service CIDR", "%s", orDash(c.Spec.ServiceCIDR))
	b.row("Repository", "%s", orDash(c.Status.Repo))
	b.row("Branch", "%s", orDash(c.Status.Branch))
	b.row("Path", "%s", orDash(c.Status.Path))
	b.row("Head", "%s", orDash(c.Status.Head))
	b.row("Revision", "%s", orDash(c.Status.Revision))
	if c.Status.Error != "" {
		b.row("Error", "%s", c.Status.Error)
		b.timeRow("Error since", c.Status.ErrorAt, now)
	}
	if h := apimeta.FindStatusCondition(c.Status.Conditions, health.ConditionType); h != nil {
		b.row("Healthy", "%s", h.Status)
		if h.Status != metav1.ConditionTrue {
			b.row("Findings", "%s", h.Message)
		}
		b.timeRow("Since", &h.LastTransitionTime, now)
	}
	return b.String()
}

func orDash(text string) string { return cmp.Or(text, "-") }
