package cli

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// getOptions are the flags of `get`.
type getOptions struct {
	cloneOptions
	output        *Output
	selector      string
	fieldSelector string
	showLabels    bool
	watch         bool
	at            string
}

func getCommand() *cobra.Command {
	o := &getOptions{}
	cmd := &cobra.Command{
		Use:     "get KIND[,KIND…] [NAME…]",
		GroupID: GroupInspect,
		Short:   "Display one or many objects",
		Long: `Display one or many objects, like "kubectl get". KIND can be singular, plural or a short name; "all"
selects the kinds that an application usually consists of. The exit code is 1 if a named object is
not found.

With --at, objects are shown as they are declared in a commit of the local repository. Columns that
only a cluster can fill, such as the number of ready Pods, are empty.`,
		Example: `  # List Pods in all namespaces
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
  mainstay get deploy web --at HEAD~3 -o yaml`,
		ValidArgsFunction: completeKinds,
		RunE:              func(cmd *cobra.Command, args []string) error { return o.run(cmd, args) },
	}
	o.addCloneFlags(cmd)
	o.addNamespace(cmd)
	o.output = AddOutput(cmd, "wide", "name")
	f := cmd.Flags()
	o.addAllNamespaces(cmd, "objects")
	f.StringVarP(&o.selector, "selector", "l", "", "label `SELECTOR` to filter on, such as app=web,tier!=db")
	f.StringVar(&o.fieldSelector, "field-selector", "", "field `SELECTOR` to filter on, such as spec.nodeName=n1")
	f.BoolVar(&o.showLabels, "show-labels", false, "show labels as the last column")
	f.BoolVarP(&o.watch, "watch", "w", false, "after listing, watch for changes")
	f.StringVar(&o.at, "at", "", "show objects as declared in `COMMIT`")
	return cmd
}

func (o *getOptions) run(cmd *cobra.Command, args []string) error {
	targets, err := withCustomKinds(parseTargets, args, o.customKinds(cmd.Context()))
	if err != nil {
		return err
	}
	if err := o.validate(targets); err != nil {
		return err
	}
	if o.at != "" {
		return o.printDeclared(cmd, targets)
	}
	c, err := o.open()
	if err != nil {
		return err
	}
	if err := expandRevisions(cmd.Context(), c, targets); err != nil {
		return err
	}
	switch {
	case o.watch:
		return o.watchTable(cmd, c, targets[0])
	case o.output.isStructured():
		return o.printData(cmd, c, targets)
	}
	return o.printTables(cmd, c, targets)
}

// errSelector replaces the selector parser's error, because that error echoes the user's input.
var errSelector = errors.New("--selector must be a label selector, such as app=web,tier!=cache or 'env in (dev, test)'")

