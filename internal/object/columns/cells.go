package columns

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/duration"
	"k8s.io/apimachinery/pkg/util/intstr"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func namespaceRow(r *row, n *corev1.Namespace) {
	r.name()
	r.text("Status", "Active or Terminating.", string(n.Status.Phase))
	r.age()
}

func configMapRow(r *row, c *corev1.ConfigMap) {
	r.name()
	r.text("Data", "The number of keys.", int64(len(c.Data)+len(c.BinaryData)))
	r.age()
}

func secretRow(r *row, s *corev1.Secret) {
	r.name()
	r.text("Type", "The type of the Secret.", string(s.Type))
	r.text("Data", "The number of keys.", int64(len(s.Data)))
	r.age()
}

func networkPolicyRow(r *row, p *networkingv1.NetworkPolicy) {
	r.name()
	r.text("Pod-Selector", "The labels of the Pods it applies to.", metav1.FormatLabelSelector(&p.Spec.PodSelector))
	r.age()
}

func serviceRow(r *row, s *corev1.Service) {
	var clusterIP string
	if len(s.Spec.ClusterIPs) > 0 {
		clusterIP = s.Spec.ClusterIPs[0]
	}
	var ports []string
	for _, p := range s.Spec.Ports {
		number := fmt.Sprint(p.Port)
		if p.NodePort > 0 {
			number += fmt.Sprintf(":%d", p.NodePort)
		}
		ports = append(ports, number+"/"+string(p.Protocol))
	}
	r.name()
	r.text("Type", "How the Service is exposed.", string(s.Spec.Type))
	r.text("Cluster-IP", "Its address in the cluster.", orNone(clusterIP))
	r.text("External-IP", "Its external addresses.", externalAddress(s))
	r.text("Port(s)", "Its ports and node ports.", orNone(strings.Join(ports, ",")))
	r.age()
	r.text("Selector", "The labels of the Pods it routes to.", labels.FormatLabels(s.Spec.Selector)).wide()
}

func externalAddress(s *corev1.Service) string {
	switch s.Spec.Type {
	case corev1.ServiceTypeClusterIP, corev1.ServiceTypeNodePort:
		return orNone(strings.Join(s.Spec.ExternalIPs, ","))
	case corev1.ServiceTypeLoadBalancer:
		var balancers []string
		for _, ingress := range s.Status.LoadBalancer.Ingress {
			if address := cmp.Or(ingress.IP, ingress.Hostname); address != "" {
				balancers = append(balancers, address)
			}
		}
		slices.Sort(balancers)
		addresses := append(slices.Compact(balancers), s.Spec.ExternalIPs...)
		return cmp.Or(strings.Join(addresses, ","), "<pending>")
	case corev1.ServiceTypeExternalName:
		return s.Spec.ExternalName
	}
	return "<unknown>"
}

func endpointSliceRow(r *row, s *discoveryv1.EndpointSlice) {
	var ports, addresses []string
	for _, p := range s.Ports {
		port := ptr.Deref(p.Name, "*")
		if p.Port != nil {
			port = strconv.Itoa(int(*p.Port))
		}
		ports = append(ports, port)
	}
	for _, e := range s.Endpoints {
		addresses = append(addresses, e.Addresses...)
	}
	r.name()
	r.text("AddressType", "The type of its addresses.", string(s.AddressType))
	r.text("Ports", "The ports of each endpoint.", firstItems(ports))
	r.text("Endpoints", "The first few endpoint addresses.", firstItems(addresses))
	r.age()
}

// firstItems lists the first few items, as many as fit into a column.
func firstItems(all []string) string {
	const shown = 3
	if len(all) > shown {
		return fmt.Sprintf("%s + %d more...", strings.Join(all[:shown], ","), len(all)-shown)
	}
	return cmp.Or(strings.Join(all, ","), "<unset>")
}

func nodeRow(r *row, n *corev1.Node) {
	status := "Unknown"
	for _, c := range n.Status.Conditions {
		if c.Type == corev1.NodeReady && c.Status == corev1.ConditionTrue {
			status = "Ready"
		} else if c.Type == corev1.NodeReady {
			status = "NotReady"
		}
	}
	if !object.NodeJoined(n) {
		status = "NotJoined" // a repository or a snapshot names it; Kubernetes has no such nodes
	}
	if n.Spec.Unschedulable {
		status += ",SchedulingDisabled"
	}
	info := n.Status.NodeInfo
	kernel := cmp.Or(info.KernelVersion, "<unknown>")
	if info.Architecture != "" {
		kernel += " (" + info.Architecture + ")"
	}
	r.name()
	r.text("Status", "Whether it is Ready and schedulable.", status)
	r.text("Roles", "The roles in its labels.", orNone(nodeRoles(n)))
	r.age()
	r.text("Version", "The version of its agent.", info.KubeletVersion)
	r.text("Internal-IP", "Its address in the cluster's network.", nodeAddress(n, corev1.NodeInternalIP)).wide()
	r.text("External-IP", "Its external address.", nodeAddress(n, corev1.NodeExternalIP)).wide()
	r.text("OS-Image", "Its operating system.", cmp.Or(info.OSImage, "<unknown>")).wide()
	r.text("Kernel-Version", "Its kernel, and the processor's architecture.", kernel).wide()
	r.text("Container-Runtime", "Its container engine.", cmp.Or(info.ContainerRuntimeVersion, "<unknown>")).wide()
}

