// Package history implements `history`, `diff` and `blame`, and describes revisions for other commands.
package history

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/timeline"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
)

// historyOptions are the flags of `history`.
type historyOptions struct {
	commits.Options
	output *output.Flag
	limit  int
	at     string
}

func Command() *cobra.Command {
	o := &historyOptions{}
	cmd := &cobra.Command{
		Use:   "history [NAME]",
		Short: "List deployed commits, or the commits that changed an object",
		Long: `List the cluster's revisions, newest first: the commits that it has synced, and their results. The
active revision is marked with an asterisk. "mainstay describe revision COMMIT" shows the details of
a revision.

The OBJECTS column counts the objects that were created (+), changed (~) and deleted (-). It shows
the number of problems for a rejected commit, the number of deletions for a held commit, and whether
a failed commit was rolled back. The commit that the cluster went back to is marked "restored", and
TOOK is then the time of the rollback. If the servers verify commits, SIGNER shows who signed them.
IMAGE shows the digest that the tag of a changed workload has meant, if it came from a registry.

With KIND/NAME, list the commits that changed that object, back to its creation and across file
moves. They are read from the local repository, starting at the active commit or at the commit given
with --commit. Commits that a cluster would reject are skipped.`,
		Example: `  # List the last five revisions
  mainstay history --limit 5

  # List the changes to a Deployment
  mainstay history deployment/web

  # Print the commits that failed
  mainstay history -o json | jq -r '.[] | select(.phase == "Failed") | .commit'`,
		Args: command.AtMostOneArg("KIND/NAME"),
		RunE: func(cmd *cobra.Command, args []string) error {
			return ExplainCommitPermissions(o.run(cmd, append(args, "")[0]))
		},
	}
	o.AddCloneFlags(cmd)
	o.AddNamespace(cmd)
	o.output = output.AddFlag(cmd)
	command.AddCommitFlag(cmd.Flags(), &o.at, "with a name, the `COMMIT` to start at (default: the active commit)")
	cmd.Flags().IntVar(&o.limit, "limit", 0, "show only the newest `N` commits; 0 means no limit")
	return cmd
}

func (o *historyOptions) run(cmd *cobra.Command, name string) error {
	switch {
	case o.limit < 0:
		return errors.New("--limit cannot be negative; 0 means no limit")
	case name != "":
		return o.runForObject(cmd, name)
	case o.at != "":
		return errors.New("--commit requires an object: mainstay history KIND/NAME --commit COMMIT")
	}
	c, err := o.Open()
	if err != nil {
		return err
	}
	revisions, _, err := client.List[*object.Revision](cmd.Context(), c, "", nil)
	if err != nil {
		return err
	}
	cluster, err := client.Cluster(cmd.Context(), c, nil)
	if err != nil {
		return err
	}
	timeline.SortNewestFirst(revisions)
	if o.limit > 0 {
		revisions = revisions[:min(o.limit, len(revisions))]
	}
	commits := []Commit{}
	for _, r := range revisions {
		commits = append(commits, CommitOf(r, cluster.Status.Revision))
	}
	if o.output.IsStructured() {
		return o.output.Encode(cmd.OutOrStdout(), commits)
	}
	if len(commits) == 0 {
		fmt.Fprintln(cmd.ErrOrStderr(), "No commits have been synced yet; see `mainstay status`.")
		return nil
	}
	return Print(cmd.OutOrStdout(), commits, time.Now())
}

// On terminals narrower than wideTerminal columns, authors' names are truncated to shortAuthorWidth columns to leave
// room for the subject.
const (
	wideTerminal     = 100
	shortAuthorWidth = 8
)

func Print(w io.Writer, commits []Commit, now time.Time) error {
	authorWidth := 0 // 0 means no limit
	if width := output.WidthOf(w); width > 0 && width < wideTerminal {
		authorWidth = shortAuthorWidth
	}
	counts := "OBJECTS"
	if slices.ContainsFunc(commits, func(c Commit) bool { return len(c.Parts) > 0 }) {
		counts = "CHANGES"
	}
	rows := [][]output.Cell{output.PlainCells("  COMMIT", "PHASE", "AGE", "TOOK", "AUTHOR", counts, "SUBJECT")}
	const signerColumn = 5
	const imageColumn = 6
	showImages := slices.ContainsFunc(commits, func(c Commit) bool { return len(c.Images) > 0 })
	if showImages {
		rows[0] = slices.Insert(rows[0], imageColumn, output.PlainCells("IMAGE")...)
	}
	showSigners := slices.ContainsFunc(commits, func(c Commit) bool { return c.Signer != nil })
	if showSigners {
		rows[0] = slices.Insert(rows[0], signerColumn, output.PlainCells("SIGNER")...)
	}
	for _, c := range commits {
		marker := "  "
		if c.Active {
			marker = "* "
		}
		row := output.PlainCells(
			marker+display.ShortCommit(c.Commit),
			c.Phase,
			output.AgeText(c.Fetched, now),
			RolloutDuration(c),
			output.Truncate(output.AuthorName(c.Author), authorWidth),
			CommitCounts(c),
			c.Title(),
		)
		row[1].Colour = phaseColour(c.Phase)
		if c.Requested != nil {
			row[5].Colour = output.Red
		}
		if showImages {
			row = slices.Insert(row, imageColumn, output.PlainCells(imagesText(c.Images))...)
		}
		if showSigners {
			row = slices.Insert(row, signerColumn, output.PlainCells(signerText(c.Signer, authorWidth))...)
		}
		rows = append(rows, row)
	}
	err := output.WriteList(w, "", rows)
	printRecentRestores(w, commits)
	return err
}