func (o *getOptions) validate(targets []target) error {
	if _, err := labels.Parse(o.selector); err != nil {
		return errSelector
	}
	hasNames := len(targets[0].names) > 0
	switch {
	case hasNames && (o.selector != "" || o.fieldSelector != ""):
		return errors.New("names cannot be combined with a selector")
	case hasNames && o.allNamespaces:
		return errors.New("names cannot be combined with --all-namespaces")
	case o.watch && (len(targets) > 1 || len(targets[0].names) > 1):
		return errors.New("--watch supports only one kind or one object")
	case o.watch && (o.output.isStructured() || o.output.String() == "name"):
		return errors.New("--watch supports only table output: omit --output, or use -o wide")
	case o.at != "" && (o.watch || o.fieldSelector != ""):
		return errors.New("--at cannot be combined with --watch or --field-selector")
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
func (o *getOptions) printTables(cmd *cobra.Command, c *client, targets []target) error {
	targets = mergeTargets(targets)
	p := &tablePrinter{options: o, w: cmd.OutOrStdout(), kinds: len(targets)}
	var missing []error
	for _, t := range targets {
		table, notFound, err := o.table(cmd.Context(), c, t)
		if err != nil {
			return err
		}
		if isNode(t.kind) && len(table.Rows) > 0 && o.output.String() != "name" {
			if err := addNodeColumns(cmd.Context(), c, table); err != nil {
				return err
			}
		}
		if err := p.print(t.kind, table); err != nil {
			return err
		}
		missing = append(missing, notFound...)
	}
	if len(missing) > 0 {
		return Negativef("%s", errors.Join(missing...))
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
	dropEmptyColumns(table)
	out := &tableWriter{w: p.w, columns: p.options.columns(k)}
	if p.kinds > 1 {
		out.columns.prefix = typedName(k, "")
	}
	return out.write(table)
}

func printNames(w io.Writer, k object.Kind, table *metav1.Table) error {
	for _, row := range table.Rows {
		var meta metav1.PartialObjectMetadata
		if err := json.Unmarshal(row.Object.Raw, &meta); err != nil {
			return fmt.Errorf("read a table row's object: %w", err)
		}
		fmt.Fprintln(w, typedName(k, meta.Name))
	}
	return nil
}

// mergeTargets merges consecutive named targets of the same kind, so that they share a table.
func mergeTargets(targets []target) []target {
	var merged []target
	for _, t := range targets {
		last := len(merged) - 1
		if last >= 0 && merged[last].kind.GroupKind() == t.kind.GroupKind() && len(t.names) > 0 {
			merged[last].names = slices.Concat(merged[last].names, t.names)
			continue
		}
		merged = append(merged, t)
	}
	return merged
}

func (o *getOptions) columns(k object.Kind) columns {
	return columns{
		namespace: o.allNamespaces && k.Namespaced,
		wide:      o.output.String() == "wide",
		labels:    o.showLabels,
	}
}

// printNotFound says that nothing was found, and suggests -A if other namespaces have matches.
func (o *getOptions) printNotFound(cmd *cobra.Command, c *client, targets []target) error {
	w := cmd.ErrOrStderr()
	if o.allNamespaces || !slices.ContainsFunc(targets, func(t target) bool { return t.kind.Namespaced }) {
		fmt.Fprintln(w, "No resources found.")
		return nil
	}
	if err := c.checkNamespace(cmd.Context()); err != nil {
		return err
	}
	elsewhere, err := o.existAnywhere(cmd.Context(), c, targets)
	if err != nil {
		return err
	}
	if elsewhere {
		fmt.Fprintf(w, "No resources found in %s namespace; use -A to see those in other namespaces\n", c.namespace)
		return nil
	}
	fmt.Fprintf(w, "No resources found in %s namespace.\n", c.namespace)
	return nil
}

// existAnywhere reports whether any namespace has objects that targets and the selectors match.
func (o *getOptions) existAnywhere(ctx context.Context, c *client, targets []target) (bool, error) {
	for _, t := range targets {
		if !t.kind.Namespaced {
			continue
		}
		if found, err := c.exists(ctx, t.kind, o.query()); found || err != nil {
			return found, err
		}
	}
	return false, nil
}

// table returns one table of everything that t selects, and an error for each name that does not exist.
func (o *getOptions) table(ctx context.Context, c *client, t target) (*metav1.Table, []error, error) {
	table := &metav1.Table{}
	query := o.query()
	if isNode(t.kind) {
		maps.Copy(query, includeObjectQuery)
	}
	if len(t.names) == 0 {
		all := request{path: apiPath(t.kind, o.namespaceFor(c), ""), query: query, accept: acceptTable}
		return table, nil, c.get(ctx, all, table)
	}
	var missing []error
	for _, name := range t.names {
		var row metav1.Table
		req := request{path: apiPath(t.kind, c.namespace, name), query: query, accept: acceptTable}
		err := c.get(ctx, req, &row)
		switch {
		case isNotFound(err):
			missing = append(missing, errors.New(c.notFoundText(ctx, t.kind, name)))
		case err != nil:
			return nil, nil, err
		default:
			table.ColumnDefinitions = row.ColumnDefinitions
			table.Rows = append(table.Rows, row.Rows...)
		}
	}
	return table, missing, nil
}

// notFoundText says that the object does not exist. If another namespace has an object of that name, the text suggests
// that namespace, because users often copy names from the output of --all-namespaces.
func (c *client) notFoundText(ctx context.Context, k object.Kind, name string) string {
	text := fmt.Sprintf("%s %q not found", strings.ToLower(k.Kind), name)
	if !k.Namespaced {
		return text
	}
	text += " in namespace " + c.namespace
	var found metav1.PartialObjectMetadataList
	query := url.Values{"fieldSelector": {"metadata.name=" + name}}
	if c.get(ctx, request{path: apiPath(k, "", ""), query: query}, &found) == nil && len(found.Items) > 0 {
		return text + fmt.Sprintf("; did you mean -n %s?", found.Items[0].Namespace)
	}
	if k.Kind != "Pod" {
		return text
	}
	for _, workload := range slices.Backward(object.Workloads()) { // a Deployment before its ReplicaSets
		var found metav1.PartialObjectMetadata
		if c.get(ctx, request{path: apiPath(workload, c.namespace, name)}, &found) == nil {
			return text + fmt.Sprintf("; did you mean %s/%s?", workload.Singular(), name)
		}
	}
	return text
}

// explainNotFound turns a 404 for an object into a negative result. It returns other errors unchanged.
func (c *client) explainNotFound(ctx context.Context, k object.Kind, name string, err error) error {
	if isNotFound(err) {
		return Negativef("%s", c.notFoundText(ctx, k, name))
	}
	return err
}
