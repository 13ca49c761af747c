package cli

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/plan"
)

// diffOptions are the flags of `diff`.
type diffOptions struct {
	cloneOptions
	output *Output
}

func diffCommand() *cobra.Command {
	o := &diffOptions{}
	cmd := &cobra.Command{
		Use:     "diff COMMIT COMMIT",
		GroupID: GroupCommit,
		Short:   "Show which objects and fields differ between two commits",
		Long: `Shows the differences between two commits: objects and their fields, each with the
file and line that sets it. Kustomizations are built, and defaults filled in, so only what has an effect is shown.
Values of Secrets are hidden.

A commit is a hash, branch, tag or something like HEAD~2 in the repository here. With --path, no cluster is needed.
` + "`mainstay plan REF`" + ` compares a commit with what runs.

Exits with 0 if nothing differs, with 1 if something does, with 2 if a cluster would reject one of the commits.`,
		Example: `  mainstay diff HEAD~1 HEAD
  mainstay diff main feature
  mainstay diff v1.4 v1.5 -o json`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				return nil
			}
			const text = "`mainstay diff` takes two commits, not %d; " +
				"`mainstay plan` shows what the files here would change"
			return usageError(cmd, fmt.Errorf(text, len(args)))
		},
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0], args[1]) },
	}
	o.addFlags(cmd)
	o.addPath(cmd)
	o.output = AddOutput(cmd)
	return cmd
}

// Difference lists the objects that differ between two commits. Its JSON is stable.
type Difference struct {
	From    string             `json:"from"`
	To      string             `json:"to"`
	Objects []ObjectDifference `json:"objects"`

	same int // how many objects do not differ
}

// ObjectDifference is an object that differs. Its file and line refer to the second commit, or to the first if the
// object was deleted.
type ObjectDifference struct {
	plan.ObjectChange
	Fields []FieldDifference `json:"fields,omitempty"` // shadows ObjectChange.Fields
}

// FieldDifference is a field that differs. File and Line refer to the second commit, or to the first if the field was
// removed.
type FieldDifference struct {
	plan.FieldChange
	File string `json:"file"`
	Line int    `json:"line"`
}

func (o *diffOptions) run(cmd *cobra.Command, from, to string) error {
	read, first, err := o.openCommits(cmd.Context(), from)
	if err != nil {
		return err
	}
	second, err := read.commit(to)
	if err != nil {
		return err
	}
	found, err := read.compare(cmd.Context(), first.Hash.String(), second.Hash.String())
	if err != nil {
		return err
	}
	err = o.output.Write(cmd.OutOrStdout(), found, func(w io.Writer) error {
		title := "From " + commitTitle(read.repo, first.Hash) + " to " + commitTitle(read.repo, second.Hash)
		fmt.Fprintf(w, "%s\n\n", paint(w, bold, title))
		return printDifference(w, found)
	})
	if err != nil || len(found.Objects) == 0 {
		return err
	}
	return errSaidNo
}

// compare returns what differs between two commits, given by their hashes.
func (r *commits) compare(ctx context.Context, from, to string) (Difference, error) {
	found := Difference{From: from, To: to, Objects: []ObjectDifference{}}
	sides := make([][]load.Object, 2)
	for i, hash := range []string{from, to} {
		c, err := r.commit(hash)
		if err != nil {
			return found, err
		}
		if sides[i], err = r.objects(ctx, c); err != nil {
			return found, err
		}
	}
	found.Objects, found.same = differences(sides[0], sides[1])
	return found, nil
}

// differences compares two lists of objects, which must be in the order of load.Set. same is the number of unchanged
// objects.
func differences(before, after []load.Object) (all []ObjectDifference, same int) {
	all = []ObjectDifference{}
	for len(before)+len(after) > 0 {
		order := 0
		switch {
		case len(before) == 0:
			order = 1
		case len(after) == 0:
			order = -1
		default:
			order = byIdentity(before[0], after[0])
		}
		var a, b *load.Object
		if order <= 0 {
			a, before = &before[0], before[1:]
		}
		if order >= 0 {
			b, after = &after[0], after[1:]
		}
		if d, differs := difference(a, b); differs {
			all = append(all, d)
		} else {
			same++
		}
	}
	return all, same
}

// byIdentity compares objects in the order of load.Set.
func byIdentity(a, b load.Object) int {
	return cmp.Or(
		compareKinds(a.Kind, b.Kind),
		cmp.Compare(a.Object.GetNamespace(), b.Object.GetNamespace()),
		cmp.Compare(a.Object.GetName(), b.Object.GetName()),
	)
}

// difference compares two versions of an object. before is nil for a new object; after is nil for a deleted one.
func difference(before, after *load.Object) (d ObjectDifference, differs bool) {
	now := cmp.Or(after, before)
	d.APIVersion, d.Kind = now.Kind.ToAPIVersionAndKind()
	d.Namespace, d.Name = now.Object.GetNamespace(), now.Object.GetName()
	d.Path, d.Line = now.Path, now.Line
	switch {
	case before == nil:
		d.Action = plan.Create
		return d, true
	case after == nil:
		d.Action = plan.Delete
		return d, true
	case bytes.Equal(before.Declared, after.Declared):
		return d, false
	}
	d.Action = plan.Update
	for _, f := range plan.Diff(before.Object, after.Object) {
		setter := after
		if f.New == "" {
			setter = before
		}
		file, line := fieldPlace(setter, f.Path)
		d.Fields = append(d.Fields, FieldDifference{f, file, line})
	}
	return d, len(d.Fields) > 0
}

// fieldPlace returns the file and line that set a field or, if the object does not set it, its nearest ancestor.
func fieldPlace(o *load.Object, field string) (file string, line int) {
	at, _, _ := findField(manifestOf(o), field)
	file, line, _ = setAt(o, at)
	return file, line
}

// manifestOf returns an object as its manifest declares it.
func manifestOf(o *load.Object) (fields data) {
	if err := utiljson.Unmarshal(o.Declared, &fields); err != nil {
		panic(fmt.Sprintf("cli: a loaded object is not JSON: %s", err)) // load has written it
	}
	return fields
}

func printDifference(w io.Writer, found Difference) error {
	if len(found.Objects) == 0 {
		_, err := fmt.Fprintf(w, "%s Nothing differs in %s.\n", paint(w, green, "✓"), plural(found.same, "object"))
		return err
	}
	var changes []plan.ObjectChange
	counts := map[plan.Action]int{}
	for _, o := range found.Objects {
		changes = append(changes, o.ObjectChange)
		counts[o.Action]++
	}
	err := printChanges(w, changes, func(i int) (rows [][]cell) {
		for _, f := range found.Objects[i].Fields {
			place := fmt.Sprintf("%s:%d", oneLine(f.File), f.Line)
			if f.New == "" {
				place = "was at " + place
			}
			rows = append(rows, []cell{{oneLine(f.Path), ""}, {place, faint}, {fieldText(f.FieldChange), ""}})
		}
		return rows
	})
	parts := []string{
		count(counts[plan.Create], "created"),
		count(counts[plan.Update], "changed"),
		count(counts[plan.Delete], "deleted"),
	}
	total := joinCounts(parts, fmt.Sprintf("%d the same", found.same))
	_, last := fmt.Fprintf(w, "%s  %s\n", paint(w, cyan, "Objects"), total)
	return errors.Join(err, last)
}
