package get

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/backup"
	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/history"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/internal/wording"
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
	fmt.Fprintf(s, "%-*s%s\n", labelWidth, label, output.OneLine(fmt.Sprintf(format, args...)))
}

func (s *describeWriter) lines(label string, values []string) {
	for _, value := range values {
		s.row(label, "%s", output.OneLine(value))
		label = ""
	}
}

func (s *describeWriter) timeRow(label string, t *metav1.Time, now time.Time) {
	if t != nil && !t.IsZero() {
		s.row(label, "%s (%s)", t.UTC().Format(time.RFC3339), output.Ago(t.Time, now))
	}
}

func DescribeRevision(r *object.Revision, now time.Time) string {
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
	if r.Spec.Base != "" {
		s.row("Cluster's commit", "%s", r.Spec.Base)
	}
	for _, pin := range r.Spec.Pins {
		s.row("Submodule", "%s at %s", pin.Name(), pin.Commit)
	}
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
		s.row("Took", "%s", history.RolloutDuration(history.CommitOf(r, "")))
	}
	if until := r.Status.ObservedUntil; until != nil {
		s.row("Observed until", "%s", until.UTC().Format(time.RFC3339))
	}
	describeImages(&s, r.Status.Images)
	switch r.Status.Phase {
	case object.RevisionRejected:
	case object.RevisionHeld:
		s.row("Confirm with", "%s", r.Status.Confirm)
		describeCounts(&s, &r.Status)
	default:
		describeCounts(&s, &r.Status)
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
	} else if n := history.ProblemCount(r); n > 0 {
		s.row("Problems", "%d", n)
		for _, group := range output.GroupProblems(r.Status.Problems) {
			fmt.Fprintf(&s, "  %s\n", group.Line())
		}
		if sent := len(r.Status.Problems); sent < n {
			fmt.Fprintf(&s, "  %s\n", output.MissingProblems(sent, n))
		}
	}
	return s.String()
}

