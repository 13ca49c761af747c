package cli

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/manifest/load"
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
		Use:     "blame KIND/NAME | [PROJECT/]SERVICE [FIELD]",
		GroupID: GroupGit,
		Short:   "Show which commit last changed each field of an object",
		Long: `For each declared field of an object, show the commit that last changed it, with the author, date,
file and line. With FIELD, show only that field and its children.

For an object that is built by Kustomize, the line is in the patch or kustomization that set the
field. For a Compose service, fields are the keys of the Compose file, such as environment.MODE. A
key that uses a variable also lists the line of .env that sets it.

The command reads the local repository, at the cluster's active commit or at the commit given with
--at.`,
		Example: `  # Show all fields of a Deployment
  mainstay blame deployment/web

  # Show who changed the image
  mainstay blame deployment/web spec.template.spec.containers[0].image

  # Select a list item by name
  mainstay blame deploy/web 'spec.template.spec.containers[name=web].resources'

  # Look at an earlier commit
  mainstay blame deploy/web spec.replicas --at HEAD~3`,
		Args: func(cmd *cobra.Command, args []string) error {
			if len(args) == 1 || len(args) == 2 {
				return nil
			}
			const text = "`mainstay blame` requires KIND/NAME, such as deployment/web, and an optional field; " +
				"got %d arguments"
			return usageError(cmd, fmt.Errorf(text, len(args)))
		},
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0], append(args, "")[1]) },
	}
	o.addCloneFlags(cmd)
	o.addNamespace(cmd)
	o.output = AddOutput(cmd)
	cmd.Flags().StringVar(&o.at, "at", "", "`COMMIT` to read (default: the active commit)")
	return cmd
}

// BlamedField is one field of an object, with the commit and position that set it. Its JSON is stable.
type BlamedField struct {
	Field  string      `json:"field"` // field path, such as spec.containers[0].image
	Commit string      `json:"commit"`
	Author string      `json:"author"`
	Time   metav1.Time `json:"time"`
	Path   string      `json:"path"`
	Line   int         `json:"line"`

	column int
}

func (o *blameOptions) run(cmd *cobra.Command, name, field string) error {
	reader, commit, ref, err := o.openObject(cmd.Context(), name, o.at)
	if err != nil {
		return err
	}
	objects, err := reader.objects(cmd.Context(), commit)
	if err != nil {
		return err
	}
	obj := findObject(objects, ref)
	if obj == nil {
		return o.undeclaredError(cmd.Context(), ref, shortCommit(commit.Hash.String()))
	}
	var fields []BlamedField
	if obj.IsFromCompose() {
		fields, err = composeFields(obj, name, field)
	} else {
		fields, err = declaredFields(obj, field)
	}
	if err != nil {
		return err
	}
	if err := blameFields(cmd.Context(), reader, commit, fields); err != nil {
		return err
	}
	return o.output.Write(cmd.OutOrStdout(), fields, func(w io.Writer) error { return printBlame(w, fields) })
}

// undeclaredError returns the error for an object that a commit does not declare. If the object has a declared owner,
// such as a Pod's Deployment, the error names that owner.
func (o *cloneOptions) undeclaredError(ctx context.Context, ref objectRef, commit string) error {
	text := fmt.Sprintf("commit %s does not declare %s", commit, ref.text())
	c, err := o.open()
	if err != nil {
		return Negativef("%s", text)
	}
	source, err := originOf(ctx, c, ref)
	if err != nil || source == nil || len(source.Chain) < 2 {
		return Negativef("%s", text)
	}
	declared := source.Chain[len(source.Chain)-1]
	owner := strings.ToLower(declared.Kind) + "/" + declared.Name
	if source.Latest == "" || source.Commit == "" {
		return Negativef("%s: it is owned by %s", text, owner)
	}
	return Negativef("%s: it is owned by %s, as of commit %s: blame that object with --at %[3]s",
		text, owner, shortCommit(source.Commit))
}

// declaredFields returns the position of every field that an object declares at or below a path, sorted by file and
// line.
func declaredFields(o *load.Object, field string) ([]BlamedField, error) {
	manifest := manifestOf(o)
	resolved, ancestor, found := findField(manifest, field)
	if !found {
		return nil, unknownFieldError(o, field, resolved, ancestor)
	}
	var fields []BlamedField
	for _, leaf := range leafPaths(manifest, resolved) {
		f := BlamedField{Field: leaf}
		f.Path, f.Line, f.column = fieldPosition(o, leaf)
		if leaf != field && isDefaultedNamespace(o, f) {
			continue
		}
		fields = append(fields, f)
	}
	slices.SortStableFunc(fields, func(a, b BlamedField) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Line, b.Line))
	})
	return fields, nil
}

// fieldPosition returns the position at which a field is set. field is a path in the form that findField returns.
func fieldPosition(o *load.Object, field string) (file string, line, column int) {
	if rest, ok := strings.CutPrefix(field, "data"); ok && rest != "" && o.Kind.Kind == "Secret" {
		// The loader moves stringData into data, so the field may have been declared in stringData.
		file, line, column = o.Position("stringData" + rest)
		if _, parentLine, parentColumn := o.Position("stringData"); line != parentLine || column != parentColumn {
			return file, line, column
		}
	}
	return o.Position(field)
}

// isDefaultedNamespace reports whether f is a metadata.namespace that the manifest itself does not set.
func isDefaultedNamespace(o *load.Object, f BlamedField) bool {
	_, line, column := o.Position("metadata")
	return f.Field == "metadata.namespace" && f.Line == line && f.column == column
}

// unknownFieldError returns the error for a field that an object does not set. ancestor is the nearest parent field
// that exists, and the error lists its children.
func unknownFieldError(o *load.Object, field, ancestorPath string, ancestor any) error {
	name := o.Kind.Singular() + "/" + o.Object.GetName()
	if _, _, hasDefault := findField(fieldsOf(o.Object), field); hasDefault {
		return Negativef("no commit sets %s of %s: it has its default value", field, name)
	}
	siblings := childPaths("", ancestor)
	if len(siblings) == 0 {
		return Negativef("%s has no field %s: %s is a single value", name, field, ancestorPath)
	}
	text := fmt.Sprintf("%s does not set field %s", name, field)
	steps := splitFieldPath(field)
	if missing := steps[len(splitFieldPath(ancestorPath))]; len(similarNames(missing, siblings)) > 0 {
		text += fmt.Sprintf("; did you mean %s?", joinField(ancestorPath, similarNames(missing, siblings)[0]))
	}
	return Negativef("%s\n%s has %s", text, cmp.Or(ancestorPath, "It"), oneLine(strings.Join(siblings, ", ")))
}

func printBlame(w io.Writer, fields []BlamedField) error {
	rows := [][]cell{plainCells("COMMIT", "AUTHOR", "DATE", "LOCATION", "FIELD")}
	for _, f := range fields {
		location := fmt.Sprintf("%s:%d", oneLine(f.Path), f.Line)
		date := f.Time.Format("2006-01-02")
		rows = append(rows, plainCells(shortCommit(f.Commit), authorName(f.Author), date, location, oneLine(f.Field)))
	}
	return writeList(w, "", rows)
}
