package history

import (
	"fmt"
	"io"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cluster/oneoff"
	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wording"
)

// Commit is a revision in the output of history and status. Its JSON is stable.
type Commit struct {
	Name         string                     `json:"name"`
	Commit       string                     `json:"commit"`
	Subject      string                     `json:"subject"`
	Author       string                     `json:"author"`
	Signer       *object.Signer             `json:"signer,omitempty"` // set if the servers verified the commit
	Branch       string                     `json:"branch,omitempty"`
	Submodule    string                     `json:"submodule,omitempty"` // if it is not the cluster's commit
	Phase        string                     `json:"phase"`
	Message      string                     `json:"message,omitempty"`
	Active       bool                       `json:"inForce"`
	Time         metav1.Time                `json:"time"` // commit time
	Fetched      *metav1.Time               `json:"fetched,omitempty"`
	Activated    *metav1.Time               `json:"activated,omitempty"`
	Ended        *metav1.Time               `json:"ended,omitempty"`
	Created      int32                      `json:"created"`
	Changed      int32                      `json:"changed"`
	Deleted      int32                      `json:"deleted"`
	Untouched    int32                      `json:"untouched"`
	Problems     []object.Problem           `json:"problems,omitempty"`      // may be truncated
	ProblemCount int                        `json:"problemsTotal,omitempty"` // total number of problems
	Confirm      string                     `json:"confirm,omitempty"`       // the line that confirms a held commit
	Notes        []object.Problem           `json:"notes,omitempty"`         // warnings, such as skipped files
	Violations   []object.Problem           `json:"violations,omitempty"`    // of policies that are newer than it
	Deferred     []object.Problem           `json:"deferred,omitempty"`      // what an upgrade would change
	RolledBack   bool                       `json:"takenBack,omitempty"`     // failed; Fallback is active again
	Fallback     string                     `json:"fallback,omitempty"`      // the rollback target
	Requested    *object.RequestedDeletions `json:"ordered,omitempty"`       // deletions requested in the message

	ObservedUntil *metav1.Time           `json:"observedUntil,omitempty"` // it has converged, but can still fail
	Images        []object.RevisionImage `json:"images,omitempty"`        // the digests of the affected workloads
	Parts         []object.PartCount     `json:"parts,omitempty"`         // the counts, in the terms of Compose

	Restores      []object.CompletedRestore `json:"restores,omitempty"`
	MissedBackups []object.MissedBackup     `json:"missedBackups,omitempty"` // it has gone on without them

	isRestored  bool // a rollback has activated it again, so the counts and times are those of the rollback
	hasFollowed bool // the cluster has several repositories
}

// CommitOf converts a revision for output. active is the name of the active revision.
func CommitOf(r *object.Revision, active string) Commit {
	s := r.Status
	isRestored := s.Fallback == r.Name
	if isRestored {
		s.Fallback = "" // it has no fallback of its own
	}
	return Commit{
		Name:         r.Name,
		Commit:       r.Spec.Commit,
		Subject:      r.Spec.Subject,
		Author:       r.Spec.Author,
		Signer:       r.Spec.Signer,
		Branch:       r.Spec.Branch,
		Submodule:    r.Spec.Submodule,
		Phase:        s.Phase,
		Message:      s.Message,
		Active:       r.Name == active,
		Time:         r.Spec.CommitTime,
		Fetched:      s.FetchedAt,
		Activated:    s.ActivatedAt,
		Ended:        s.EndedAt,
		Created:      s.Created,
		Changed:      s.Changed,
		Deleted:      s.Deleted,
		Untouched:    s.Untouched,
		Problems:     s.Problems,
		Confirm:      s.Confirm,
		ProblemCount: ProblemCount(r),
		Notes:        r.Notes(),
		Violations:   r.Violations(),
		Deferred:     upgrade.Describe(r),
		RolledBack:   s.RolledBack,
		Fallback:     s.Fallback,
		Requested:    r.RequestedDeletions(),

		ObservedUntil: s.ObservedUntil,
		Images:        s.Images,
		Parts:         s.Parts,
		Restores:      s.Restores,
		MissedBackups: s.MissedBackups,

		isRestored:  isRestored,
		hasFollowed: len(r.Spec.Pins) > 0,
	}
}

// Title returns the subject, after the name of the commit's submodule if it has one.
func (c *Commit) Title() string {
	if c.Submodule == "" {
		return output.OneLine(c.Subject)
	}
	return output.OneLine("[" + c.Submodule + "] " + c.Subject)
}

// RepeatsFailure is like object.Revision.RepeatsFailure.
func (c *Commit) RepeatsFailure() bool { return c.RolledBack && c.Activated == nil }

func ProblemCount(r *object.Revision) int {
	return max(int(r.Status.ProblemsTotal), len(r.Status.Problems))
}