// nodeRoles lists the roles that a node's labels give it: node-role.kubernetes.io/ROLE, or the older
// kubernetes.io/role=ROLE.
func nodeRoles(n *corev1.Node) string {
	roles := map[string]bool{}
	for key, value := range n.Labels {
		role, ok := strings.CutPrefix(key, "node-role.kubernetes.io/")
		if !ok && key == "kubernetes.io/role" {
			role, ok = value, true
		}
		if ok && role != "" {
			roles[role] = true
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(roles)), ",")
}

func nodeAddress(n *corev1.Node, addressType corev1.NodeAddressType) string {
	for _, a := range n.Status.Addresses {
		if a.Type == addressType {
			return a.Address
		}
	}
	return "<none>"
}

func eventRow(r *row, e *corev1.Event) {
	first, count := age(e.FirstTimestamp), max(e.Count, 1)
	if e.FirstTimestamp.IsZero() {
		first = ageOfMicro(e.EventTime)
	}
	last := first
	if !e.LastTimestamp.IsZero() {
		last = age(e.LastTimestamp)
	}
	if e.Series != nil {
		last, count = ageOfMicro(e.Series.LastObservedTime), e.Series.Count
	}
	target := strings.ToLower(e.InvolvedObject.Kind)
	if e.InvolvedObject.Name != "" {
		target += "/" + e.InvolvedObject.Name
	}
	source := cmp.Or(e.Source.Component, e.ReportingController)
	if instance := cmp.Or(e.Source.Host, e.ReportingInstance); instance != "" {
		source += ", " + instance
	}
	r.text("Last Seen", "Time since it last occurred.", last)
	r.text("Type", "Normal or Warning.", e.Type)
	r.text("Reason", "A short, machine-readable reason.", e.Reason)
	r.text("Object", "The object that the event is about.", target)
	r.text("Subobject", "The part of the object that the event is about.", e.InvolvedObject.FieldPath).wide()
	r.text("Source", "The component that reported it.", source).wide()
	r.text("Message", "What happened.", strings.TrimSpace(e.Message))
	r.text("First Seen", "Time since it first occurred.", first).wide()
	r.text("Count", "The number of times it has occurred.", int64(count)).wide()
	r.nameAs("The event's own name.", e.Name).wide()
}

func ageOfMicro(t metav1.MicroTime) string { return age(metav1.NewTime(t.Time)) }

func replicaSetRow(r *row, rs *appsv1.ReplicaSet) {
	r.name()
	r.integer("Desired", "The desired number of Pods.", int64(ptr.Deref(rs.Spec.Replicas, 0)))
	r.integer("Current", "The current number of Pods.", int64(rs.Status.Replicas))
	r.integer("Ready", "The number of ready Pods.", int64(rs.Status.ReadyReplicas))
	r.age()
	r.containers(&rs.Spec.Template)
	r.selector(metav1.FormatLabelSelector(rs.Spec.Selector))
}

func deploymentRow(r *row, d *appsv1.Deployment) {
	selected := "<invalid>"
	if selector, err := metav1.LabelSelectorAsSelector(d.Spec.Selector); err == nil {
		selected = selector.String()
	}
	ready := fmt.Sprintf("%d/%d", d.Status.ReadyReplicas, ptr.Deref(d.Spec.Replicas, 0))
	r.name()
	r.text("Ready", "Ready Pods, out of the desired number.", ready)
	r.text("Up-to-date", "Pods of the newest template.", int64(d.Status.UpdatedReplicas))
	r.text("Available", "Pods that have been ready for long enough.", int64(d.Status.AvailableReplicas))
	r.age()
	r.containers(&d.Spec.Template)
	r.selector(selected)
}

func containerCells(template *corev1.PodTemplateSpec) (names, images string) {
	var n, i []string
	for _, c := range template.Spec.Containers {
		n, i = append(n, c.Name), append(i, c.Image)
	}
	return strings.Join(n, ","), strings.Join(i, ",")
}

