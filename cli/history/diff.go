package history

import (
	"cmp"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/plan"
)

// diffOptions are the flags of `diff`.
type diffOptions struct {
	commits.Options
	output *output.Flag
}

func DiffCommand() *cobra.Command {
	o := &diffOptions{}
	cmd := &cobra.Command{
		Use:   "diff COMMIT COMMIT",
		Short: "Show which objects and fields differ between two commits",
		Long: `Show the objects and fields that differ between two commits, with the file and line that set each
field. Kustomizations are built and defaults are applied, so only effective changes are shown.
Secret values and encrypted values are redacted.

COMMIT is a hash, branch, tag or expression such as HEAD~2 in the local repository. With --path, no
cluster is required. To compare a commit with the cluster, use "mainstay plan --commit COMMIT".

Exit codes:
  0  no differences
  1  differences found
  2  error, or a cluster would reject one of the commits`,
		Example: `  # Show what the last commit changed
  mainstay diff HEAD~1 HEAD

  # Compare two branches
  mainstay diff main feature

  # Compare two tags, as JSON
  mainstay diff v1.4 v1.5 -o json`,
		Args: command.CountArgs(2, 2, "requires two commits; got %d. To preview local changes, use `mainstay plan`"),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0], args[1]) },
	}
	o.AddCloneFlags(cmd)
	o.output = output.AddFlag(cmd)
	return cmd
}

// Difference lists the objects that differ between two commits. Its JSON is stable.
type Difference struct {
	From    string                     `json:"from"`
	To      string                     `json:"to"`
	Objects []commits.ObjectDifference `json:"objects"`

	unchanged int           // how many objects do not differ
	declared  plan.Declared // by the second commit
}

func (o *diffOptions) run(cmd *cobra.Command, from, to string) error {
	reader, first, err := o.OpenCommits(cmd.Context(), from)
	if err != nil {
		return err
	}
	second, err := reader.Commit(to)
	if err != nil {
		return err
	}
	before, err := reader.Objects(cmd.Context(), first)
	if err != nil {
		return err
	}
	after, err := reader.Objects(cmd.Context(), second)
	if err != nil {
		return err
	}
	found := Difference{From: first.Hash.String(), To: second.Hash.String()}
	found.Objects, found.unchanged = commits.DiffObjects(before, after)
	for _, o := range after {
		found.declared.Add(o.Object)
	}
	err = o.output.Write(cmd.OutOrStdout(), found, func(w io.Writer) error {
		title := "From " + commits.CommitTitle(first) + " to " + commits.CommitTitle(second)
		fmt.Fprintf(w, "%s\n\n", output.Bold.Paint(w, title))
		return printDifference(w, found)
	})
	if err != nil || len(found.Objects) == 0 {
		return err
	}
	return command.ErrNegative
}

func printDifference(w io.Writer, found Difference) error {
	if len(found.Objects) == 0 {
		parts := plan.CountParts(nil, found.declared)
		all := cmp.Or(wording.Untouched(parts), display.Plural(found.unchanged, "object"))
		_, err := fmt.Fprintf(w, "%s No differences in %s.\n", output.Green.Paint(w, "✓"), all)
		return err
	}
	var changes []plan.ObjectChange
	counts, located := map[plan.Action]int{}, map[string][]commits.FieldDifference{}
	for _, o := range found.Objects {
		located[o.APIVersion+o.Title()] = o.Fields
		changes = append(changes, o.Change())
		counts[o.Action]++
	}
	parts := plan.CountParts(changes, found.declared)
	changes = plan.Fold(changes)
	err := commits.PrintChanges(w, changes, func(i int) (rows [][]output.Cell) {
		if changes[i].Compose != nil {
			return commits.FieldRows(changes[i].Fields)
		}
		for _, f := range located[changes[i].APIVersion+changes[i].Title()] {
			location := output.Location(f.File, f.Line)
			if f.New == "" {
				location = "was at " + location
			}
			row := output.PlainCells(output.OneLine(f.Path), location, commits.FieldText(f.Change))
			row[1].Colour = output.Faint
			rows = append(rows, row)
		}
		return rows
	})
	total := output.JoinCounts(
		output.CountText(counts[plan.Create], "created"),
		output.CountText(counts[plan.Update], "changed"),
		output.CountText(counts[plan.Delete], "deleted"),
		fmt.Sprintf("%d unchanged", found.unchanged),
	)
	label := "Objects"
	if parts != nil {
		label, total = "Changes", wording.Summary(parts, wording.Done)
	}
	_, writeErr := fmt.Fprintf(w, "%s  %s\n", output.Cyan.Paint(w, label), total)
	return errors.Join(err, writeErr)
}