// CommitCounts summarises a commit's effect as "+2 ~1 -0". It returns the number of problems for a rejected commit, the
// number of deletions, if any, for a held commit, and "rolled back" and "restored" for the two commits of a rollback.
func CommitCounts(c Commit) string {
	if len(c.Parts) > 0 {
		total := wording.Total(c.Parts)
		c.Created, c.Changed = total.Created, total.Changed
		c.Deleted = total.Deleted
	}
	switch {
	case c.Phase == object.RevisionRejected:
		return display.Plural(c.ProblemCount, "problem")
	case c.Phase == object.RevisionHeld && c.Deleted == 0:
		return "not confirmed"
	case c.Phase == object.RevisionHeld:
		return fmt.Sprintf("would delete %d", c.Deleted)
	case c.RepeatsFailure():
		return "not deployed"
	case c.RolledBack:
		return "rolled back"
	}
	text := fmt.Sprintf("+%d ~%d -%d", c.Created, c.Changed, c.Deleted)
	if c.isRestored {
		text = "restored"
	}
	if len(c.Restores) > 0 {
		text = strings.TrimPrefix(text+" restores data", "+0 ~0 -0 ")
	}
	if len(c.MissedBackups) > 0 {
		text += " NO BACKUP"
	}
	if c.Requested != nil && c.Requested.ClaimCount > 0 {
		text += " DELETES DATA"
	}
	if c.Requested != nil && c.Requested.Workloads > 0 {
		text += " STOPS WORKLOADS"
	}
	return text
}

// RolloutDuration returns how long it took from activation until convergence, or "-" if that is unknown.
func RolloutDuration(c Commit) string {
	if c.Phase != object.RevisionConverged || c.Activated == nil || c.Ended == nil {
		return "-"
	}
	if took := c.Ended.Sub(c.Activated.Time); took >= time.Second {
		return duration.HumanDuration(took)
	}
	return "<1s" // stored timestamps are whole seconds
}

// PauseMessages returns a message for each cluster activity that is paused, such as evictions.
func PauseMessages(cluster *object.Cluster) (texts []string) {
	for _, c := range cluster.Status.Conditions {
		if c.Status == metav1.ConditionTrue && (c.Type == object.EvictionsPaused || c.Type == object.Recovering) {
			texts = append(texts, c.Message)
		}
	}
	return texts
}

// ExplainCommitPermissions replaces a 403 with an error that lists the permissions required to see commits.
func ExplainCommitPermissions(err error) error {
	if !client.IsForbidden(err) {
		return err
	}
	const text = "you do not have permission to see the cluster's commits: %s\n" +
		"That needs a ClusterRoleBinding in Git for get, list and watch on revisions and clusters in the API group " +
		"mainstay.dev. `mainstay status` shows whether your own workloads are ready."
	return command.Explain(err, text, client.ForbiddenReason(err))
}

// HiddenDeletions is like HiddenProblems for a held commit.
func HiddenDeletions(total int) string {
	return display.Plural(total, "deletion") +
		" that you lack permission to see: ask someone who can run `mainstay plan`"
}

// shownDeletions limits the deletions listed for a held commit, so that they fit on one screen.
const shownDeletions = 10

// PrintHeld prints the objects that a held commit would delete, and the trailer that confirms the commit.
func PrintHeld(w io.Writer, c Commit) error {
	if c.ProblemCount > 0 && len(c.Problems) == 0 { // the confirmation line is hidden too
		_, err := fmt.Fprintf(w, "  %s\n", HiddenDeletions(c.ProblemCount))
		return err
	}
	var rows [][]output.Cell
	for _, p := range c.Problems[:min(shownDeletions, len(c.Problems))] {
		location := output.Faint.Cell("was at " + output.Location(p.Path, p.Line))
		rows = append(rows, []output.Cell{output.Red.Cell("- " + output.OneLine(p.Object)), location})
	}
	if err := output.WriteGrid(w, "  ", rows); err != nil {
		return err
	}
	if remaining := c.ProblemCount - len(rows); remaining > 0 {
		fmt.Fprintf(w, "  … and %d more: `mainstay describe revision %s`\n", remaining, c.Name)
	}
	return commits.PrintConfirm(w, c.Confirm)
}

// PrintRestores says which data a commit has restored, and how to undo that.
func PrintRestores(w io.Writer, c Commit) {
	where := ""
	switch {
	case c.Submodule != "":
		where = ", run this in the repository of " + output.OneLine(c.Submodule)
	case c.hasFollowed:
		where = ", run this in the cluster's repository"
	}
	for _, r := range c.Restores {
		text := fmt.Sprintf("restored %s from backup %s, taken at %s%s.",
			r.Volume, r.Backup, r.BackupTime, object.WALSuffix(r.WALUntil))
		if r.Backup == "" {
			text = fmt.Sprintf("gave %s its earlier data back.", r.Volume)
		}
		fmt.Fprintln(w, display.ShortCommit(c.Commit), output.OneLine(text))
		for _, warning := range restoreWarnings(r) {
			fmt.Fprintf(w, "  %s %s\n", output.Yellow.Paint(w, "!"), output.OneLine(warning))
		}
		if r.Undo != "" {
			const undo = "  To undo that, while the replaced data is kept%s:\n" +
				"    git commit --allow-empty -m 'Undo the restore' -m %s && git push\n"
			fmt.Fprintf(w, undo, where, output.ShellQuote(output.OneLine(r.Undo)))
		}
	}
}

func restoreWarnings(r object.CompletedRestore) (warnings []string) {
	if r.MissedTime != nil {
		const format = "%s could not be reached, so the transactions before that time are incomplete."
		warnings = append(warnings, fmt.Sprintf(format, r.MissedTime.UTC().Format(time.RFC3339)))
	}
	if r.OtherVolume != "" {
		const format = "At the requested time, the writes may have gone to volume %s. This backup has none of them."
		warnings = append(warnings, fmt.Sprintf(format, r.OtherVolume))
	}
	if warning := oneoff.Warning(r.NewerOneOffs); warning != "" {
		warnings = append(warnings, warning+". Check the data.")
	}
	return warnings
}
