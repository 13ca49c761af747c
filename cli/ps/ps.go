// Package ps lists services, volumes and projects in Compose's terms, for `ps` and `get`. Start at Lister.
package ps

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// Command returns `ps`.
func Command() *cobra.Command {
	connection := &client.Connection{}
	cmd := &cobra.Command{
		Use:   "ps [NAME...]",
		Short: "List what runs, with its state and commit",
		Long: `List the services of all Compose projects, and any other workloads and standalone Pods. COMMIT is the
one that last changed what the newest running container runs, including the files of its build. AGE
is that container's. PORTS has the published ports, and the host names of Compose services.

"running" says nothing about requests: "mainstay status" also knows whether those succeed.
The exit code is 1 if a name matches nothing.`,
		Example: `  mainstay ps
  mainstay ps shop
  mainstay ps shop/web -o json`,
	}
	connection.AddFlags(cmd)
	connection.AddNamespace(cmd)
	cmd.Flags().BoolP("all", "a", false, "has no effect: stopped services are always listed")
	format := output.AddFlag(cmd)
	cmd.RunE = func(cmd *cobra.Command, names []string) error {
		c, err := connection.Open()
		if err != nil {
			return err
		}
		return NewLister(cmd, c, connection, format).Services(names)
	}
	return cmd
}

// Lister prints the lists. Each takes the names of projects or of their parts, and prints everything without any.
type Lister struct {
	cmd       *cobra.Command
	client    *client.Client
	namespace string // "" for all that the user may see
	format    *output.Flag
}

// NewLister returns a Lister for a client that flags have opened.
func NewLister(cmd *cobra.Command, c *client.Client, flags *client.Connection, format *output.Flag) *Lister {
	l := &Lister{cmd: cmd, client: c, format: format}
	if flags.Namespace != "" || c.Namespace != metav1.NamespaceDefault {
		l.namespace = flags.NamespaceFor(c)
	}
	return l
}

// list returns the objects of a kind. If the user may not list all namespaces, it falls back to the client's.
func (l *Lister) list(ctx context.Context, kind object.Kind) ([]object.Object, error) {
	found, err := client.ListKind(client.WithOptionalReads(ctx), l.client, kind, l.namespace, nil)
	if client.IsForbidden(err) {
		return client.ListKind(ctx, l.client, kind, l.client.Namespace, nil)
	}
	return found, err
}

// listOf is like Lister.list, for a kind that is known.
func listOf[T object.Object](ctx context.Context, l *Lister) (all []T, err error) {
	found, err := l.list(ctx, object.KindFor[T]())
	for _, obj := range found {
		all = append(all, obj.(T))
	}
	return all, err
}

// ID names a service or a volume. Outside of Compose projects, Project is the namespace.
type ID struct {
	Project string `json:"project"`
	Name    string `json:"name"`
}

func idOf(obj object.Object) ID {
	if part := composeview.NamedPart(obj); part != nil {
		return ID{part.Project, part.Name}
	}
	return ID{obj.GetNamespace(), obj.GetName()}
}

func (id ID) id() ID { return id }

func (id ID) matches(name string) bool {
	return name == id.Project || name == id.Name || name == id.Project+"/"+id.Name
}

// row is an entry of a list.
type row interface {
	id() ID
	cells(now time.Time) []output.Cell
}

// named returns the sorted rows that have one of the names, or a negative result if a name matches none.
func named[T row](rows []T, names []string, noun string) ([]T, error) {
	for _, name := range names {
		if !slices.ContainsFunc(rows, func(r T) bool { return r.id().matches(name) }) {
			return nil, command.Negativef("there is no %s %q", noun, name)
		}
	}
	if len(names) > 0 {
		rows = slices.DeleteFunc(rows, func(r T) bool { return !slices.ContainsFunc(names, r.id().matches) })
	}
	slices.SortFunc(rows, func(a, b T) int {
		return cmp.Or(cmp.Compare(a.id().Project, b.id().Project), cmp.Compare(a.id().Name, b.id().Name))
	})
	return rows, nil
}

func printRows[T row](l *Lister, rows []T, noun string, columns ...string) error {
	if l.format.IsStructured() {
		return l.format.Encode(l.cmd.OutOrStdout(), append([]T{}, rows...))
	}
	if len(rows) == 0 {
		_, err := fmt.Fprintf(l.cmd.ErrOrStderr(), "No %ss found: see `mainstay status`.\n", noun)
		return err
	}
	grid := [][]output.Cell{output.PlainCells(columns...)}
	for _, r := range rows {
		cells := r.cells(time.Now())
		for i := range cells {
			cells[i].Text = output.OrDash(output.OneLine(cells[i].Text))
		}
		grid = append(grid, cells)
	}
	return output.WriteGrid(l.cmd.OutOrStdout(), "", grid)
}
