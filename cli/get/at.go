package get

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/addon"
	"github.com/mainstay-cluster/mainstay/internal/object/columns"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
)

// liveColumns are the columns that only a cluster can fill.
var liveColumns = []string{
	"Active", "Address", "Age", "Allowed Disruptions", "Available", "Completions", "Container-Runtime", "Current",
	"Duration", "IP", "Internal-IP", "Kernel-Version", "Last Schedule", "Nominated Node", "OS-Image",
	"Ready", "Reason", "Replicas", "Restarts", "Status", "Up-to-date", "Version",
}

// assignedColumns are the columns that a cluster fills if the manifest does not.
var assignedColumns = []string{"Capacity", "Cluster-IP", "Node", "Volume"}

// printDeclared prints the objects that a commit declares, in the requested output format.
func (o *getOptions) printDeclared(cmd *cobra.Command, targets []lookup.Target) error {
	reader, commit, err := o.OpenCommits(cmd.Context(), o.at)
	if err != nil {
		return err
	}
	all, err := reader.Objects(cmd.Context(), commit)
	if err != nil {
		return err
	}
	targets = mergeTargets(targets)
	shortID := display.ShortCommit(commit.Hash.String())
	found := make([][]load.Object, len(targets))
	var missing []string
	total := 0
	for i, t := range targets {
		var notFound []string
		found[i], notFound = o.selectDeclared(all, t, reader.Namespace)
		for _, name := range notFound {
			missing = append(missing, fmt.Sprintf("commit %s does not declare %s", shortID, name))
		}
		total += len(found[i])
	}
	if len(missing) == 0 || !o.output.IsStructured() {
		if err := o.printFound(cmd, targets, found); err != nil {
			return err
		}
	}
	switch {
	case len(missing) > 0:
		return command.Negativef("%s", strings.Join(missing, "\n"))
	case total == 0 && !o.output.IsStructured() && o.AllNamespaces:
		fmt.Fprintf(cmd.ErrOrStderr(), "No resources found in commit %s.\n", shortID)
	case total == 0 && !o.output.IsStructured():
		fmt.Fprintf(cmd.ErrOrStderr(), "No resources found in commit %s in namespace %s.\n", shortID, reader.Namespace)
	}
	return nil
}

// selectDeclared returns the objects that t and the flags select, and the names that are missing.
func (o *getOptions) selectDeclared(
	all []load.Object, t lookup.Target, namespace string,
) (found []load.Object, missing []string) {
	for _, name := range t.Names {
		ref := t.Ref(namespace, name)
		obj := commits.FindObject(all, ref)
		if obj == nil {
			missing = append(missing, ref.Text())
			continue
		}
		found = append(found, *obj)
	}
	if len(t.Names) > 0 {
		return found, missing
	}
	selector, _ := labels.Parse(o.selector) // validate has parsed it
	for _, obj := range all {
		inNamespace := !t.Kind.Namespaced || o.AllNamespaces || obj.Object.GetNamespace() == namespace
		matches := obj.Kind.GroupKind() == t.Kind.GroupKind() && selector.Matches(labels.Set(obj.Object.GetLabels()))
		if inNamespace && matches {
			found = append(found, obj)
		}
	}
	return found, nil
}

func (o *getOptions) printFound(cmd *cobra.Command, targets []lookup.Target, found [][]load.Object) error {
	if o.output.IsStructured() {
		items := []rawObject{}
		for _, obj := range slices.Concat(found...) {
			items = append(items, redactedManifest(&obj))
		}
		return o.writeItems(cmd.OutOrStdout(), targets, items)
	}
	p := &tablePrinter{options: o, w: cmd.OutOrStdout(), kinds: len(targets)}
	for i, t := range targets {
		if err := p.print(t.Kind, declaredTable(t.Kind, found[i])); err != nil {
			return err
		}
	}
	return nil
}

// redactedManifest returns an object as its manifest declares it, with secret values redacted.
func redactedManifest(o *load.Object) rawObject {
	fields := commits.ParseManifest(plan.HideInManifest(o.Declared, o.Encrypted))
	if o.Kind.Redact == nil {
		return fields
	}
	redacted := commits.FieldsOf(o.Kind.Redact(withoutPlaceholders(o)))
	for key := range fields { // copy only declared keys; redacted also has defaults
		fields[key] = redacted[key]
	}
	return fields
}

func withoutPlaceholders(o *load.Object) object.Object {
	return plan.Hide(o.Object, o.Encrypted, o.Encrypted)
}

// declaredTable returns objects as the API's table of a kind. Cells that only a cluster could fill are empty.
func declaredTable(k object.Kind, found []load.Object) *metav1.Table {
	var objs []object.Object
	for _, o := range found {
		objs = append(objs, withoutPlaceholders(&o))
	}
	table := columns.Table(k, objs)
	for i := range table.Rows {
		row := &table.Rows[i]
		raw, _ := json.Marshal(metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{
			Name:      objs[i].GetName(),
			Namespace: objs[i].GetNamespace(),
			Labels:    objs[i].GetLabels(),
		}}) // it has only texts
		row.Object = runtime.RawExtension{Raw: raw}
		for j, column := range table.ColumnDefinitions {
			if isLiveCell(k, column.Name, row.Cells[j]) {
				row.Cells[j] = ""
			}
		}
	}
	return table
}

// isLiveCell reports whether only a cluster could fill a cell of a declared object.
func isLiveCell(k object.Kind, column string, value any) bool {
	if k.Custom { // the columns of a custom kind show declared fields
		return value == nil || value == "<unknown>"
	}
	if k.Kind == "DaemonSet" && column == "Desired" { // it depends on the nodes
		return true
	}
	if k.Addon != nil {
		return slices.ContainsFunc(k.Addon.Columns, func(c addon.Column) bool { return c.Name == column && c.Live })
	}
	switch value {
	case "<unknown>", "<pending>":
		return true
	case "<none>", "<unset>", "":
		return slices.Contains(assignedColumns, column) || slices.Contains(liveColumns, column)
	}
	return slices.Contains(liveColumns, column)
}
