package cli

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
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
		GroupID: GroupGit,
		Short:   "Show which objects and fields differ between two commits",
		Long: `Show the objects and fields that differ between two commits, with the file and line that set each
field. Kustomizations are built and defaults are applied, so only effective changes are shown.
Secret values and encrypted values are redacted.

COMMIT is a hash, branch, tag or expression such as HEAD~2 in the local repository. With --path, no
cluster is required. To compare a commit with the cluster, use "mainstay plan REF".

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
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 2 {
				return nil
			}
			const text = "`mainstay diff` requires two commits; got %d. To preview local changes, use `mainstay plan`"
			return usageError(cmd, fmt.Errorf(text, len(args)))
		},
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0], args[1]) },
	}
	o.addCloneFlags(cmd)
	o.output = AddOutput(cmd)
	return cmd
}

// Difference lists the objects that differ between two commits. Its JSON is stable.
type Difference struct {
	From    string             `json:"from"`
	To      string             `json:"to"`
	Objects []ObjectDifference `json:"objects"`

	unchanged int // how many objects do not differ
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
	reader, first, err := o.openCommits(cmd.Context(), from)
	if err != nil {
		return err
	}
	second, err := reader.commit(to)
	if err != nil {
		return err
	}
	before, err := reader.objects(cmd.Context(), first)
	if err != nil {
		return err
	}
	after, err := reader.objects(cmd.Context(), second)
	if err != nil {
		return err
	}
	found := Difference{From: first.Hash.String(), To: second.Hash.String()}
	found.Objects, found.unchanged = diffObjects(before, after)
	err = o.output.Write(cmd.OutOrStdout(), found, func(w io.Writer) error {
		title := "From " + commitTitle(first) + " to " + commitTitle(second)
		fmt.Fprintf(w, "%s\n\n", bold.paint(w, title))
		return printDifference(w, found)
	})
	if err != nil || len(found.Objects) == 0 {
		return err
	}
	return errNegative
}

// diffObjects compares two lists of objects, which must be in the order of load.Set. It also counts the unchanged
// objects.
func diffObjects(before, after []load.Object) (diffs []ObjectDifference, unchanged int) {
	diffs = []ObjectDifference{}
	projects := projectsOf(before, after)
	for len(before) > 0 || len(after) > 0 {
		order := 0
		switch {
		case len(before) == 0:
			order = 1
		case len(after) == 0:
			order = -1
		default:
			order = compareIdentity(before[0], after[0])
		}
		var a, b *load.Object
		if order <= 0 {
			a, before = &before[0], before[1:]
		}
		if order >= 0 {
			b, after = &after[0], after[1:]
		}
		if d, differs := diffObject(a, b, projects); differs {
			diffs = append(diffs, d)
		} else {
			unchanged++
		}
	}
	return diffs, unchanged
}

func projectsOf(before, after []load.Object) plan.Projects {
	projects := plan.Projects{Before: composeview.Objects{}, After: composeview.Objects{}}
	for i := range before {
		projects.Before.Add(before[i].Object)
	}
	for i := range after {
		projects.After.Add(after[i].Object)
	}
	return projects
}

// compareIdentity compares objects in the order of load.Set.
func compareIdentity(a, b load.Object) int {
	return cmp.Or(
		compareKinds(a.Kind, b.Kind),
		cmp.Compare(a.Object.GetNamespace(), b.Object.GetNamespace()),
		cmp.Compare(a.Object.GetName(), b.Object.GetName()),
	)
}

// diffObject compares two versions of an object. before is nil for a new object; after is nil for a deleted one.
func diffObject(before, after *load.Object, projects plan.Projects) (d ObjectDifference, differs bool) {
	latest := cmp.Or(after, before)
	d.APIVersion, d.Kind = latest.Kind.ToAPIVersionAndKind()
	d.Namespace, d.Name = latest.Object.GetNamespace(), latest.Object.GetName()
	d.Path, d.Line = latest.Path, latest.Line
	v := plan.Versions{IsManifest: !latest.IsFromCompose()}
	switch {
	case before == nil:
		v.After = after.Object
		d.Action, d.Compose = plan.Create, projects.ChangeOf(v)
		return d, true
	case after == nil:
		v.Before = before.Object
		d.Action, d.Compose = plan.Delete, projects.ChangeOf(v)
		return d, true
	case bytes.Equal(before.Declared, after.Declared) && len(before.Encrypted) == 0 && len(after.Encrypted) == 0:
		return d, false
	}
	d.Action = plan.Update
	v.Before, v.After = before.Object, after.Object
	v.Fields = plan.DiffEncrypted(before.Object, after.Object, before.Encrypted, after.Encrypted)
	v.IsManifest = v.IsManifest || !before.IsFromCompose()
	v.IsEncrypted = len(before.Encrypted) > 0 || len(after.Encrypted) > 0
	d.Compose = projects.ChangeOf(v)
	for _, f := range v.Fields {
		declaration := after
		if f.New == "" {
			declaration = before
		}
		file, line := fieldLocation(declaration, f.Path)
		d.Fields = append(d.Fields, FieldDifference{f, file, line})
	}
	return d, len(d.Fields) > 0
}

// fieldLocation returns the file and line that set a field. If the object does not set the field, the location is that
// of the nearest parent field.
func fieldLocation(o *load.Object, field string) (file string, line int) {
	resolved, _, _ := findField(manifestOf(o), field)
	file, line, _ = fieldPosition(o, resolved)
	return file, line
}

// manifestOf returns an object as its manifest declares it.
func manifestOf(o *load.Object) rawObject { return parseManifest(o.Declared) }

func parseManifest(declared []byte) (fields rawObject) {
	if err := utiljson.Unmarshal(declared, &fields); err != nil {
		panic(fmt.Sprintf("cli: a loaded object is not JSON: %s", err)) // package load encoded it
	}
	return fields
}

// fieldsOf returns all fields of a loaded object, including its defaults.
func fieldsOf(obj object.Object) rawObject {
	text, _ := json.Marshal(obj) // parseManifest reports a failure
	return parseManifest(text)
}

func printDifference(w io.Writer, found Difference) error {
	if len(found.Objects) == 0 {
		_, err := fmt.Fprintf(w,
			"%s No differences in %s.\n", green.paint(w, "✓"), plural(found.unchanged, "object"))
		return err
	}
	var changes []plan.ObjectChange
	counts, located := map[plan.Action]int{}, map[string][]FieldDifference{}
	for _, o := range found.Objects {
		located[o.APIVersion+o.Title()] = o.Fields
		changes = append(changes, o.change())
		counts[o.Action]++
	}
	changes = plan.Fold(changes)
	err := printChanges(w, changes, func(i int) (rows [][]cell) {
		if changes[i].Compose != nil {
			return fieldRows(changes[i].Fields)
		}
		for _, f := range located[changes[i].APIVersion+changes[i].Title()] {
			location := fmt.Sprintf("%s:%d", oneLine(f.File), f.Line)
			if f.New == "" {
				location = "was at " + location
			}
			rows = append(rows, []cell{{oneLine(f.Path), ""}, {location, faint}, {fieldText(f.FieldChange), ""}})
		}
		return rows
	})
	total := joinCounts(
		countText(counts[plan.Create], "created"),
		countText(counts[plan.Update], "changed"),
		countText(counts[plan.Delete], "deleted"),
		fmt.Sprintf("%d unchanged", found.unchanged),
	)
	_, writeErr := fmt.Fprintf(w, "%s  %s\n", cyan.paint(w, "Objects"), total)
	return errors.Join(err, writeErr)
}

// change returns the difference as a plan would have it.
func (d ObjectDifference) change() plan.ObjectChange {
	change := d.ObjectChange
	for _, f := range d.Fields {
		change.Fields = append(change.Fields, f.FieldChange)
	}
	return change
}
