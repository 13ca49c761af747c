package cli

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/upgrade"
)

// historyOptions are the flags of `history`.
type historyOptions struct {
	cloneOptions
	output *Output
	limit  int
	at     string
}

func historyCommand() *cobra.Command {
	o := &historyOptions{}
	cmd := &cobra.Command{
		Use:     "history [KIND/NAME]",
		GroupID: GroupGit,
		Short:   "List deployed commits, or the commits that changed an object",
		Long: `List the cluster's revisions, newest first: the commits that it has synced, and their results. The
active revision is marked with an asterisk. "mainstay describe revision COMMIT" shows the details of
a revision.

The OBJECTS column counts the objects that were created (+), changed (~) and deleted (-). It shows
the number of problems for a rejected commit, the number of deletions for a held commit, and whether
a failed commit was rolled back. If the servers verify commits, SIGNER shows who signed them.

With KIND/NAME, list the commits that changed that object, back to its creation and across file
moves. They are read from the local repository, starting at the active commit or at the commit given
with --at. Commits that a cluster would reject are skipped.`,
		Example: `  # List the last five revisions
  mainstay history --limit 5

  # List the changes to a Deployment
  mainstay history deployment/web

  # Print the commits that failed
  mainstay history -o json | jq -r '.[] | select(.phase == "Failed") | .commit'`,
		Args: AtMostOneArg("KIND/NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return explainCommitPermissions(o.run(cmd, append(args, "")[0]))
		},
	}
	o.addCloneFlags(cmd)
	o.addNamespace(cmd)
	o.output = AddOutput(cmd)
	cmd.Flags().StringVar(&o.at, "at", "", "with KIND/NAME, the `COMMIT` to start at (default: the active commit)")
	cmd.Flags().IntVar(&o.limit, "limit", 0, "show only the newest `N` commits; 0 means no limit")
	return cmd
}

// Commit is a revision in the output of history and status. Its JSON is stable.
type Commit struct {
	Name         string                     `json:"name"`
	Commit       string                     `json:"commit"`
	Subject      string                     `json:"subject"`
	Author       string                     `json:"author"`
	Signer       *object.Signer             `json:"signer,omitempty"` // set if the servers verified the commit
	Branch       string                     `json:"branch,omitempty"`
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
}

// commitOf converts a revision for output. active is the name of the active revision.
func commitOf(r *object.Revision, active string) Commit {
	s := r.Status
	if s.Fallback == r.Name { // r was restored by a rollback, and has no fallback of its own
		s.Fallback = ""
	}
	return Commit{
		Name:         r.Name,
		Commit:       r.Spec.Commit,
		Subject:      r.Spec.Subject,
		Author:       r.Spec.Author,
		Signer:       r.Spec.Signer,
		Branch:       r.Spec.Branch,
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
		ProblemCount: problemCount(r),
		Notes:        r.Notes(),
		Violations:   r.Violations(),
		Deferred:     upgrade.Describe(r),
		RolledBack:   s.RolledBack,
		Fallback:     s.Fallback,
		Requested:    r.RequestedDeletions(),
	}
}

func (o *historyOptions) run(cmd *cobra.Command, name string) error {
	switch {
	case o.limit < 0:
		return errors.New("--limit cannot be negative; 0 means no limit")
	case name != "":
		return o.runForObject(cmd, name)
	case o.at != "":
		return errors.New("--at requires an object: mainstay history KIND/NAME --at COMMIT")
	}
	c, err := o.open()
	if err != nil {
		return err
	}
	revisions, _, err := list[*object.Revision](cmd.Context(), c, "", nil)
	if err != nil {
		return err
	}
	cluster, err := clusterOf(cmd.Context(), c, nil)
	if err != nil {
		return err
	}
	slices.SortFunc(revisions, newestFirst)
	if o.limit > 0 {
		revisions = revisions[:min(o.limit, len(revisions))]
	}
	commits := []Commit{}
	for _, r := range revisions {
		commits = append(commits, commitOf(r, cluster.Status.Revision))
	}
	if o.output.isStructured() {
		return o.output.encode(cmd.OutOrStdout(), commits)
	}
	if len(commits) == 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "No commits have been synced yet; see `mainstay status`.")
		return nil
	}
	return printHistory(cmd.OutOrStdout(), commits, time.Now())
}

