package top

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/mainstay-cluster/mainstay/cli/client"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

const recommendationsPath = "/mainstay/v1/recommendations"

// recommendation is what one container of a workload should request.
type recommendation struct {
	Kind      string              `json:"kind"`
	Namespace string              `json:"namespace"`
	Name      string              `json:"name"`
	Container string              `json:"container"`
	Compose   *composeview.Part   `json:"compose,omitempty"`
	Seconds   int64               `json:"measuredSeconds"`
	Declared  corev1.ResourceList `json:"declaredRequests,omitempty"`
	Requests  corev1.ResourceList `json:"requests"`
	Limits    corev1.ResourceList `json:"limits,omitempty"` // only those that must rise with the requests
}

// measuredNeed is an item of the server's response. An amount of zero is not known yet.
type measuredNeed struct {
	Kind, Namespace, Name, Container string
	CPU, Memory, Seconds             int64
}

func (o *topOptions) runRecommend(cmd *cobra.Command, args []string) error {
	if len(args) > 1 || o.sortBy != "" {
		err := errors.New("--recommend accepts one KIND/NAME, project or service, and no --sort-by")
		return command.UsageError(cmd, err)
	}
	c, err := o.Open()
	if err != nil {
		return err
	}
	isWanted := func(measuredNeed) bool { return true }
	if len(args) == 1 {
		if isWanted, err = needsOf(cmd.Context(), c, args[0]); err != nil {
			return err
		}
	}
	all, err := o.readRecommendations(cmd.Context(), c, isWanted)
	switch {
	case err != nil:
		return err
	case len(all) == 0 && len(args) == 1:
		return command.Negativef("no recommendation for %s: it must exist and have run for 30 seconds", args[0])
	case o.output.IsStructured():
		return o.output.Encode(cmd.OutOrStdout(), all)
	case len(all) == 0:
		_, err = fmt.Fprintln(cmd.ErrOrStderr(), "No workloads found with metrics. The first metrics take 30 seconds.")
		return err
	}
	var texts []string
	for _, r := range all {
		texts = append(texts, r.text())
	}
	_, err = fmt.Fprint(cmd.OutOrStdout(), strings.Join(texts, "\n"))
	return err
}

// needsOf returns a filter for the workload, Compose service, project or namespace that arg names.
func needsOf(ctx context.Context, c *client.Client, arg string) (func(measuredNeed) bool, error) {
	m, err := lookup.ResolveProject(ctx, c, arg)
	kindName, name, hasKind := strings.Cut(arg, "/")
	switch {
	case err != nil:
		return nil, err
	case m.IsNamespace():
		return func(n measuredNeed) bool { return n.Namespace == c.Namespace }, nil
	case m.Object != nil:
		return func(n measuredNeed) bool {
			isContainer := m.Container == "" || n.Container == m.Container
			return n.Namespace == c.Namespace && n.Name == m.Object.GetName() && isContainer
		}, nil
	case !hasKind:
		return func(n measuredNeed) bool { return n.Name == arg }, nil
	}
	kind, err := lookup.KindNamed(kindName, nil)
	return func(n measuredNeed) bool { return n.Kind == kind.Kind && n.Name == name }, err
}

func (o *topOptions) readRecommendations(
	ctx context.Context, c *client.Client, isWanted func(measuredNeed) bool,
) ([]recommendation, error) {
	namespace := o.NamespaceFor(c)
	if !o.AllNamespaces {
		if err := c.CheckNamespace(ctx); err != nil {
			return nil, err
		}
	}
	var needs []measuredNeed
	err := c.Get(ctx, client.Request{Path: recommendationsPath, Query: url.Values{"namespace": {namespace}}}, &needs)
	if client.IsNotFound(err) {
		return nil, command.Explain(err, "the servers are too old to recommend requests: upgrade all of them")
	} else if err != nil {
		return nil, err
	}
	needs = slices.DeleteFunc(needs, func(n measuredNeed) bool { return !isWanted(n) })
	workloads, err := o.workloadsOf(ctx, c, namespace, needs)
	all := []recommendation{}
	for _, n := range needs {
		if workload := workloads[[3]string{n.Kind, n.Namespace, n.Name}]; workload != nil {
			all = append(all, n.recommendationFor(workload))
		}
	}
	return all, err
}