// printRecentRestores describes the last few commits that have restored data. The JSON has all of them.
func printRecentRestores(w io.Writer, commits []Commit) {
	const shown = 3
	restoring := slices.DeleteFunc(slices.Clone(commits), func(c Commit) bool { return len(c.Restores) == 0 })
	isRestoredAgain := map[string]bool{} // by volume
	for _, c := range restoring[:min(shown, len(restoring))] {
		c.Restores = slices.Clone(c.Restores)
		for i, r := range c.Restores {
			if isRestoredAgain[r.Volume] {
				c.Restores[i].Undo = ""
			}
			isRestoredAgain[r.Volume] = true
		}
		fmt.Fprintln(w)
		PrintRestores(w, c)
	}
}

// imagesText abbreviates the first of a commit's digests as `docker images` does, and counts the others.
func imagesText(images []object.RevisionImage) string {
	const shortDigest = 12
	var digests []string
	for _, image := range images {
		_, hex, _ := strings.Cut(image.Digest, ":")
		if short := hex[:min(len(hex), shortDigest)]; !slices.Contains(digests, short) {
			digests = append(digests, short)
		}
	}
	switch len(digests) {
	case 0:
		return "-"
	case 1:
		return digests[0]
	}
	return fmt.Sprintf("%s +%d", digests[0], len(digests)-1)
}

// signerText names a commit's signer in at most width columns, and marks a merge. A width of 0 means no limit.
func signerText(s *object.Signer, width int) string {
	if s == nil {
		return "-"
	}
	name := output.Truncate(output.AuthorName(s.Name), width)
	if s.Merge {
		return name + " (merged)"
	}
	return name
}

func phaseColour(phase string) output.Colour {
	switch phase {
	case object.RevisionConverged:
		return output.Green
	case object.RevisionActive:
		return output.Yellow
	case object.RevisionRejected, object.RevisionHeld, object.RevisionFailed:
		return output.Red
	}
	return output.Faint
}

// ObjectCommit is a commit that changed an object. Its JSON is stable.
type ObjectCommit struct {
	Commit  string      `json:"commit"`
	Author  string      `json:"author"`
	Time    metav1.Time `json:"time"`
	Subject string      `json:"subject"`
	commits.ObjectDifference
}

// runForObject prints the commits that changed one object.
func (o *historyOptions) runForObject(cmd *cobra.Command, name string) error {
	reader, start, ref, err := o.OpenObject(cmd.Context(), name, o.at)
	if err != nil {
		return err
	}
	w := objectWalk{
		reader:  reader,
		ref:     ref,
		limit:   o.limit,
		layouts: load.NewLayouts(reader.Repo.Storer),
		seen:    map[plumbing.Hash]bool{},
	}
	if err := w.run(cmd.Context(), start); err != nil {
		return err
	}
	if len(w.changes) == 0 && !w.truncated {
		return o.UndeclaredError(cmd.Context(), ref, display.ShortCommit(start.Hash.String()))
	}
	if w.truncated {
		fmt.Fprintln(cmd.ErrOrStderr(),
			"Note: older commits are missing from the local repository: run `git fetch --unshallow`")
	}
	return o.output.Write(cmd.OutOrStdout(), w.changes, func(out io.Writer) error {
		return printObjectHistory(out, w.changes, time.Now())
	})
}

func printObjectHistory(w io.Writer, changes []ObjectCommit, now time.Time) error {
	rows := [][]output.Cell{output.PlainCells("COMMIT", "AGE", "AUTHOR", "CHANGE")}
	for _, c := range changes {
		age := output.AgeText(&c.Time, now)
		row := output.PlainCells(display.ShortCommit(c.Commit), age, output.AuthorName(c.Author),
			ChangeText(c.ObjectDifference))
		row[3].Colour = commits.StyleOf(c.Action).Colour
		rows = append(rows, row)
	}
	return output.WriteList(w, "", rows)
}

// ChangeText describes a change of an object in one line.
func ChangeText(d commits.ObjectDifference) string {
	switch d.Action {
	case plan.Create:
		return "created in " + output.Location(d.Path, d.Line)
	case plan.Delete:
		return "deleted from " + output.Location(d.Path, d.Line)
	}
	fields := d.Change().Fields
	if d.Compose != nil {
		fields = d.Compose.Fields
	}
	var parts []string
	for _, f := range fields {
		parts = append(parts, output.OneLine(f.Path)+" "+commits.FieldText(f))
	}
	return cmp.Or(strings.Join(parts, "; "), "changes with other keys of the project")
}
