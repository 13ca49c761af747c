package check

import (
	"fmt"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// checkHostIPs rejects host ports at an IPv6 address, unless the cluster accepts IPv6 clients.
func checkHostIPs(c *manifest.Compilation, d decode.Located) {
	spec, at := object.PodSpec(d.Object)
	if spec == nil || c.Settings.AcceptsIPv6() {
		return
	}
	rejectIPv6HostIPs(c, d, at+".initContainers", spec.InitContainers)
	rejectIPv6HostIPs(c, d, at+".containers", spec.Containers)
}

func rejectIPv6HostIPs(c *manifest.Compilation, d decode.Located, at string, containers []corev1.Container) {
	const text = "is an IPv6 address: set spec.network.ipv6 in %s, or use an IPv4 address"
	for i := range containers {
		for j, port := range containers[i].Ports {
			address, _ := netip.ParseAddr(port.HostIP) // zero if there is none
			if port.HostPort != 0 && address.Is6() && !address.IsUnspecified() {
				field := fmt.Sprintf("%s[%d].ports[%d].hostIP", at, i, j)
				c.Reject(d.FieldProblem(object.CodeInvalidValue, field, text, source.ClusterFile))
			}
		}
	}
}

// portUser is an object that opens a port on nodes.
type portUser struct {
	decode.Located
	port decode.HostPort
	node string // the node that its project names, or ""
}

// publishedPortNotes returns notes on the published ports of Compose services that another workload also needs.
// They do not reject the commit, because the cluster may have enough nodes.
func publishedPortNotes(c *manifest.Compilation) []object.Problem {
	publishes := func(d decode.Located) bool { return len(d.Facts.Ports) > 0 && ComposeServiceOf(d) != "" }
	if !slices.ContainsFunc(c.All, publishes) {
		return nil
	}
	var found manifest.NoteGroups
	users := map[string][]portUser{}
	for _, d := range c.All {
		if d.ID.Kind == "Service" {
			continue // see loadBalancerNotes
		}
		for _, port := range d.Facts.Ports {
			user := portUser{d, port, projectNode(c, d.ID.Namespace)}
			if i := slices.IndexFunc(users[port.Port], user.conflictsWith); i >= 0 {
				const text = "port %s is also published by %s, and only one of them can run on a node: " +
					"publish another port"
				other := users[port.Port][i]
				user.note(&found, other.Title(), text, port.Port, ServiceTitle(other.Located))
			}
			users[port.Port] = append(users[port.Port], user)
		}
	}
	return found.Notes()
}

// note adds a note at the user's port. The ports of a range share one.
func (u portUser) note(found *manifest.NoteGroups, rival, format string, args ...any) {
	found.Add(u.Title()+" "+rival, func() object.Problem {
		return u.ProblemAt(object.CodeConflict, u.port.Pos, u.port.Field, format, args...)
	})
}

// conflictsWith reports whether two workloads, one of them from Compose, may need a port on the same node and address.
func (u portUser) conflictsWith(other portUser) bool {
	differ := func(a, b string) bool { return a != "" && b != "" && a != b }
	isCompose := ComposeServiceOf(u.Located) != "" || ComposeServiceOf(other.Located) != ""
	return u.Declaration != other.Declaration &&
		isCompose &&
		!differ(u.port.IP, other.port.IP) &&
		!differ(u.node, other.node)
}

// projectNode returns the node that a namespace names, or "".
func projectNode(c *manifest.Compilation, namespace string) string {
	if d, ok := c.ByID[decode.Identity{Kind: "Namespace", Name: namespace}]; ok {
		return d.Object.GetAnnotations()[dockeropts.ProjectNodeAnnotation]
	}
	return ""
}

// ComposeServiceOf returns the name of the Compose service that an object was generated for, or "".
func ComposeServiceOf(d decode.Located) string {
	return d.Object.GetLabels()[object.ComposeServiceLabel]
}

// ServiceTitle names an object and its place. An object of a Compose service is named after that.
func ServiceTitle(d decode.Located) string {
	if service := ComposeServiceOf(d); service != "" {
		project := d.Object.GetLabels()[object.ComposeProjectLabel]
		return fmt.Sprintf("service %s of project %s (%s)", service, project, d.Location())
	}
	return fmt.Sprintf("%s (%s)", d.Name(), d.Location())
}
