package skip

import (
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// Component is a well-known program that is not deployed. The unexported fields are space-separated patterns.
type Component struct {
	Name     string // as spec.deployAnyway lists it
	Instead  string // what takes its place
	Operator bool   // it is not built in, but cannot work because it writes to the API
	Ingress  bool   // it is an ingress controller
	Tool     bool   // it is Flux or Argo CD

	charts string // the names of its charts
	urls   string // its remote bases and repositories, in lower case
	images string // its images, without tags
	names  string // the names of its objects, and the values of their labels
	groups string // the API groups that it defines
	config string // the kinds in those groups that only configure it
}

// Note returns the note that the component is skipped.
func (c *Component) Note(at source.Place) *object.Problem {
	code, reason := CodeBuiltIn, "is built in"
	if c.Operator {
		code, reason = CodeOperator, "cannot run, because it writes to the API"
	}
	note := at.Problem(code, "%s is skipped: it %s; %s", c.Name, reason, c.Instead)
	note.Subject = c.Name
	return &note
}

// ByName returns a component, or nil.
func ByName(name string) *Component {
	return find(object.ClusterSpec{}, func(c *Component) bool { return c.Name == name })
}

// ByImage returns the component that a workload runs, or nil.
func ByImage(image string, id source.ID, labels map[string]string, cluster object.ClusterSpec) *Component {
	image = object.ImageName(image)
	return find(cluster, func(c *Component) bool {
		isOwnDNS := c.Name == "coredns" && id.Namespace != "kube-system"
		return matchesAny(c.images, "/"+image) && c.isNamed(id.Name, labels) && !isOwnDNS
	})
}

// ByDefinition returns the component that defines an API group, or nil.
func ByDefinition(group, kind string, cluster object.ClusterSpec) *Component {
	return find(cluster, func(c *Component) bool {
		return matchesAny(c.groups, group) && (!c.Tool || source.IsToolKind(group, kind))
	})
}

// ByConfigKind returns the component that objects of a kind configure, or nil.
func ByConfigKind(group, kind string, cluster object.ClusterSpec) *Component {
	if group == "storage.k8s.io" && kind == "CSIDriver" {
		return Storage(cluster)
	}
	return find(cluster, func(c *Component) bool { return matchesAny(c.config, kind) && matchesAny(c.groups, group) })
}

// Storage returns the component of all storage drivers, or nil if they are deployed anyway.
func Storage(cluster object.ClusterSpec) *Component {
	return find(cluster, func(c *Component) bool { return c.Name == "csi" })
}

// supportKinds are the kinds that a component's manifests have beside its workloads. Namespaces, Secrets and
// NetworkPolicies are missing, because other workloads may rely on them.
const supportKinds = "ServiceAccount Role ClusterRole RoleBinding ClusterRoleBinding Service ConfigMap Job " +
	"APIService MutatingWebhookConfiguration ValidatingWebhookConfiguration PodDisruptionBudget IngressClass " +
	"HorizontalPodAutoscaler VerticalPodAutoscaler ResourceQuota PodSecurityPolicy FlowSchema"

// Supports reports whether an object that is declared together with the component's workloads belongs to them.
func (c *Component) Supports(id source.ID, labels map[string]string) bool {
	return matchesAny(supportKinds, id.Kind) && c.isNamed(id.Name, labels)
}

// MayDeclare reports whether an object seems to come from the component's chart or base, which is not read.
func (c *Component) MayDeclare(kind, name string) bool {
	isPrefix := func(chart string) bool { return glob(chart+"-*", name) }
	isNamed := c.isNamed(name, nil) || slices.ContainsFunc(strings.Fields(c.charts), isPrefix)
	return isNamed && matchesAny("Service ServiceAccount Role ClusterRole", kind)
}

func (c *Component) isNamed(name string, labels map[string]string) bool {
	keys := []string{"app.kubernetes.io/part-of", "app.kubernetes.io/name", "app", "k8s-app"}
	return matchesAny(c.names, name) ||
		slices.ContainsFunc(keys, func(key string) bool { return matchesAny(c.names, labels[key]) })
}

// find returns the first component that matches, unless it is deployed anyway.
func find(cluster object.ClusterSpec, matches func(*Component) bool) *Component {
	for i := range components {
		if c := &components[i]; matches(c) && !slices.Contains(cluster.DeployAnyway, c.Name) {
			return c
		}
	}
	return nil
}
