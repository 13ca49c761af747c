package history

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/jsontree"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// blameOptions are the flags of `blame`.
type blameOptions struct {
	commits.Options
	output *output.Flag
	at     string
}

func BlameCommand() *cobra.Command {
	o := &blameOptions{}
	cmd := &cobra.Command{
		Use:   "blame NAME [FIELD]",
		Short: "Show which commit last changed each field of an object",
		Long: `For each declared field of an object, show the commit that last changed it, with the author, date,
file and line. With FIELD, show only that field and its children.

For an object that is built by Kustomize, the line is in the patch or kustomization that set the
field. For a Compose service, fields are the keys of the Compose file, such as environment.MODE. A
key that uses a variable also lists the line of .env that sets it.

The command reads the local repository, at the cluster's active commit or at the commit given with
--commit.`,
		Example: `  # Show all fields of a Deployment
  mainstay blame deployment/web

  # Show who changed the image
  mainstay blame deployment/web spec.template.spec.containers[0].image

  # Select a list item by name
  mainstay blame deploy/web 'spec.template.spec.containers[name=web].resources'

  # Look at an earlier commit
  mainstay blame deploy/web spec.replicas --commit HEAD~3`,
		Args: command.CountArgs(1, 2,
			"requires KIND/NAME, such as deployment/web, and an optional field; got %d arguments"),
		RunE: func(cmd *cobra.Command, args []string) error { return o.run(cmd, args[0], append(args, "")[1]) },
	}
	o.AddCloneFlags(cmd)
	o.AddNamespace(cmd)
	o.output = output.AddFlag(cmd)
	command.AddCommitFlag(cmd.Flags(), &o.at, "`COMMIT` to read (default: the active commit)")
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
	reader, commit, ref, err := o.OpenObject(cmd.Context(), name, o.at)
	if err != nil {
		return err
	}
	objects, err := reader.Objects(cmd.Context(), commit)
	if err != nil {
		return err
	}
	obj := commits.FindObject(objects, ref)
	if obj == nil {
		return o.UndeclaredError(cmd.Context(), ref, display.ShortCommit(commit.Hash.String()))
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
	if slices.ContainsFunc(fields, func(f BlamedField) bool { return f.Commit == "" }) {
		fmt.Fprintln(cmd.ErrOrStderr(), "Some lines are in the cluster's repository. To see their commits, "+
			"run this command in a clone of it, with the submodule checked out.")
	}
	return o.output.Write(cmd.OutOrStdout(), fields, func(w io.Writer) error { return printBlame(w, fields) })
}

// declaredFields returns the position of every field that an object declares at or below a path, sorted by file and
// line.
func declaredFields(o *load.Object, field string) ([]BlamedField, error) {
	resolved, value, found := commits.FindField(commits.ManifestOf(o), field)
	if !found {
		return nil, unknownFieldError(o, field, resolved, value)
	}
	var fields []BlamedField
	for _, leaf := range commits.LeafPaths(resolved, value) {
		f := BlamedField{Field: leaf}
		f.Path, f.Line, f.column = commits.FieldPosition(o, leaf)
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

// isDefaultedNamespace reports whether f is a metadata.namespace that the manifest itself does not set.
func isDefaultedNamespace(o *load.Object, f BlamedField) bool {
	_, line, column := o.Position("metadata")
	return f.Field == "metadata.namespace" && f.Line == line && f.column == column
}

// unknownFieldError returns the error for a field that an object does not set. ancestor is the nearest parent field
// that exists, and the error lists its children.
func unknownFieldError(o *load.Object, field, ancestorPath string, ancestor any) error {
	name := o.Kind.Singular() + "/" + o.Object.GetName()
	if _, _, hasDefault := commits.FindField(commits.FieldsOf(o.Object), field); hasDefault {
		return command.Negativef("no commit sets %s of %s: it has its default value", field, name)
	}
	_, siblings := commits.Children("", ancestor)
	if len(siblings) == 0 {
		return command.Negativef("%s has no field %s: %s is a single value", name, field, ancestorPath)
	}
	text := fmt.Sprintf("%s does not set field %s", name, field)
	steps := commits.SplitFieldPath(field)
	if missing := steps[len(commits.SplitFieldPath(ancestorPath))]; len(command.SimilarNames(missing, siblings)) > 0 {
		text += fmt.Sprintf("; did you mean %s?",
			jsontree.JoinKey(ancestorPath, command.SimilarNames(missing, siblings)[0]))
	}
	return command.Negativef("%s\n%s has %s", text, cmp.Or(ancestorPath, "It"),
		output.OneLine(strings.Join(siblings, ", ")))
}

func printBlame(w io.Writer, fields []BlamedField) error {
	rows := [][]output.Cell{output.PlainCells("COMMIT", "AUTHOR", "DATE", "LOCATION", "FIELD")}
	for _, f := range fields {
		location := output.Location(f.Path, f.Line)
		commit, author, date := "-", "-", "-"
		if f.Commit != "" {
			commit, author = display.ShortCommit(f.Commit), output.AuthorName(f.Author)
			date = f.Time.Format("2006-01-02")
		}
		rows = append(rows, output.PlainCells(commit, author, date, location, output.OneLine(f.Field)))
	}
	return output.WriteList(w, "", rows)
}

// composeFields returns the position of every key at or below field that is written for an object of a Compose project.
// name is what the user has called the object. The lines that set variables follow the key that uses them.
func composeFields(o *load.Object, name, field string) ([]BlamedField, error) {
	root := o.ComposeKey("")
	if service, ok := lookup.ParseServiceName(name); ok { // it may run in the Pod of another service
		if container := composeview.ContainerOf(o.Object, service.Service); container != "" &&
			container != o.Object.GetName() {
			root = "services." + service.Service
		}
	}
	wanted := field
	if !apifield.IsWithin(field, root) {
		wanted = strings.Trim(root+"."+field, ".")
	}
	settings := slices.DeleteFunc(slices.Clone(o.ComposeSettings()), func(s source.Setting) bool {
		return !apifield.IsWithin(s.Key, wanted)
	})
	if len(settings) == 0 {
		return nil, command.Negativef("no file of the project sets %s", output.OneLine(wanted))
	}
	slices.SortStableFunc(settings, func(a, b source.Setting) int {
		return cmp.Or(cmp.Compare(a.Path, b.Path), cmp.Compare(a.Line, b.Line))
	})
	var fields []BlamedField
	for _, s := range settings {
		for _, at := range append([]source.Place{s.Place}, s.Variables...) {
			f := BlamedField{Field: s.Key, Path: at.Path, Line: at.Line}
			f.column = max(at.Column, 2) // a line of an env file is not followed by indented ones
			fields = addBlamed(fields, f)
		}
	}
	return fields, nil
}

// addBlamed adds a field. The keys of an item in short syntax, such as "8080:80" in ports, become that item.
func addBlamed(fields []BlamedField, f BlamedField) []BlamedField {
	item := f.Field[:strings.LastIndexByte(f.Field, ']')+1]
	i := slices.IndexFunc(fields, func(other BlamedField) bool {
		isSamePlace := other.Path == f.Path && other.Line == f.Line
		return isSamePlace && (other.Field == f.Field || item != "" && apifield.IsWithin(other.Field, item))
	})
	if i < 0 {
		return append(fields, f)
	}
	if fields[i].Field != f.Field {
		fields[i].Field = item
	}
	return fields
}
