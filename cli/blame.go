package cli

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/mainstay-cluster/mainstay/gitsync/load"
)

// blameOptions are the flags of `blame`.
type blameOptions struct {
	cloneOptions
	output *Output
	at     string
}

func blameCommand() *cobra.Command {
	o := &blameOptions{}
	cmd := &cobra.Command{
		Use:     "blame KIND/NAME [FIELD]",
		GroupID: GroupCommit,
		Short:   "Show which commit, author, file and line set each field of an object",
		Long: `Shows who set what is live: for each field that is declared, the commit that last changed its line, the
author, the date, the file and the line. With FIELD, it shows only that field and what is in it.

If the object is built by kustomize, the line is that of the patch or kustomization that set the field.

It reads the repository here, at the commit that the cluster has in force, or at that of --at.`,
		Example: `  mainstay blame deployment/web
  mainstay blame deployment/web spec.template.spec.containers[0].image
  mainstay blame deploy/web 'spec.template.spec.containers[name=web].resources'
  mainstay blame deploy/web spec.replicas --at HEAD~3`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 || len(args) == 2 {
				return nil
			}
			const text = "`mainstay blame` takes KIND/NAME, such as deployment/web, and maybe a field, not %d arguments"
			return usageError(cmd, fmt.Errorf(text, len(args)))
		},
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0], append(args, "")[1]) },
	}
	o.addFlags(cmd)
	o.addNamespace(cmd)
	o.addPath(cmd)
	o.output = AddOutput(cmd)
	cmd.Flags().StringVar(&o.at, "at", "", "the `COMMIT` to read instead of the one in force")
	return cmd
}

// SetField is one field of an object, with the commit and position that set it. Its JSON is stable.
type SetField struct {
	Field  string      `json:"field"` // as in spec.containers[0].image
	Commit string      `json:"commit"`
	Author string      `json:"author"`
	Time   metav1.Time `json:"time"`
	Path   string      `json:"path"`
	Line   int         `json:"line"`

	column int
}

func (o *blameOptions) run(cmd *cobra.Command, name, field string) error {
	t, err := withCustomKinds(parseSlash, name, o.declaredKinds(cmd.Context(), o.at))
	if err != nil {
		return err
	}
	read, at, err := o.openCommits(cmd.Context(), o.at)
	if err != nil {
		return err
	}
	objects, err := read.objects(cmd.Context(), at)
	if err != nil {
		return err
	}
	ref := read.refTo(t)
	obj := find(objects, ref)
	if obj == nil {
		return o.undeclared(cmd.Context(), ref, short(at.Hash.String()))
	}
	fields, err := fieldsSet(obj, field)
	if err != nil {
		return err
	}
	if err := read.blame(cmd.Context(), at, fields); err != nil {
		return err
	}
	return o.output.Write(cmd.OutOrStdout(), fields, func(w io.Writer) error { return printBlame(w, fields) })
}

// undeclared returns the error for an object that a commit does not declare. If the object was created for a declared
// one, such as a Pod for a Deployment, the error names the declared object.
func (o *cloneOptions) undeclared(ctx context.Context, ref objectRef, commit string) error {
	text := fmt.Sprintf("commit %s declares no %s", commit, ref.text())
	c, err := o.open()
	if err != nil {
		return no("%s", text)
	}
	from, err := originOf(ctx, c, ref)
	if err != nil || from == nil || len(from.Chain) < 2 {
		return no("%s", text)
	}
	declared := from.Chain[len(from.Chain)-1]
	return no("%s: it exists for %s/%s", text, strings.ToLower(declared.Kind), declared.Name)
}

// fieldsSet returns the position of every field that an object declares at or below a path, sorted by file and line.
func fieldsSet(o *load.Object, field string) ([]SetField, error) {
	all := manifestOf(o)
	at, around, known := findField(all, field)
	if !known {
		return nil, unknownField(o, field, at, around)
	}
	var fields []SetField
	for _, leaf := range leaves(all, at) {
		f := SetField{Field: leaf}
		f.Path, f.Line, f.column = setAt(o, leaf)
		if leaf != field && isDefaultedNamespace(o, f) {
			continue
		}
		fields = append(fields, f)
	}
	slices.SortStableFunc(fields, func(a, b SetField) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Line, b.Line))
	})
	return fields, nil
}

// setAt returns the position at which a field is set. field is a path in the form that findField returns.
func setAt(o *load.Object, field string) (file string, line, column int) {
	if rest, ok := strings.CutPrefix(field, "data"); ok && rest != "" && o.Kind.Kind == "Secret" {
		// The loader moves stringData into data, so the field may have been written there.
		file, line, column = o.Position("stringData" + rest)
		if _, aroundLine, aroundColumn := o.Position("stringData"); line != aroundLine || column != aroundColumn {
			return file, line, column
		}
	}
	return o.Position(field)
}

// isDefaultedNamespace reports whether f is a metadata.namespace that the manifest itself does not set.
func isDefaultedNamespace(o *load.Object, f SetField) bool {
	_, line, column := o.Position("metadata")
	return f.Field == "metadata.namespace" && f.Line == line && f.column == column
}

// unknownField returns the error for a field that an object does not set. The error lists the fields of around, the
// nearest ancestor that exists, whose path is at.
func unknownField(o *load.Object, field, at string, around any) error {
	name := o.Kind.Singular() + "/" + o.Object.GetName()
	var whole data
	if text, err := json.Marshal(o.Object); err == nil && utiljson.Unmarshal(text, &whole) == nil {
		if _, _, byDefault := findField(whole, field); byDefault {
			return no("no commit sets %s of %s: it has its default", field, name)
		}
	}
	there := childPaths("", around)
	if len(there) == 0 {
		return no("%s has no field %s: %s is a single value", name, field, at)
	}
	text := fmt.Sprintf("%s sets no field %s", name, field)
	steps := fieldSteps(field)
	if missing := steps[len(fieldSteps(at))]; len(near(missing, there)) > 0 {
		text += fmt.Sprintf("; did you mean %s?", joinField(at, near(missing, there)[0]))
	}
	return no("%s\n%s has %s", text, cmp.Or(at, "It"), oneLine(strings.Join(there, ", ")))
}

func printBlame(w io.Writer, fields []SetField) error {
	rows := [][]cell{plain("COMMIT", "AUTHOR", "DATE", "PLACE", "FIELD")}
	for _, f := range fields {
		place := fmt.Sprintf("%s:%d", oneLine(f.Path), f.Line)
		date := f.Time.Format("2006-01-02")
		rows = append(rows, plain(short(f.Commit), authorName(f.Author), date, place, oneLine(f.Field)))
	}
	return writeList(w, "", rows)
}
