package cli

import (
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"
	utiljson "k8s.io/apimachinery/pkg/util/json"
)

// rawObject is an object as the server sent it, with every field.
type rawObject = map[string]any

// printData prints a single named object as it is, and everything else as a v1 List, as kubectl does.
func (o *getOptions) printData(cmd *cobra.Command, c *client, targets []target) error {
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

func (o *getOptions) writeItems(w io.Writer, targets []target, items []rawObject) error {
	if len(targets) == 1 && len(targets[0].names) == 1 {
		return o.output.encode(w, items[0])
	}
	return o.output.encode(w, rawObject{
		"apiVersion": "v1",
		"kind":       "List",
		"metadata":   rawObject{},
		"items":      items,
	})
}

func (o *getOptions) objects(ctx context.Context, c *client, t target) ([]rawObject, error) {
	if len(t.names) == 0 {
		return o.listData(ctx, c, t)
	}
	var objs []rawObject
	for _, name := range t.names {
		raw, err := c.getRaw(ctx, request{path: apiPath(t.kind, c.namespace, name)})
		if err != nil {
			return nil, c.explainNotFound(ctx, t.kind, name, err)
		}
		var obj rawObject
		if err := utiljson.Unmarshal(raw, &obj); err != nil {
			return nil, fmt.Errorf("read %s %s: %w", t.kind.Kind, name, err)
		}
		objs = append(objs, obj)
	}
	return objs, nil
}

// listData returns the objects that t selects. It sets their apiVersion and kind, which the items of a list lack.
func (o *getOptions) listData(ctx context.Context, c *client, t target) ([]rawObject, error) {
	var response rawList
	if err := c.get(ctx, request{path: apiPath(t.kind, o.namespaceFor(c), ""), query: o.query()},
		&response); err != nil {
		return nil, err
	}
	var objs []rawObject
	for _, item := range response.Items {
		var obj rawObject
		if err := utiljson.Unmarshal(item, &obj); err != nil {
			return nil, fmt.Errorf("read the list of %s: %w", t.kind.Resource, err)
		}
		obj["apiVersion"] = t.kind.GroupVersion().String()
		obj["kind"] = t.kind.Kind
		objs = append(objs, obj)
	}
	return objs, nil
}
