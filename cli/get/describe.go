package get

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
)

// describeOptions are the flags of `describe`, which selects objects as `get` does.
type describeOptions struct{ getOptions }

func DescribeCommand() *cobra.Command {
	o := &describeOptions{getOptions{output: &output.Flag{}}}
	cmd := &cobra.Command{
		Use:   "describe NAME | KIND [NAME…]",
		Short: "Show details of an object, and the commit it came from",
		Long: `Show the details and recent events of an object, preceded by the file, line and commit that declared
it. For a Pod, that is the declaration of its workload, such as a Deployment.

Without a name, all objects of the kind are shown. The exit code is 1 if a named object is not
found.`,
		Example: `  # Describe a Deployment, or a Pod
  mainstay describe deployment web
  mainstay describe pod/web-7d4b9c-x2x5p

  # Describe all nodes
  mainstay describe node

  # Show the result of a commit
  mainstay describe revision 3f2a9c1`,
		ValidArgsFunction: lookup.CompleteKinds,
		RunE:              func(cmd *cobra.Command, args []string) error { return o.run(cmd, args) },
	}
	o.AddFlags(cmd)
	o.AddNamespace(cmd)
	cmd.Flags().StringVarP(&o.selector, "selector", "l", "", "label `SELECTOR` to filter on, such as app=web")
	o.AddAllNamespaces(cmd, "objects")
	return cmd
}

func (o *describeOptions) run(cmd *cobra.Command, args []string) error {
	targets, err := lookup.WithCustomKinds(lookup.ParseTargets, args, lookup.ServedKinds(cmd.Context(), &o.Connection))
	if err != nil {
		return o.describeNamed(cmd, args, err)
	}
	if err := o.validate(targets); err != nil {
		return err
	}
	c, err := o.Open()
	if err != nil {
		return err
	}
	if err := lookup.ExpandRevisions(cmd.Context(), c, targets); err != nil {
		return err
	}
	if len(targets) == 1 && len(targets[0].Names) == 1 {
		if _, err := targets[0].Resolve(cmd.Context(), c); err != nil {
			return err
		}
	}
	printed := 0
	for _, t := range targets {
		refs, err := o.refs(cmd.Context(), c, t)
		if err != nil {
			return err
		}
		for _, ref := range refs {
			if printed > 0 {
				fmt.Fprint(cmd.OutOrStdout(), "\n\n")
			}
			if err := describeOne(cmd.Context(), c, cmd.OutOrStdout(), ref); err != nil {
				return err
			}
			printed++
		}
	}
	if printed == 0 {
		return o.printNotFound(cmd, c, targets)
	}
	return nil
}

// describeNamed describes what args name without a kind. If there is no such thing, it returns notAKind.
func (o *describeOptions) describeNamed(cmd *cobra.Command, args []string, notAKind error) error {
	if len(args) == 2 && (args[0] == composeview.Service || args[0] == composeview.Volume) { // as plans name it
		args = args[1:]
	}
	c, err := o.Open()
	if err != nil || len(args) != 1 {
		return notAKind
	}
	m, err := lookup.ResolveAny(cmd.Context(), c, args[0])
	if m.Object == nil {
		return cmp.Or(err, notAKind)
	}
	ref := m.Ref()
	if m.Container == "" {
		return describeOne(cmd.Context(), c, cmd.OutOrStdout(), ref)
	}
	d := &description{
		client: c,
		ref:    ref,
		obj:    m.Object,
		now:    time.Now(),
	}
	text, err := d.service(cmd.Context(), m.Container)
	if err != nil {
		return err
	}
	return printDescription(cmd.Context(), c, cmd.OutOrStdout(), ref, text)
}

// refs returns the objects that t selects.
func (o *describeOptions) refs(ctx context.Context, c *client.Client, t lookup.Target) ([]lookup.Ref, error) {
	var refs []lookup.Ref
	for _, name := range t.Names {
		refs = append(refs, t.Ref(c.Namespace, name))
	}
	if len(t.Names) > 0 {
		return refs, nil
	}
	objs, err := o.listData(ctx, c, t)
	if err != nil {
		return nil, err
	}
	for _, obj := range objs {
		meta, _ := obj["metadata"].(rawObject)
		namespace, _ := meta["namespace"].(string)
		name, _ := meta["name"].(string)
		refs = append(refs, t.Ref(namespace, name))
	}
	return refs, nil
}

func describeOne(ctx context.Context, c *client.Client, w io.Writer, ref lookup.Ref) error {
	text, err := describeText(ctx, c, ref)
	if err != nil {
		return c.ExplainNotFound(ctx, ref.Kind, ref.Name, err)
	}
	return printDescription(ctx, c, w, ref, text)
}

func printDescription(ctx context.Context, c *client.Client, w io.Writer, ref lookup.Ref, text string) error {
	if err := describeOrigin(ctx, c, w, ref, valueColumn(text)); err != nil {
		return err
	}
	_, err := io.WriteString(w, text)
	return err
}

// valueColumn returns the column at which the values of a description begin, so that the header can use the same
// column.
func valueColumn(text string) int {
	first, _, _ := strings.Cut(text, "\n")
	label, value, ok := strings.Cut(first, ":")
	if !ok || strings.TrimSpace(value) == "" {
		return labelWidth
	}
	return len(label) + 1 + len(value) - len(strings.TrimLeft(value, " "))
}

// describeOrigin prints the header of a description: where the object came from.
func describeOrigin(ctx context.Context, c *client.Client, w io.Writer, ref lookup.Ref, column int) error {
	source, err := lookup.OriginOf(ctx, c, ref)
	if err != nil || source == nil {
		return err
	}
	label := "Source:"
	for _, line := range source.Lines(ctx, c, time.Now()) {
		if _, err := fmt.Fprintf(w, "%-*s%s\n", column, label, line); err != nil {
			return err
		}
		label = ""
	}
	return nil
}

// describeText describes one object. Each of Mainstay's own kinds has its own layout; Kubernetes kinds share one
// layout.
func describeText(ctx context.Context, c *client.Client, ref lookup.Ref) (string, error) {
	raw, err := c.GetRaw(ctx, client.Request{Path: client.Path(ref.Kind, ref.Namespace, ref.Name)})
	if err != nil {
		return "", err
	}
	obj := ref.Kind.New()
	if err := json.Unmarshal(raw, obj); err != nil {
		return "", fmt.Errorf("read %s %s: %w", ref.Kind.Kind, ref.Name, err)
	}
	switch obj := obj.(type) {
	case *object.Revision:
		return DescribeRevision(obj, time.Now()), nil
	case *object.Build:
		return describeBuild(obj, time.Now()), nil
	case *object.Source:
		return describeSource(obj), nil
	case *object.Cluster:
		return describeCluster(obj, time.Now()), nil
	}
	d := &description{
		client: c,
		ref:    ref,
		obj:    obj,
		now:    time.Now(),
	}
	if backup, ok := obj.(*object.Backup); ok {
		cluster, _ := client.Cluster(client.WithOptionalReads(ctx), c, nil) // not every user may read it
		return d.backup(backup, trailer.For(&cluster))
	}
	if err := utiljson.Unmarshal(raw, &d.data); err != nil {
		return "", fmt.Errorf("read %s %s: %w", ref.Kind.Kind, ref.Name, err)
	}
	return d.write(ctx)
}
