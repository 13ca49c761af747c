package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	metricsv1beta1 "k8s.io/metrics/pkg/apis/metrics/v1beta1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

const metricsPath = "/apis/metrics.k8s.io/v1beta1/"

// topOptions are the flags of `top`.
type topOptions struct {
	connection
	output     *Output
	containers bool
	recommend  bool
	selector   string
	sortBy     string
}

// usageRow is the resource usage of one node, Pod or container.
type usageRow struct {
	Namespace  string `json:"namespace,omitempty"`
	Name       string `json:"name"`
	Container  string `json:"container,omitempty"`
	Millicores int64  `json:"millicores"`
	Memory     int64  `json:"memoryBytes"`
}

func (r *usageRow) add(used corev1.ResourceList) {
	r.Millicores += used.Cpu().MilliValue()
	r.Memory += used.Memory().Value()
}

func (r *usageRow) cpuText() string    { return fmt.Sprintf("%dm", r.Millicores) }
func (r *usageRow) memoryText() string { return fmt.Sprintf("%dMi", r.Memory>>20) }

func topCommand() *cobra.Command {
	o := &topOptions{}
	cmd := &cobra.Command{
		Use:     "top [pods|nodes] [NAME] | PROJECT | [PROJECT/]SERVICE",
		GroupID: GroupInspect,
		Short:   "Show CPU and memory usage of Pods or nodes",
		Long: `Show the CPU and memory usage of Pods or nodes. CPU is the average over the last ten seconds, in
millicores. Memory is the working set, which excludes reclaimable file cache. Autoscalers and
"kubectl top" use the same metrics.

With --recommend, print the requests to commit for each workload, or for the one named as KIND/NAME.
They are the 90th percentile of its usage plus 15%, and more after an OOM kill.`,
		Example: `  # Show Pods in the default namespace
  mainstay top

  # Show Pods in all namespaces, sorted by memory
  mainstay top pods -A --sort-by memory

  # Show each container of the Pods with a label
  mainstay top pods -l app=web --containers

  # Show nodes
  mainstay top nodes

  # Print the requests to commit for a Deployment
  mainstay top --recommend deployment/web`,
		ValidArgs: []string{"pods", "nodes"},
		Args:      cobra.ArbitraryArgs,
		RunE:      o.run,
	}
	o.addFlags(cmd)
	o.addNamespace(cmd)
	o.output = AddOutput(cmd)
	f := cmd.Flags()
	o.addAllNamespaces(cmd, "Pods")
	f.BoolVar(&o.containers, "containers", false, "show the usage of each container")
	f.BoolVar(&o.recommend, "recommend", false, "print the requests to commit for each workload")
	f.StringVarP(&o.selector, "selector", "l", "", "label `SELECTOR` to filter on, such as app=web")
	f.StringVar(&o.sortBy, "sort-by", "", "`RESOURCE` to sort by, highest first: cpu or memory")
	return cmd
}

// parse checks the arguments and flags. It returns "pods" or "nodes", and the query for the list request.
func (o *topOptions) parse(args []string) (resource string, query url.Values, err error) {
	resource = "pods"
	if len(args) > 0 {
		kind, _ := object.ByName(args[0])
		resource = kind.Resource
	}
	if resource != "pods" && resource != "nodes" || len(args) > 2 {
		return "", nil, errors.New("`mainstay top` accepts pods or nodes, and at most one name")
	}
	if !slices.Contains([]string{"", "cpu", "memory"}, o.sortBy) {
		return "", nil, errors.New("--sort-by must be cpu or memory")
	}
	query = url.Values{"labelSelector": {o.selector}}
	if len(args) == 2 {
		query.Set("fieldSelector", "metadata.name="+args[1])
	}
	return resource, query, nil
}

// resolveCompose turns the name of a Compose service or project into flags. It returns the remaining arguments.
func (o *topOptions) resolveCompose(ctx context.Context, args []string) ([]string, error) {
	if len(args) != 1 {
		return args, nil
	}
	if _, isKind := object.ByName(args[0]); isKind {
		return args, nil
	}
	c, err := o.open()
	if err != nil {
		return args, nil // parse reports the unknown resource
	}
	s, err := findService(ctx, c, args[0])
	switch {
	case s.workload != nil:
		o.selector = object.ComposeServiceLabel + "=" + composeview.PartOf(s.workload).Name
	case s.project == "":
		return args, err
	}
	o.namespace, o.containers = c.namespace, true
	return nil, nil
}

