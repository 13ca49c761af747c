// Package get implements `get`, `describe` and `events`, which print a cluster's objects.
package get

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"slices"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/ps"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// getOptions are the flags of `get`.
type getOptions struct {
	commits.Options
	output        *output.Flag
	selector      string
	fieldSelector string
	showLabels    bool
	watch         bool
	at            string
}

func Command() *cobra.Command {
	o := &getOptions{}
	cmd := &cobra.Command{
		Use:   "get KIND[,KIND…] [NAME…]",
		Short: "Display one or many objects",
		Long: `Display one or many objects, like "kubectl get". KIND can be singular, plural or a short name; "all"
selects the most common kinds. The exit code is 1 if a named object is not found.

"get projects" and "get volumes" list those of Compose. So does "get services", as a table, if all
that runs is from Compose; "get svc" always lists Kubernetes' Services.

With --commit, objects are shown as they are declared in a commit of the local repository. Columns that
only a cluster can fill, such as the number of ready Pods, are empty.`,
		Example: `  # List the volumes of a Compose project
  mainstay get volumes shop

  # List Pods in all namespaces
  mainstay get pods -A

  # List several kinds by label, with more columns
  mainstay get deploy,rs,pods -l app=web -o wide

  # Show objects by kind and name
  mainstay get pod/web-1 deploy/web

  # Show a Revision as YAML
  mainstay get revision 3f2a9c1 -o yaml

  # Watch Pods
  mainstay get pods -w

  # Show a Deployment as it was declared three commits ago
  mainstay get deploy web --commit HEAD~3 -o yaml`,
		ValidArgsFunction: lookup.CompleteKinds,
		RunE:              func(cmd *cobra.Command, args []string) error { return o.run(cmd, args) },
	}
	o.AddCloneFlags(cmd)
	o.AddNamespace(cmd)
	o.output = output.AddFlag(cmd, "wide", "name")
	f := cmd.Flags()
	o.AddAllNamespaces(cmd, "objects")
	f.StringVarP(&o.selector, "selector", "l", "", "label `SELECTOR` to filter on, such as app=web,tier!=db")
	f.StringVar(&o.fieldSelector, "field-selector", "", "field `SELECTOR` to filter on, such as spec.nodeName=n1")
	f.BoolVar(&o.showLabels, "show-labels", false, "show labels as the last column")
	f.BoolVarP(&o.watch, "watch", "w", false, "after listing, watch for changes")
	command.AddCommitFlag(f, &o.at, "show objects as declared in `COMMIT`")
	return cmd
}

func (o *getOptions) run(cmd *cobra.Command, args []string) error {
	targets, err := lookup.WithCustomKinds(lookup.ParseTargets, args, o.customKinds(cmd.Context()))
	if err != nil {
		if isCompose, err := o.printCompose(cmd, args); isCompose {
			return err
		}
		if targets, err = o.resolveName(cmd.Context(), args, err); err != nil {
			return err
		}
	}
	if err := o.validate(targets); err != nil {
		return err
	}
	if o.at != "" {
		return o.printDeclared(cmd, targets)
	}
	c, err := o.Open()
	if err != nil {
		return err
	}
	if err := lookup.ExpandRevisions(cmd.Context(), c, targets); err != nil {
		return err
	}
	switch {
	case o.meansComposeServices(cmd.Context(), c, args):
		return ps.NewLister(cmd, c, &o.Connection, o.output).Services(args[1:])
	case o.watch:
		return o.watchTable(cmd, c, targets[0])
	case o.output.IsStructured():
		return o.printData(cmd, c, targets)
	}
	return o.printTables(cmd, c, targets)
}

// resolveName returns what args name without a kind, and selects its namespace. If there is no such thing, it returns
// notAKind.
func (o *getOptions) resolveName(ctx context.Context, args []string, notAKind error) ([]lookup.Target, error) {
	c, err := o.Open()
	if err != nil || len(args) != 1 {
		return nil, notAKind
	}
	m, err := lookup.ResolveAny(ctx, c, args[0])
	if m.Object == nil {
		return nil, cmp.Or(err, notAKind)
	}
	o.Namespace = c.Namespace
	return []lookup.Target{{Kind: m.Ref().Kind, Names: []string{m.Ref().Name}}}, nil
}

func (o *getOptions) validate(targets []lookup.Target) error {
	if _, err := labels.Parse(o.selector); err != nil {
		return lookup.ErrSelector
	}
	hasNames := len(targets[0].Names) > 0
	switch {
	case hasNames && (o.selector != "" || o.fieldSelector != ""):
		return errors.New("names cannot be combined with a selector")
	case hasNames && o.AllNamespaces:
		return errors.New("names cannot be combined with --all-namespaces")
	case o.watch && (len(targets) > 1 || len(targets[0].Names) > 1):
		return errors.New("--watch supports only one kind or one object")
	case o.watch && (o.output.IsStructured() || o.output.String() == "name"):
		return errors.New("--watch supports only table output: omit --output, or use -o wide")
	case o.at != "" && (o.watch || o.fieldSelector != ""):
		return errors.New("--commit cannot be combined with --watch or --field-selector")
	}
	return nil
}

func (o *getOptions) query() url.Values {
	q := url.Values{}
	if o.selector != "" {
		q.Set("labelSelector", o.selector)
	}
	if o.fieldSelector != "" {
		q.Set("fieldSelector", o.fieldSelector)
	}
	return q
}