func newestFirst(a, b *object.Revision) int {
	return cmp.Or(cmp.Compare(b.Spec.Sequence, a.Spec.Sequence), b.CreationTimestamp.Compare(a.CreationTimestamp.Time))
}

// On terminals narrower than wideTerminal columns, authors' names are truncated to shortAuthorWidth columns to leave
// room for the subject.
const (
	wideTerminal     = 100
	shortAuthorWidth = 8
)

func printHistory(w io.Writer, commits []Commit, now time.Time) error {
	authorWidth := 0 // 0 means no limit
	if width := widthOf(w); width > 0 && width < wideTerminal {
		authorWidth = shortAuthorWidth
	}
	rows := [][]cell{plainCells("  COMMIT", "PHASE", "AGE", "TOOK", "AUTHOR", "OBJECTS", "SUBJECT")}
	const signerColumn = 5
	showSigners := slices.ContainsFunc(commits, func(c Commit) bool { return c.Signer != nil })
	if showSigners {
		rows[0] = slices.Insert(rows[0], signerColumn, plainCells("SIGNER")...)
	}
	for _, c := range commits {
		marker := "  "
		if c.Active {
			marker = "* "
		}
		row := plainCells(
			marker+shortCommit(c.Commit),
			c.Phase,
			ageText(c.Fetched, now),
			rolloutDuration(c),
			truncate(authorName(c.Author), authorWidth),
			commitCounts(c),
			oneLine(c.Subject),
		)
		row[1].colour = phaseColour(c.Phase)
		if c.Requested != nil {
			row[5].colour = red
		}
		if showSigners {
			row = slices.Insert(row, signerColumn, plainCells(signerText(c.Signer, authorWidth))...)
		}
		rows = append(rows, row)
	}
	return writeList(w, "", rows)
}

// signerText names a commit's signer in at most width columns, and marks a merge. A width of 0 means no limit.
func signerText(s *object.Signer, width int) string {
	if s == nil {
		return "-"
	}
	name := truncate(authorName(s.Name), width)
	if s.Merge {
		return name + " (merged)"
	}
	return name
}

// commitCounts summarises a commit's effect as "+2 ~1 -0". It returns the number of problems for a rejected commit, the
// number of deletions for a held commit, and "rolled back" for a commit that was rolled back.
func commitCounts(c Commit) string {
	switch {
	case c.Phase == object.RevisionRejected:
		return plural(c.ProblemCount, "problem")
	case c.Phase == object.RevisionHeld:
		return fmt.Sprintf("would delete %d", c.Deleted)
	case c.RolledBack:
		return "rolled back"
	}
	text := fmt.Sprintf("+%d ~%d -%d", c.Created, c.Changed, c.Deleted)
	if c.Requested != nil && c.Requested.ClaimCount > 0 {
		text += " DELETES DATA"
	}
	if c.Requested != nil && c.Requested.Workloads > 0 {
		text += " STOPS WORKLOADS"
	}
	return text
}

func ageText(t *metav1.Time, now time.Time) string {
	if t == nil {
		return "-"
	}
	return duration.HumanDuration(now.Sub(t.Time))
}

// rolloutDuration returns how long it took from activation until convergence, or "-" if that is unknown.
func rolloutDuration(c Commit) string {
	if c.Phase != object.RevisionConverged || c.Activated == nil || c.Ended == nil {
		return "-"
	}
	return shortDuration(c.Ended.Sub(c.Activated.Time))
}

// shortDuration formats a duration between two stored timestamps. Timestamps are whole seconds, so a shorter duration
// is shown as "<1s".
func shortDuration(d time.Duration) string {
	if d < time.Second {
		return "<1s"
	}
	return duration.HumanDuration(d)
}

func phaseColour(phase string) Colour {
	switch phase {
	case object.RevisionConverged:
		return green
	case object.RevisionActive:
		return yellow
	case object.RevisionRejected, object.RevisionHeld, object.RevisionFailed:
		return red
	}
	return faint
}

func plural(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}
