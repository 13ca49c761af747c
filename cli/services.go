package cli

import (
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// ServiceIssue says why a Service is not reachable from outside the cluster as declared.
type ServiceIssue struct {
	Namespace string `json:"namespace"`
	Name      string `json:"name"`
	Reason    string `json:"reason"`
}

// serviceIssues lists the Services that are not exposed as declared.
func serviceIssues(services []*corev1.Service) (issues []ServiceIssue) {
	for _, svc := range services {
		if symptom := health.ServiceSymptom(svc); symptom != nil {
			issues = append(issues, ServiceIssue{svc.Namespace, svc.Name, reasonOf(symptom)})
		}
	}
	slices.SortFunc(issues, func(a, b ServiceIssue) int { return a.ref().Compare(b.ref()) })
	return issues
}

func (i ServiceIssue) ref() health.Ref {
	return health.Ref{Kind: "Service", Namespace: i.Namespace, Name: i.Name}
}

func (p *statusPrinter) services(issues []ServiceIssue) []cell {
	if len(issues) == 0 {
		return nil
	}
	cells := cellsOf(issues, shownItems, "", func(i ServiceIssue) cell {
		return yellow.cell(knownAs[*corev1.Service](p.find, i.Namespace+"/"+i.Name) + ": " + i.Reason)
	})
	return append(plainCells(plural(len(issues), "Service")+" not exposed as declared"), cells...)
}

// externalAccess says where clients outside the cluster reach a Service. It prints nothing for other kinds, and for
// Services that have only a cluster IP.
func (d *description) externalAccess() {
	svc, ok := d.obj.(*corev1.Service)
	if !ok {
		return
	}
	var nodePorts []string
	for i := range svc.Spec.Ports {
		if port := &svc.Spec.Ports[i]; port.NodePort != 0 {
			nodePorts = append(nodePorts, fmt.Sprintf("%d for %s", port.NodePort, object.FormatPort(port)))
		}
	}
	balancer := object.BalancerOf(svc)
	var lines []string
	if balancer.Address != "" {
		lines = append(lines, balancer.Address+", all ports")
	}
	nodes := "any node's address"
	if apimeta.FindStatusCondition(svc.Status.Conditions, corev1.LoadBalancerPortsError) != nil {
		nodes = "the addresses above" // the condition says which nodes are missing, and why
	}
	served := len(balancer.Ports) > 0 && len(svc.Status.LoadBalancer.Ingress) > 0
	if served {
		lines = append(lines, nodes+", port "+strings.Join(balancer.Ports, ", "))
	}
	if len(nodePorts) > 0 {
		lines = append(lines, "any node's address, port "+strings.Join(nodePorts, ", "))
	}
	if served {
		lines = append(lines, "use the node's address even on the node itself: 127.0.0.1 serves only node ports")
	}
	d.lines("External Access", lines)
}