func describeSource(s *object.Source) string {
	var b describeWriter
	b.row("Name", "%s", s.Name)
	b.row("Namespace", "%s", output.OrDash(s.Namespace))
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
	b.row("Pod CIDR", "%s", output.OrDash(c.Spec.PodCIDR))
	b.row("Service CIDR", "%s", output.OrDash(c.Spec.ServiceCIDR))
	b.row("Repository", "%s", output.OrDash(c.Status.Repo))
	b.row("Branch", "%s", output.OrDash(c.Status.Branch))
	b.row("Path", "%s", output.OrDash(c.Status.Path))
	b.row("Head", "%s", output.OrDash(c.Status.Head))
	b.row("Revision", "%s", output.OrDash(c.Status.Revision))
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

func describeImages(s *describeWriter, images []object.RevisionImage) {
	var lines []string
	for _, image := range images {
		lines = append(lines, fmt.Sprintf("%s: %s=%s", health.Ref(image.Workload), image.Container, image.Digest))
	}
	s.lines("Images", lines)
}

// describeFallback prints the revision that the cluster rolls back to if r fails, or has already rolled back to.
func describeFallback(s *describeWriter, r *object.Revision) {
	switch fallback := r.Status.Fallback; {
	case r.RepeatsFailure():
	case r.Status.RolledBack:
		s.row("Rolled back", "%s is active again", display.ShortCommit(fallback))
	case fallback != "" && fallback != r.Name && r.Status.Phase == object.RevisionActive:
		s.row("On failure", "roll back to %s", display.ShortCommit(fallback))
	}
}

// describeDeletions lists the deletions that a held Revision records, and counts the rest.
func describeDeletions(s *describeWriter, r *object.Revision) {
	s.row("Deletions", "%d", history.ProblemCount(r))
	for _, p := range r.Status.Problems {
		fmt.Fprintf(s, "  %s\n", p.Text())
	}
	if remaining := history.ProblemCount(r) - len(r.Status.Problems); remaining > 0 && len(r.Status.Problems) == 0 {
		fmt.Fprintf(s, "  %s\n", history.HiddenDeletions(remaining))
	} else if remaining > 0 {
		fmt.Fprintf(s, "  … and %d more: `mainstay plan %s` in the repository shows all\n", remaining, r.Name)
	}
}

// backup describes a Backup, with the line that restores it.
func (d *description) backup(b *object.Backup, scope trailer.Scope) (string, error) {
	d.row("Name", "%s", b.Name)
	d.row("Namespace", "%s", b.Namespace)
	d.row("Repository", "%s", output.OrDash(b.Status.Repository))
	if b.Status.Skipped != "" {
		d.row("Skipped", "%s", b.Status.Skipped)
	}
	if b.Status.Discarded {
		d.row("Discarded", "the data was deleted on purpose, so a new claim of this name starts empty")
	}
	d.backupRuns("Backup", &b.Status.Backup)
	d.backupRuns("Verify", &b.Status.Verify)
	d.backupRuns("Prune", &b.Status.Prune)
	for _, line := range backup.WALLines(b) {
		d.row("PostgreSQL", "%s", line)
	}
	if len(b.Status.Snapshots) == 0 {
		d.row("Snapshots", "<none>")
		return d.String(), nil
	}
	rows := [][]string{{"ID", "TIME", "SIZE", "CONSISTENCY", "DUMP", "VOLUME"}}
	for _, s := range b.Status.Snapshots {
		rows = append(rows, []string{
			output.OneLine(s.ID), s.Time.UTC().Format(time.RFC3339), volumes.FormatBytes(s.Bytes),
			output.OneLine(output.OrDash(string(s.Consistency))), backup.DumpText(s),
			output.OneLine(output.OrDash(s.History)),
		})
	}
	err := d.table("Snapshots", rows)
	if last := b.LastGood(); last != nil && !b.IsOfCluster() {
		fmt.Fprintln(d, "To restore the last backup, put this line into a commit message:")
		when := last.ID
		if last.WALUntil != nil {
			when = "latest"
		}
		line := scope.Line(trailer.RestoreVolume, b.Namespace+"/"+b.Name+"@"+when)
		fmt.Fprintf(d, "  %s\n", output.OneLine(line))
	}
	return d.String(), err
}

func (d *description) backupRuns(label string, runs *object.BackupRuns) {
	switch {
	case runs.Skipped != "":
		d.row(label, "%s", runs.Skipped)
	case runs.LastSuccess == nil:
		d.row(label, "has not succeeded yet")
	case runs.Snapshot == nil:
		d.row(label, "succeeded %s", output.Ago(runs.LastSuccess.Time, d.now))
	default:
		d.row(label, "succeeded %s (snapshot %s)", output.Ago(runs.LastSuccess.Time, d.now), runs.Snapshot.ID)
	}
	if runs.Error != "" && runs.ErrorSince != nil {
		d.row("", "failing for %s: %s", output.AgeText(runs.ErrorSince, d.now), runs.Error)
	} else if runs.Error != "" {
		d.row("", "failing: %s", runs.Error)
	}
	if runs.Next != nil && runs.Next.After(d.now) {
		d.row("", "due %s", output.Ago(runs.Next.Time, d.now))
	} else if runs.Next != nil {
		d.row("", "running or waiting for %s", output.AgeText(runs.Next, d.now))
	}
}

// backupAndTransfer prints the last backup and the transfer of a claim. It omits what does not exist, and what the
// user may not see.
func (d *description) backupAndTransfer(ctx context.Context, namespace, claim string) error {
	named := func(name string) url.Values { return url.Values{"fieldSelector": {"metadata.name=" + name}} }
	backups, _, backupErr := client.List[*object.Backup](ctx, d.client, namespace, named(claim))
	for _, b := range backups {
		d.row("Last Backup", "%s", backup.Text(backup.Summarize(b), d.now))
		if why := cmp.Or(b.Problem(), b.Status.Skipped); why != "" {
			d.row("", "%s", why)
		}
	}
	transfer := object.VolumeTaskName(object.TaskMove, claim)
	tasks, _, taskErr := client.List[*object.VolumeTask](ctx, d.client, namespace, named(transfer))
	for _, task := range tasks {
		d.row("Transfer", "%s", health.DescribeTask(wording.Missing("claim", namespace, claim), task))
	}
	return client.FirstUnexpected(backupErr, taskErr)
}

// describeCounts says what a commit has done, or what a held one would do.
func describeCounts(w *describeWriter, s *object.RevisionStatus) {
	switch isHeld := s.Phase == object.RevisionHeld; {
	case len(s.Parts) > 0 && isHeld:
		w.row("Changes", "%s", wording.Summary(s.Parts, wording.Planned))
	case len(s.Parts) > 0:
		w.row("Changes", "%s", wording.Summary(s.Parts, wording.Done))
	case isHeld:
		w.row("Would", "create %d, change %d, delete %d, leave %d unchanged",
			s.Created, s.Changed, s.Deleted, s.Untouched)
	default:
		w.row("Objects", "%d created, %d changed, %d deleted, %d unchanged",
			s.Created, s.Changed, s.Deleted, s.Untouched)
	}
}
