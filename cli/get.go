package cli

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/object"
)

// getOptions are the flags of `get`.
type getOptions struct {
	cloneOptions
	output        *Output
	allNamespaces bool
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
		GroupID: GroupCluster,
		Short:   "List objects",
		Long: `Lists objects of one or several kinds, or shows single ones, as kubectl does.

A kind may be given in singular, plural or by its short name; "all" is what an application usually consists of.
Exits with 1 if an object that was named does not exist.

With --at, it shows objects as a commit of the repository here declares them. What only a cluster knows, such as how
many Pods are ready, is empty.`,
		Example: `  mainstay get pods -A
  mainstay get deploy,rs,pods -l app=web -o wide
  mainstay get pod/web-1 deploy/web
  mainstay get nodes -o wide
  mainstay get revision 3f2a9c1 -o yaml
  mainstay get pods -w
  mainstay get deploy web --at HEAD~3 -o yaml`,
		ValidArgsFunction: completeKinds,
		RunE:              func(cmd *cobra.Command, args []string) error { return o.run(cmd, args) },
	}
	o.addFlags(cmd)
	o.addNamespace(cmd)
	o.output = AddOutput(cmd, "wide", "name")
	f := cmd.Flags()
	f.BoolVarP(&o.allNamespaces, "all-namespaces", "A", false, "objects of all namespaces")
	f.StringVarP(&o.selector, "selector", "l", "", "only objects whose labels match, such as app=web,tier!=db")
	f.StringVar(&o.fieldSelector, "field-selector", "", "only objects whose fields match, such as spec.nodeName=n1")
	f.BoolVar(&o.showLabels, "show-labels", false, "show labels as the last column")
	f.BoolVarP(&o.watch, "watch", "w", false, "keep printing what changes")
	f.StringVar(&o.at, "at", "", "objects as this `COMMIT` declares them")
	o.addPath(cmd)
	return cmd
}

func (o *getOptions) run(cmd *cobra.Command, args []string) error {
	targets, err := withCustomKinds(parseTargets, args, o.customKinds(cmd.Context()))
	if err != nil {
		return err
	}
	if err := o.check(targets); err != nil {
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
		return o.follow(cmd, c, targets[0])
	case o.output.isData():
		return o.printData(cmd, c, targets)
	case o.output.value == "name":
		return o.printNames(cmd, c, targets)
	}
	return o.printTables(cmd, c, targets)
}

func (o *getOptions) check(targets []target) error {
	if _, err := labels.Parse(o.selector); err != nil {
		return fmt.Errorf("--selector %q: %w", o.selector, err)
	}
	named := len(targets[0].names) > 0
	switch {
	case named && (o.selector != "" || o.fieldSelector != ""):
		return errors.New("give either names or a selector")
	case named && o.allNamespaces:
		return errors.New("give either names or --all-namespaces: a name belongs to one namespace")
	case o.watch && (len(targets) > 1 || len(targets[0].names) > 1):
		return errors.New("--watch follows one kind, or one object")
	case o.watch && (o.output.isData() || o.output.value == "name"):
		return errors.New("--watch prints tables: leave out --output, or use -o wide")
	case o.at != "" && (o.watch || o.fieldSelector != ""):
		return errors.New("--at shows what a commit declares: --watch and --field-selector are for what a cluster has")
	}
	return nil
}

func (o *getOptions) namespaceFor(c *client) string {
	if o.allNamespaces {
		return ""
	}
	return c.namespace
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

// printTables prints a table per kind, with an empty line between them.
func (o *getOptions) printTables(cmd *cobra.Command, c *client, targets []target) error {
	printed := 0
	var missing []error
	targets = merge(targets)
	for _, g := range targets {
		table, lost, err := o.table(cmd.Context(), c, g)
		if err != nil {
			return err
		}
		missing = append(missing, lost...)
		if len(table.Rows) == 0 {
			continue
		}
		if isNode(g.kind) {
			if err := describeNodes(cmd.Context(), c, table); err != nil {
				return err
			}
		}
		if printed > 0 {
			fmt.Fprintln(cmd.OutOrStdout())
		}
		dropEmptyColumns(table)
		w := &tableWriter{w: cmd.OutOrStdout(), columns: o.columns(g.kind)}
		if len(targets) > 1 {
			w.columns.prefix = typedName(g.kind, "")
		}
		if err := w.write(table); err != nil {
			return err
		}
		printed++
	}
	if len(missing) > 0 {
		return no("%s", errors.Join(missing...).Error())
	}
	if printed == 0 {
		return o.sayNone(cmd, c, targets)
	}
	return nil
}

// merge joins successive targets with names of the same kind into one, so that they share a table.
func merge(targets []target) []target {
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
		wide:      o.output.value == "wide",
		labels:    o.showLabels,
	}
}

// sayNone says that nothing was found, and points to other namespaces if they have something.
func (o *getOptions) sayNone(cmd *cobra.Command, c *client, targets []target) error {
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
		fmt.Fprintf(w, "No resources found in %s namespace; other namespaces have some: -A\n", c.namespace)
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
		maps.Copy(query, wholeObjects)
	}
	if len(t.names) == 0 {
		all := request{path: pathOf(t.kind, o.namespaceFor(c), ""), query: query, accept: acceptTable}
		return table, nil, c.get(ctx, all, table)
	}
	var missing []error
	for _, name := range t.names {
		var row metav1.Table
		named := request{path: pathOf(t.kind, c.namespace, name), query: query, accept: acceptTable}
		err := c.get(ctx, named, &row)
		switch {
		case isNotFound(err):
			missing = append(missing, errors.New(c.notFound(ctx, t.kind, name)))
		case err != nil:
			return nil, nil, err
		default:
			table.ColumnDefinitions = row.ColumnDefinitions
			table.Rows = append(table.Rows, row.Rows...)
		}
	}
	return table, missing, nil
}

// notFound says that the object does not exist, and names another namespace that has one of that name, if any: users
// often copy names from a list of all namespaces.
func (c *client) notFound(ctx context.Context, k object.Kind, name string) string {
	text := fmt.Sprintf("there is no %s %q", strings.ToLower(k.Kind), name)
	if !k.Namespaced {
		return text
	}
	text += " in namespace " + c.namespace
	var there metav1.PartialObjectMetadataList
	query := url.Values{"fieldSelector": {"metadata.name=" + name}}
	if c.get(ctx, request{path: pathOf(k, "", ""), query: query}, &there) == nil && len(there.Items) > 0 {
		return text + fmt.Sprintf(", but one in %s: -n %[1]s", there.Items[0].Namespace)
	}
	if k.Kind != "Pod" {
		return text
	}
	for _, workload := range slices.Backward(object.Workloads()) { // a Deployment before its ReplicaSets
		var there metav1.PartialObjectMetadata
		if c.get(ctx, request{path: pathOf(workload, c.namespace, name)}, &there) == nil {
			return text + fmt.Sprintf(", but a %s: %[1]s/%s", workload.Singular(), name)
		}
	}
	return text
}
