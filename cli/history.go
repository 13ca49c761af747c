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

	"github.com/mainstay-cluster/mainstay/object"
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
		GroupID: GroupCommit,
		Short:   "List the commits the cluster has taken in, or those that changed an object",
		Long: `Lists revisions: the commits that the cluster has taken in, the newest first, and what became of each.

The one in force has a star. +, ~ and - count the objects it created, changed and deleted; a rejected commit shows its
number of problems instead, and a held one what it would delete. One that failed may have been taken back.
` + "`mainstay describe revision COMMIT`" + ` lists them.

With KIND/NAME, it lists the commits that changed this object, and what they changed, back to the one that created it,
wherever its file was moved. It finds them in the repository here, from the commit in force or that of --at. Commits
that a cluster would reject have changed nothing, and are left out.`,
		Example: `  mainstay history
  mainstay history --limit 5
  mainstay history deployment/web
  mainstay history -o json | jq -r '.[] | select(.phase == "Failed") | .commit'`,
		Args: AtMostOneArg("KIND/NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return needsCommits(o.run(cmd, append(args, "")[0]))
		},
	}
	o.addFlags(cmd)
	o.addNamespace(cmd)
	o.addPath(cmd)
	o.output = AddOutput(cmd)
	cmd.Flags().StringVar(&o.at, "at", "", "the `COMMIT` to begin with, instead of the one in force; with KIND/NAME")
	cmd.Flags().IntVar(&o.limit, "limit", 0, "only the newest `N`; 0 is all that are kept")
	return cmd
}

// Commit is a revision in the output of history and status. Its JSON is stable.
type Commit struct {
	Name      string           `json:"name"`
	Commit    string           `json:"commit"`
	Subject   string           `json:"subject"`
	Author    string           `json:"author"`
	Branch    string           `json:"branch,omitempty"`
	Phase     string           `json:"phase"`
	Message   string           `json:"message,omitempty"`
	InForce   bool             `json:"inForce"`
	Time      metav1.Time      `json:"time"` // when it was committed
	Fetched   *metav1.Time     `json:"fetched,omitempty"`
	Activated *metav1.Time     `json:"activated,omitempty"`
	Ended     *metav1.Time     `json:"ended,omitempty"`
	Created   int32            `json:"created"`
	Changed   int32            `json:"changed"`
	Deleted   int32            `json:"deleted"`
	Untouched int32            `json:"untouched"`
	Problems  []object.Problem `json:"problems,omitempty"`      // only the first ones are kept
	Total     int              `json:"problemsTotal,omitempty"` // how many problems there were
	Confirm   string           `json:"confirm,omitempty"`       // commit message line that confirms a held commit
	Notes     []object.Problem `json:"notes,omitempty"`         // such as skipped files; they do not reject the commit
	TakenBack bool             `json:"takenBack,omitempty"`     // it failed, and Fallback is in force again
	Fallback  string           `json:"fallback,omitempty"`      // the revision that comes into force again if it fails
}

// commitOf converts a revision for output. inForce is the name of the revision in force.
func commitOf(r *object.Revision, inForce string) Commit {
	s := r.Status
	if s.Fallback == r.Name { // it was restored as a fallback and has none of its own
		s.Fallback = ""
	}
	return Commit{
		Name:      r.Name,
		Commit:    r.Spec.Commit,
		Subject:   r.Spec.Subject,
		Author:    r.Spec.Author,
		Branch:    r.Spec.Branch,
		Phase:     s.Phase,
		Message:   s.Message,
		InForce:   r.Name == inForce,
		Time:      r.Spec.CommitTime,
		Fetched:   s.FetchedAt,
		Activated: s.ActivatedAt,
		Ended:     s.EndedAt,
		Created:   s.Created,
		Changed:   s.Changed,
		Deleted:   s.Deleted,
		Untouched: s.Untouched,
		Problems:  s.Problems,
		Confirm:   s.Confirm,
		Total:     problemCount(r),
		Notes:     r.Notes(),
		TakenBack: s.TakenBack,
		Fallback:  s.Fallback,
	}
}

func (o *historyOptions) run(cmd *cobra.Command, name string) error {
	switch {
	case o.limit < 0:
		return errors.New("--limit cannot be negative; 0 is all that are kept")
	case name != "":
		return o.runFor(cmd, name)
	case o.at != "":
		return errors.New("--at goes with an object: mainstay history KIND/NAME --at COMMIT")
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
	if o.output.isData() {
		return o.output.write(cmd.OutOrStdout(), commits)
	}
	if len(commits) == 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "The cluster has taken in no commit yet; `mainstay status` says why.")
		return nil
	}
	return printHistory(cmd.OutOrStdout(), commits, time.Now())
}

func newestFirst(a, b *object.Revision) int {
	return cmp.Or(cmp.Compare(b.Spec.Sequence, a.Spec.Sequence), b.CreationTimestamp.Compare(a.CreationTimestamp.Time))
}

// On terminals narrower than wideTerminal columns, authors' names are cut to shortName columns to leave room for the
// subject.
const (
	wideTerminal = 100
	shortName    = 8
)

func printHistory(w io.Writer, commits []Commit, now time.Time) error {
	names := 0 // columns for an author's name; 0 means no limit
	if width := widthOf(w); width > 0 && width < wideTerminal {
		names = shortName
	}
	rows := [][]cell{plain("  COMMIT", "PHASE", "AGE", "TOOK", "AUTHOR", "OBJECTS", "SUBJECT")}
	for _, c := range commits {
		star := "  "
		if c.InForce {
			star = "* "
		}
		row := plain(
			star+short(c.Commit),
			c.Phase,
			since(c.Fetched, now),
			took(c),
			fit(authorName(c.Author), names),
			counts(c),
			oneLine(c.Subject),
		)
		row[1].colour = phaseColour(c.Phase)
		rows = append(rows, row)
	}
	return writeList(w, "", rows)
}

// counts summarises a commit's effect as "+2 ~1 -0". It returns the number of problems for a rejected commit, the
// number of deletions for a held one, and "taken back" for one that was taken back.
func counts(c Commit) string {
	switch {
	case c.Phase == object.RevisionRejected:
		return plural(c.Total, "problem")
	case c.Phase == object.RevisionHeld:
		return fmt.Sprintf("would delete %d", c.Deleted)
	case c.TakenBack:
		return "taken back"
	}
	return fmt.Sprintf("+%d ~%d -%d", c.Created, c.Changed, c.Deleted)
}

func since(t *metav1.Time, now time.Time) string {
	if t == nil {
		return "-"
	}
	return duration.HumanDuration(now.Sub(t.Time))
}

// took returns how long it took from activation until everything ran, or "-" if that is unknown.
func took(c Commit) string {
	if c.Phase != object.RevisionConverged || c.Activated == nil || c.Ended == nil {
		return "-"
	}
	return shortDuration(c.Ended.Sub(c.Activated.Time))
}

// shortDuration formats a duration between two stored times. These are whole seconds, so less than one is "<1s".
func shortDuration(d time.Duration) string {
	if d < time.Second {
		return "<1s"
	}
	return duration.HumanDuration(d)
}

func phaseColour(phase string) string {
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
