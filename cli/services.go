package cli

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/mainstay-cluster/mainstay/object"
)

// ServiceIssue says why a Service is not reachable from outside the cluster as declared.
type ServiceIssue struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Reason    string `json:"reason"`
}

// serviceIssues lists the Services of type LoadBalancer that lack a port or an address, by namespace and name.
func serviceIssues(services []*corev1.Service) (issues []ServiceIssue) {
	for _, svc := range services {
		if c := apimeta.FindStatusCondition(svc.Status.Conditions, corev1.LoadBalancerPortsError); c != nil {
			issues = append(issues, ServiceIssue{svc.Namespace, svc.Name, oneLine(c.Message)})
		}
	}
	slices.SortFunc(issues, func(a, b ServiceIssue) int {
		return cmp.Or(strings.Compare(a.Namespace, b.Namespace), strings.Compare(a.Name, b.Name))
	})
	return issues
}

// shownServices is how many Services with issues fit one screen.
const shownServices = 5

func (p *statusPrinter) services(issues []ServiceIssue) [][]cell {
	if len(issues) == 0 {
		return nil
	}
	text := plural(len(issues), "Service") + " not reached from outside as declared"
	rows := [][]cell{p.label("Services", text)}
	for _, issue := range issues[:min(len(issues), shownServices)] {
		rows = append(rows, []cell{{"", ""}, {issue.Namespace + "/" + issue.Name + ": " + issue.Reason, yellow}})
	}
	if more := len(issues) - shownServices; more > 0 {
		rows = append(rows, plain("", fmt.Sprintf("… and %d more", more)))
	}
	return rows
}

// outside says where clients outside the cluster reach a Service. It prints nothing for other kinds, and for Services
// that have only a cluster address.
func (d *description) outside() {
	svc, ok := d.obj.(*corev1.Service)
	if !ok {
		return
	}
	var nodePorts []string
	for i := range svc.Spec.Ports {
		if port := &svc.Spec.Ports[i]; port.NodePort != 0 {
			nodePorts = append(nodePorts, fmt.Sprintf("%d for %s", port.NodePort, object.PortText(port)))
		}
	}
	given := object.BalancerOf(svc)
	label := "From Outside"
	line := func(text string) {
		d.row(label, "%s", text)
		label = ""
	}
	if given.Address != "" {
		line(given.Address + ", each port")
	}
	nodes := "any node's address"
	if apimeta.FindStatusCondition(svc.Status.Conditions, corev1.LoadBalancerPortsError) != nil {
		nodes = "the addresses above" // the condition says which nodes are missing, and why
	}
	answers := len(given.Ports) > 0 && len(svc.Status.LoadBalancer.Ingress) > 0
	if answers {
		line(nodes + ", port " + strings.Join(given.Ports, ", "))
	}
	if len(nodePorts) > 0 {
		line("any node's address, port " + strings.Join(nodePorts, ", "))
	}
	if answers {
		line("on a node itself, use its address too: at 127.0.0.1, only node ports lead to Services")
	}
}