func (o *topOptions) run(cmd *cobra.Command, args []string) error {
	if o.recommend {
		return o.runRecommend(cmd, args)
	}
	args, err := o.resolveCompose(cmd.Context(), args)
	if err != nil {
		return err
	}
	resource, query, err := o.parse(args)
	if err != nil {
		return usageError(cmd, err)
	}
	c, err := o.open()
	if err != nil {
		return err
	}
	read, grid := o.readPods, o.podGrid
	if resource == "nodes" {
		read, grid = readNodeUsage, nodeGrid
	}
	rows, err := read(cmd.Context(), c, query)
	switch {
	case isNotFound(err):
		return explain(err, "the servers are too old to report resource usage: upgrade all of them")
	case err != nil:
		return err
	case len(rows) == 0 && len(args) == 2:
		return Negativef("no metrics available for %s %q: it must exist and have run for 20 seconds", args[0], args[1])
	}
	o.sort(rows)
	if o.output.isStructured() {
		return o.output.encode(cmd.OutOrStdout(), rows)
	}
	if len(rows) == 0 {
		const text = "No %s found with metrics. The first metrics take 20 seconds.\n"
		_, err = fmt.Fprintf(cmd.ErrOrStderr(), text, resource)
		return err
	}
	cells, err := grid(cmd.Context(), c, rows)
	if err != nil {
		return err
	}
	return writeGrid(cmd.OutOrStdout(), "", cells)
}

func (o *topOptions) sort(rows []usageRow) {
	switch o.sortBy {
	case "cpu":
		slices.SortStableFunc(rows, func(a, b usageRow) int { return cmp.Compare(b.Millicores, a.Millicores) })
	case "memory":
		slices.SortStableFunc(rows, func(a, b usageRow) int { return cmp.Compare(b.Memory, a.Memory) })
	}
}

func (o *topOptions) readPods(ctx context.Context, c *client, query url.Values) ([]usageRow, error) {
	path := metricsPath + "pods"
	if !o.allNamespaces {
		if err := c.checkNamespace(ctx); err != nil {
			return nil, err
		}
		path = metricsPath + "namespaces/" + c.namespace + "/pods"
	}
	var response metricsv1beta1.PodMetricsList
	if err := c.get(ctx, request{path: path, query: query}, &response); err != nil {
		return nil, err
	}
	rows := []usageRow{}
	for _, pod := range response.Items {
		for i, container := range pod.Containers {
			if o.containers {
				rows = append(rows, usageRow{Namespace: pod.Namespace, Name: pod.Name, Container: container.Name})
			} else if i == 0 {
				rows = append(rows, usageRow{Namespace: pod.Namespace, Name: pod.Name})
			}
			rows[len(rows)-1].add(container.Usage)
		}
	}
	return rows, nil
}

func (o *topOptions) podGrid(_ context.Context, _ *client, rows []usageRow) ([][]cell, error) {
	line := func(namespace, name, container, cpu, memory string) []cell {
		texts := []string{name}
		if o.allNamespaces {
			texts = []string{namespace, name}
		}
		if o.containers {
			texts = append(texts, container)
		}
		return plainCells(append(texts, cpu, memory)...)
	}
	grid := [][]cell{line("NAMESPACE", "NAME", "CONTAINER", "CPU", "MEMORY")}
	for _, r := range rows {
		grid = append(grid, line(r.Namespace, r.Name, oneLine(r.Container), r.cpuText(), r.memoryText()))
	}
	return grid, nil
}

func readNodeUsage(ctx context.Context, c *client, query url.Values) ([]usageRow, error) {
	var response metricsv1beta1.NodeMetricsList
	if err := c.get(ctx, request{path: metricsPath + "nodes", query: query}, &response); err != nil {
		return nil, err
	}
	rows := make([]usageRow, len(response.Items))
	for i, node := range response.Items {
		rows[i].Name = node.Name
		rows[i].add(node.Usage)
	}
	return rows, nil
}

// nodeGrid also shows each node's usage as a percentage of its allocatable resources, as kubectl does.
func nodeGrid(ctx context.Context, c *client, rows []usageRow) ([][]cell, error) {
	nodes, _, err := list[*corev1.Node](withOptionalReads(ctx), c, "", nil)
	if ignoreForbidden(err) != nil { // without the nodes, the percentages are unknown
		return nil, err
	}
	allocatable := map[string]usageRow{}
	for _, node := range nodes {
		var capacity usageRow
		capacity.add(node.Status.Allocatable)
		allocatable[node.Name] = capacity
	}
	grid := [][]cell{plainCells("NAME", "CPU", "CPU%", "MEMORY", "MEMORY%")}
	for _, r := range rows {
		capacity := allocatable[r.Name]
		cpu, memory := percentText(r.Millicores, capacity.Millicores), percentText(r.Memory, capacity.Memory)
		grid = append(grid, plainCells(r.Name, r.cpuText(), cpu, r.memoryText(), memory))
	}
	return grid, nil
}

func percentText(part, whole int64) string {
	if whole <= 0 {
		return "<unknown>"
	}
	return fmt.Sprintf("%d%%", 100*part/whole)
}
