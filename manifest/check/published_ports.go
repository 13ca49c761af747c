package check

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// portUser is an object that opens a port on nodes.
type portUser struct {
	decode.Located
	port decode.HostPort
	node string // the node that its project names, or ""
}

// publishedPortNotes returns notes on the published ports of Compose services that another workload or the router also
// needs. They do not reject the commit, because the cluster may have enough nodes.
func (c *checker) publishedPortNotes(all []decode.Located) []object.Problem {
	publishes := func(d decode.Located) bool { return len(d.Facts.Ports) > 0 && composeServiceOf(d) != "" }
	if !slices.ContainsFunc(all, publishes) {
		return nil
	}
	var found noteGroups
	users := map[string][]portUser{}
	routes, nodes := c.routedPorts(all), nodesOfProjects(all)
	for _, d := range all {
		if d.ID.Kind == "Service" {
			continue // see loadBalancerNotes
		}
		for _, port := range d.Facts.Ports {
			user := portUser{d, port, nodes[d.ID.Namespace]}
			if route, ok := routes[port.Port]; ok && publishes(d) {
				const text = "port %s is published, so the built-in router cannot serve %s on this service's node: " +
					"publish another port, or give this service a host name with x-mainstay.host"
				user.note(&found, "", text, port.Port, portUserTitle(route))
			}
			if i := slices.IndexFunc(users[port.Port], user.conflictsWith); i >= 0 {
				const text = "port %s is also published by %s, and only one of them can run on a node: " +
					"publish another port"
				other := users[port.Port][i]
				user.note(&found, other.Title(), text, port.Port, portUserTitle(other.Located))
			}
			users[port.Port] = append(users[port.Port], user)
		}
	}
	return found.notes()
}

// routedPorts returns, for each port of the built-in router, the first object that needs it.
func (c *checker) routedPorts(all []decode.Located) map[string]decode.Located {
	routes := map[string]decode.Located{}
	classes := c.ingressClasses(all)
	for _, d := range slices.Backward(all) {
		for _, port := range listenerPorts(d.Object, classes) {
			routes[fmt.Sprintf("%d/TCP", port)] = d
		}
	}
	return routes
}

// note adds a note at the user's port. The ports of a range share one.
func (u portUser) note(found *noteGroups, rival, format string, args ...any) {
	found.add(u.Title()+" "+rival, func() object.Problem {
		return u.ProblemAt(object.CodeConflict, u.port.Pos, u.port.Field, format, args...)
	})
}

// conflictsWith reports whether two workloads, one of them from Compose, may need a port on the same node and address.
func (u portUser) conflictsWith(other portUser) bool {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	return u.Declaration != other.Declaration &&
		composeServiceOf(u.Located)+composeServiceOf(other.Located) != "" &&
		!differ(u.port.IP, other.port.IP) &&
		!differ(u.node, other.node)
}

// nodesOfProjects returns the node that each namespace names.
func nodesOfProjects(all []decode.Located) map[string]string {
	nodes := map[string]string{}
	for _, d := range all {
		if namespace, ok := d.Object.(*corev1.Namespace); ok {
			nodes[namespace.Name] = namespace.Annotations[object.ProjectNodeAnnotation]
		}
	}
	return nodes
}

// composeServiceOf returns the name of the Compose service that an object was generated for, or "".
func composeServiceOf(d decode.Located) string {
	if d.Object == nil {
		return ""
	}
	return d.Object.GetLabels()[object.ComposeServiceLabel]
}

func portUserTitle(d decode.Located) string {
	if service := composeServiceOf(d); service != "" {
		project := d.Object.GetLabels()[object.ComposeProjectLabel]
		return fmt.Sprintf("service %s of project %s (%s)", service, project, d.Location())
	}
	return fmt.Sprintf("%s (%s)", d.Title(), d.Location())
}