// printTables prints a table per kind or, with -o name, the names in these tables.
func (o *getOptions) printTables(cmd *cobra.Command, c *client.Client, targets []lookup.Target) error {
	targets = mergeTargets(targets)
	p := &tablePrinter{options: o, w: cmd.OutOrStdout(), kinds: len(targets)}
	var missing []error
	for _, t := range targets {
		table, notFound, err := o.table(cmd.Context(), c, t)
		if err != nil {
			return err
		}
		if isNode(t.Kind) && len(table.Rows) > 0 && o.output.String() != "name" {
			if err := addNodeColumns(cmd.Context(), c, table); err != nil {
				return err
			}
		}
		if err := p.print(t.Kind, table); err != nil {
			return err
		}
		missing = append(missing, notFound...)
	}
	if len(missing) > 0 {
		return command.Negativef("%s", errors.Join(missing...))
	}
	if !p.hasPrinted && o.output.String() != "name" {
		return o.printNotFound(cmd, c, targets)
	}
	return nil
}

// tablePrinter prints the tables of one command, with an empty line between them.
type tablePrinter struct {
	options    *getOptions
	w          io.Writer
	kinds      int
	hasPrinted bool
}

func (p *tablePrinter) print(k object.Kind, table *metav1.Table) error {
	switch {
	case len(table.Rows) == 0:
		return nil
	case p.options.output.String() == "name":
		return printNames(p.w, k, table)
	case p.hasPrinted:
		fmt.Fprintln(p.w)
	}
	p.hasPrinted = true
	output.DropEmptyColumns(table)
	out := &output.TableWriter{W: p.w, Columns: p.options.columns(k)}
	if p.kinds > 1 {
		out.Columns.Prefix = lookup.TypedName(k, "")
	}
	return out.Write(table)
}

func printNames(w io.Writer, k object.Kind, table *metav1.Table) error {
	for _, row := range table.Rows {
		var meta metav1.PartialObjectMetadata
		if err := json.Unmarshal(row.Object.Raw, &meta); err != nil {
			return fmt.Errorf("read a table row's object: %w", err)
		}
		fmt.Fprintln(w, lookup.TypedName(k, meta.Name))
	}
	return nil
}

// mergeTargets merges consecutive named targets of the same kind, so that they share a table.
func mergeTargets(targets []lookup.Target) []lookup.Target {
	var merged []lookup.Target
	for _, t := range targets {
		last := len(merged) - 1
		if last >= 0 && merged[last].Kind.GroupKind() == t.Kind.GroupKind() && len(t.Names) > 0 {
			merged[last].Names = slices.Concat(merged[last].Names, t.Names)
			continue
		}
		merged = append(merged, t)
	}
	return merged
}

func (o *getOptions) columns(k object.Kind) output.Columns {
	return output.Columns{
		Namespace: o.AllNamespaces && k.Namespaced,
		Wide:      o.output.String() == "wide",
		Labels:    o.showLabels,
	}
}

// printNotFound says that nothing was found, and suggests -A if other namespaces have matches.
func (o *getOptions) printNotFound(cmd *cobra.Command, c *client.Client, targets []lookup.Target) error {
	w := cmd.ErrOrStderr()
	namespaced := slices.DeleteFunc(slices.Clone(targets), func(t lookup.Target) bool { return !t.Kind.Namespaced })
	if o.AllNamespaces || len(namespaced) == 0 {
		fmt.Fprintln(w, "No resources found.")
		return nil
	}
	if err := c.CheckNamespace(cmd.Context()); err != nil {
		return err
	}
	for _, t := range namespaced {
		elsewhere, err := c.Exists(cmd.Context(), t.Kind, o.query())
		if elsewhere {
			fmt.Fprintf(w, "No resources found in %s namespace; use -A to see those in other namespaces\n", c.Namespace)
		}
		if elsewhere || err != nil {
			return err
		}
	}
	fmt.Fprintf(w, "No resources found in %s namespace.\n", c.Namespace)
	return nil
}

// table returns one table of everything that t selects, and an error for each name that does not exist.
func (o *getOptions) table(ctx context.Context, c *client.Client, t lookup.Target) (*metav1.Table, []error, error) {
	query := o.query()
	if isNode(t.Kind) {
		query.Set("includeObject", string(metav1.IncludeObject)) // for addNodeColumns
	}
	if len(t.Names) == 0 {
		table, err := c.Table(ctx, t.Kind, o.NamespaceFor(c), "", query)
		return table, nil, err
	}
	table := &metav1.Table{}
	var missing []error
	for _, name := range t.Names {
		row, err := c.Table(ctx, t.Kind, c.Namespace, name, query)
		switch {
		case client.IsNotFound(err):
			missing = append(missing, errors.New(c.NotFoundText(ctx, t.Kind, name)))
		case err != nil:
			return nil, nil, err
		default:
			table.ColumnDefinitions = row.ColumnDefinitions
			table.Rows = append(table.Rows, row.Rows...)
		}
	}
	return table, missing, nil
}

// customKinds returns a function that fetches the custom kinds that `get` can show.
func (o *getOptions) customKinds(ctx context.Context) func() ([]object.Kind, error) {
	if o.at != "" {
		return o.DeclaredKinds(ctx, o.at)
	}
	return lookup.ServedKinds(ctx, &o.Connection)
}