func revisionRow(r *row, rev *object.Revision) {
	s := rev.Status
	took := "<none>"
	if s.Phase == object.RevisionConverged && s.ActivatedAt != nil && s.EndedAt != nil {
		took = duration.HumanDuration(s.EndedAt.Sub(s.ActivatedAt.Time))
	}
	problems := max(int64(s.ProblemsTotal), int64(len(s.Problems)))
	message := s.Message
	if message == "" && len(s.Problems) > 0 {
		message = s.Problems[0].String()
	}
	if deletions := rev.RequestedDeletions(); deletions != nil {
		message = strings.TrimSuffix(deletions.String()+"; "+message, "; ")
	}
	message = orNone(display.Printable(message))
	r.nameAs("The abbreviated commit hash.", rev.Name)
	r.text("Phase", "Rejected, Held, Active, Converged, Failed or Superseded.", s.Phase)
	r.text("Author", "Who wrote the commit.", authorName(rev.Spec.Author))
	r.text("Subject", "The first line of the commit's message.", display.Shorten(rev.Spec.Subject))
	r.integer("Created", "Objects the commit created.", int64(s.Created))
	r.integer("Changed", "Objects the commit changed.", int64(s.Changed))
	r.integer("Deleted", "Objects the commit deleted.", int64(s.Deleted))
	r.ageAs("Time since the cluster read the commit.")
	r.integer("Problems", "The number of problems, or of pending deletions for a held commit.", problems).wide()
	r.text("Converged after", "Time from activation to convergence; <none> if it never converged.", took).wide()
	r.text("Branch", "The branch that the commit was read from.", rev.Spec.Branch).wide()
	r.text("Message", "Why it has not converged; for a rejected commit, the first problem.", message).wide()
}

func sourceRow(r *row, s *object.Source) {
	commit := s.Spec.Commit[:min(len(s.Spec.Commit), 12)]
	path, line := s.ChangedAt()
	declaredAt := fmt.Sprintf("%s:%d", s.Spec.Path, s.Spec.Line)
	r.nameAs("The object: resource and name.", s.Name)
	r.text("Path", "The file that declared the object in the commit that last changed it.", display.Printable(path))
	r.integer("Line", "The line at which the declaration begins.", int64(line))
	r.text("Commit", "The commit that last changed it.", commit)
	r.text("Author", "Who wrote that commit.", authorName(s.Spec.Author))
	r.ageAs("Time since the object was first declared.")
	r.text("Now", "The file and line where the object is currently declared.", display.Printable(declaredAt)).wide()
}

func clusterRow(r *row, c *object.Cluster) {
	r.nameAs("The cluster's id.", c.Name)
	r.text("Pod CIDR", "The address range for Pods.", c.Spec.PodCIDR)
	r.text("Service CIDR", "The address range for Services.", c.Spec.ServiceCIDR)
	r.ageAs("Time since it was first declared.")
}

func serverRow(r *row, s *object.Server) {
	r.nameAs("The server's name in the Raft cluster.", s.Name)
	r.text("Address", "The address at which agents and Pods reach it.", s.Spec.Address)
	r.text("Role", "Voter, NonVoter, or Pending until it is a member.", s.Role())
	r.text("Version", "Its version of Mainstay.", s.Spec.Version)
	r.ageAs("Time since it joined the cluster.")
}

func inventoryRow(r *row, i *object.Inventory) {
	charts, versions, _ := i.Spec.Charts()
	r.nameAs("The application: kind and name.", i.Name)
	r.text("Chart", "The charts that it installs.", orNone(charts))
	r.text("Version", "Their versions.", orNone(versions))
	r.integer("Workloads", "Its workloads and standalone Pods.", int64(len(i.Spec.Workloads)))
	r.age()
}

func budgetRow(r *row, b *policyv1.PodDisruptionBudget) {
	r.name()
	r.text("Min Available", "How many of its Pods must be Ready.", orNA(b.Spec.MinAvailable))
	r.text("Max Unavailable", "How many of its Pods may be unavailable.", orNA(b.Spec.MaxUnavailable))
	r.integer("Allowed Disruptions", "How many of its Pods may be evicted now.", int64(b.Status.DisruptionsAllowed))
	r.age()
}

// orNA formats a number or a percentage, N/A if there is none.
func orNA(value *intstr.IntOrString) string {
	if value == nil {
		return "N/A"
	}
	return value.String()
}

func orNone(s string) string {
	if s == "" {
		return "<none>"
	}
	return s
}

// authorName returns the name in "name <address>".
func authorName(author string) string {
	name, _, _ := strings.Cut(author, " <")
	return display.Shorten(name)
}
