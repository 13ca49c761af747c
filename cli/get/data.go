package get

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
)

// rawObject is an object as the server sent it, with every field.
type rawObject = map[string]any

// printData prints a single named object as it is, and everything else as a v1 List, as kubectl does.
func (o *getOptions) printData(cmd *cobra.Command, c *client.Client, targets []lookup.Target) error {
	items := []rawObject{}
	for _, t := range targets {
		objs, err := o.objects(cmd.Context(), c, t)
		if err != nil {
			return err
		}
		items = append(items, objs...)
	}
	return o.writeItems(cmd.OutOrStdout(), targets, items)
}

func (o *getOptions) writeItems(w io.Writer, targets []lookup.Target, items []rawObject) error {
	if len(targets) == 1 && len(targets[0].Names) == 1 {
		return o.output.Encode(w, items[0])
	}
	return o.output.Encode(w, rawObject{
		"apiVersion": "v1",
		"kind":       "List",
		"metadata":   rawObject{},
		"items":      items,
	})
}

func (o *getOptions) objects(ctx context.Context, c *client.Client, t lookup.Target) ([]rawObject, error) {
	if len(t.Names) == 0 {
		return o.listData(ctx, c, t)
	}
	var objs []rawObject
	for _, name := range t.Names {
		raw, err := c.GetRaw(ctx, client.Request{Path: client.Path(t.Kind, c.Namespace, name)})
		if err != nil {
			return nil, c.ExplainNotFound(ctx, t.Kind, name, err)
		}
		var obj rawObject
		if err := utiljson.Unmarshal(raw, &obj); err != nil {
			return nil, fmt.Errorf("read %s %s: %w", t.Kind.Kind, name, err)
		}
		objs = append(objs, obj)
	}
	return objs, nil
}

// listData returns the objects that t selects. It sets their apiVersion and kind, which the items of a list lack.
func (o *getOptions) listData(ctx context.Context, c *client.Client, t lookup.Target) ([]rawObject, error) {
	var response client.RawList
	request := client.Request{Path: client.Path(t.Kind, o.NamespaceFor(c), ""), Query: o.query()}
	if err := c.Get(ctx, request, &response); err != nil {
		return nil, err
	}
	var objs []rawObject
	for _, item := range response.Items {
		var obj rawObject
		if err := utiljson.Unmarshal(item, &obj); err != nil {
			return nil, fmt.Errorf("read the list of %s: %w", t.Kind.Resource, err)
		}
		obj["apiVersion"] = t.Kind.GroupVersion().String()
		obj["kind"] = t.Kind.Kind
		objs = append(objs, obj)
	}
	return objs, nil
}

// watchTable prints a table of what t selects, and then a row for every change.
func (o *getOptions) watchTable(cmd *cobra.Command, c *client.Client, t lookup.Target) error {
	ctx := cmd.Context()
	r := client.Request{Path: client.Path(t.Kind, o.NamespaceFor(c), ""), Query: o.query(), Accept: client.AcceptTable}
	if len(t.Names) == 1 {
		r.Query.Set("fieldSelector", "metadata.name="+t.Names[0])
	}
	out := &output.TableWriter{W: cmd.OutOrStdout(), Columns: o.columns(t.Kind)}
	for {
		var table metav1.Table
		if err := c.Get(ctx, r, &table); err != nil {
			return err
		}
		if len(table.Rows) > 0 || out.Started {
			if err := out.Write(&table); err != nil {
				return err
			}
		}
		err := c.WatchFrom(ctx, r, table.ResourceVersion, func(_ string, raw []byte) error {
			var change metav1.Table
			if err := json.Unmarshal(raw, &change); err != nil {
				return fmt.Errorf("read a watched table: %w", err)
			}
			if len(change.ColumnDefinitions) == 0 { // only the first event has column definitions
				change.ColumnDefinitions = table.ColumnDefinitions
			}
			return out.Write(&change)
		})
		if !errors.Is(err, client.ErrRelist) {
			return err
		}
	}
}
