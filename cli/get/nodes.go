package get

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// runningPods selects the Pods that count towards their node's Pod limit.
var runningPods = url.Values{
	"fieldSelector": {"status.phase!=Succeeded,status.phase!=Failed"},
	"includeObject": {string(metav1.IncludeNone)},
}

// isNode reports whether k is Node, whose table gets additional columns.
func isNode(k object.Kind) bool {
	return k.GroupVersionKind == object.KindFor[*corev1.Node]().GroupVersionKind
}

// addNodeColumns adds columns that kubectl lacks: each node's Pod count and limit and, for -o wide, its Pod CIDR and
// taints. The table's rows must include the full Nodes.
func addNodeColumns(ctx context.Context, c *client.Client, table *metav1.Table) error {
	pods, err := podsByNode(client.WithOptionalReads(ctx), c)
	if err != nil {
		return client.IgnoreForbidden(err) // kubectl's columns need no permission to list Pods
	}
	column := columnNamed(table, "Age")
	table.ColumnDefinitions = slices.Insert(table.ColumnDefinitions, column, metav1.TableColumnDefinition{Name: "Pods"})
	table.ColumnDefinitions = append(table.ColumnDefinitions,
		metav1.TableColumnDefinition{Name: "Pod-Range", Priority: 1},
		metav1.TableColumnDefinition{Name: "Taints", Priority: 1},
	)
	for i := range table.Rows {
		row := &table.Rows[i]
		var node corev1.Node
		if err := json.Unmarshal(row.Object.Raw, &node); err != nil {
			return fmt.Errorf("read a table row's object: %w", err)
		}
		row.Cells = slices.Insert(row.Cells, column, any(podCountText(&node, pods[node.Name])))
		row.Cells = append(row.Cells,
			cmp.Or(node.Spec.PodCIDR, "<none>"),
			cmp.Or(taintText(node.Spec.Taints), "<none>"),
		)
	}
	return nil
}

// podsByNode returns the number of running Pods on each node.
func podsByNode(ctx context.Context, c *client.Client) (map[string]int, error) {
	table, err := c.Table(ctx, object.KindFor[*corev1.Pod](), "", "", runningPods)
	if err != nil {
		return nil, err
	}
	count := map[string]int{}
	column := columnNamed(table, "Node")
	for _, row := range table.Rows {
		if column < len(row.Cells) {
			count[output.TableCellText(row.Cells[column])]++
		}
	}
	return count, nil
}

// columnNamed returns the index of a column, or the number of columns if there is no such column.
func columnNamed(table *metav1.Table, name string) int {
	i := slices.IndexFunc(table.ColumnDefinitions, func(d metav1.TableColumnDefinition) bool { return d.Name == name })
	if i < 0 {
		return len(table.ColumnDefinitions)
	}
	return i
}

// podCountText returns "7/110" for 7 Pods on a node that allows 110. A node that has not joined has no limit yet.
func podCountText(node *corev1.Node, pods int) string {
	if limit, ok := node.Status.Allocatable[corev1.ResourcePods]; ok {
		return fmt.Sprintf("%d/%s", pods, limit.String())
	}
	return fmt.Sprint(pods)
}

func taintText(taints []corev1.Taint) string {
	var list []string
	for i := range taints {
		list = append(list, taints[i].ToString())
	}
	return strings.Join(list, ",")
}