// workloadsOf returns the workloads that match the selector, by kind, namespace and name.
func (o *topOptions) workloadsOf(
	ctx context.Context, c *client.Client, namespace string, needs []measuredNeed,
) (map[[3]string]object.Object, error) {
	workloads := map[[3]string]object.Object{}
	for _, kind := range append(object.Workloads(), object.KindFor[*corev1.Pod]()) {
		if !slices.ContainsFunc(needs, func(n measuredNeed) bool { return n.Kind == kind.Kind }) {
			continue
		}
		found, err := client.ListKind(ctx, c, kind, namespace, url.Values{"labelSelector": {o.selector}})
		if err != nil {
			return nil, err
		}
		for _, w := range found {
			workloads[[3]string{kind.Kind, w.GetNamespace(), w.GetName()}] = w
		}
	}
	return workloads, nil
}

func (n measuredNeed) recommendationFor(workload object.Object) recommendation {
	r := recommendation{
		Kind:      n.Kind,
		Namespace: n.Namespace,
		Name:      n.Name,
		Container: n.Container,
		Compose:   composeview.PartOf(workload),
		Seconds:   n.Seconds,
		Declared:  corev1.ResourceList{},
		Requests:  corev1.ResourceList{},
		Limits:    corev1.ResourceList{},
	}
	if r.Compose != nil && n.Container != n.Name { // a service that shares the network of another
		r.Compose.Name = n.Container
	}
	var declared corev1.ResourceRequirements
	spec, _ := object.PodSpec(workload)
	for _, c := range object.MeasuredContainers(spec, n.Container) {
		declared = c.Resources
	}
	r.add(declared, corev1.ResourceCPU, *resource.NewMilliQuantity(n.CPU, resource.DecimalSI))
	r.add(declared, corev1.ResourceMemory, *resource.NewQuantity(n.Memory, resource.BinarySI))
	return r
}

func (r *recommendation) add(declared corev1.ResourceRequirements, name corev1.ResourceName, need resource.Quantity) {
	if request := declared.Requests[name]; !request.IsZero() {
		r.Declared[name] = request
	}
	if need.IsZero() {
		return
	}
	r.Requests[name] = need
	if limit, isLimited := declared.Limits[name]; isLimited && limit.Cmp(need) < 0 {
		r.Limits[name] = admission.ScaledLimit(declared, name, need)
	}
}

// text returns a comment, and the YAML to commit.
func (r *recommendation) text() string {
	measured := "measured for " + duration.HumanDuration(time.Duration(r.Seconds)*time.Second)
	if r.Compose != nil {
		return fmt.Sprintf("# %s: %s\ndeploy:\n  resources:\n", r.Compose, measured) +
			flowLine("    reservations", r.Requests, composeAmount) + flowLine("    limits", r.Limits, composeAmount)
	}
	now := joinAmounts(r.Declared, func(name corev1.ResourceName, amount *resource.Quantity) string {
		return fmt.Sprintf("%s %s", name, amount)
	})
	return fmt.Sprintf("# %s %s/%s, container %s: %s; now %s\nresources:\n",
		r.Kind, r.Namespace, r.Name, output.OneLine(r.Container), measured, cmp.Or(now, "no requests")) +
		flowLine("  requests", r.Requests, manifestAmount) + flowLine("  limits", r.Limits, manifestAmount)
}

type amountFormat func(name corev1.ResourceName, amount *resource.Quantity) string

func manifestAmount(name corev1.ResourceName, amount *resource.Quantity) string {
	return fmt.Sprintf("%s: %s", name, amount)
}

func composeAmount(name corev1.ResourceName, amount *resource.Quantity) string {
	if name == corev1.ResourceCPU {
		return fmt.Sprintf("cpus: %q", strconv.FormatFloat(float64(amount.MilliValue())/1000, 'f', -1, 64))
	}
	return fmt.Sprintf("memory: %dM", amount.Value()>>20) // Compose's M is a mebibyte
}

func joinAmounts(list corev1.ResourceList, format amountFormat) string {
	var texts []string
	for _, name := range podspec.ResizableResources() {
		if amount, ok := list[name]; ok {
			texts = append(texts, format(name, &amount))
		}
	}
	return strings.Join(texts, ", ")
}

// flowLine returns a line such as "requests: {cpu: 1}", or "" if the list is empty.
func flowLine(key string, list corev1.ResourceList, format amountFormat) string {
	if len(list) == 0 {
		return ""
	}
	return key + ": {" + joinAmounts(list, format) + "}\n"
}
