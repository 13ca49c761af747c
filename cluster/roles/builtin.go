package roles

import (
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// The groups that have built-in bindings.
const (
	Authenticated = "system:authenticated" // every caller with valid credentials
	Viewers       = "mainstay:viewers"     // the group of the kubeconfig in a server's data directory
)

const issuerDiscovery = "system:service-account-issuer-discovery"

// IsReplaceable reports whether a repository may replace the built-in role or binding of this name. Repositories could
// declare these names before they were built in.
func IsReplaceable(name string) bool { return name == issuerDiscovery }

// aggregateToPrefix is the prefix of the labels that add a ClusterRole's rules to view, edit or admin.
const aggregateToPrefix = "rbac.authorization.k8s.io/aggregate-to-"

// BuiltIn returns the ClusterRoles that every cluster has. The roles that are named after Kubernetes' roles omit write
// permissions, because the API is read-only. Aggregated roles have no rules yet: see ClusterRoles.
func BuiltIn() []*rbacv1.ClusterRole {
	return []*rbacv1.ClusterRole{
		aggregated("view", "edit"),
		aggregated("edit", "admin"),
		aggregated("admin", ""),
		role("system:aggregate-to-view", "view", viewRules()...),
		role("system:aggregate-to-edit", "edit",
			readRule("", "secrets"),
			readRule("coordination.k8s.io", "leases"),
			rule("create get", "", "pods/attach pods/exec pods/portforward"),
			rule("get", "", "pods/proxy services/proxy")),
		role("system:aggregate-to-admin", "admin",
			readRule(rbacv1.GroupName, "rolebindings roles"),
			rule("create", "authorization.k8s.io", "localsubjectaccessreviews")),
		role("cluster-admin", "", rule("*", "*", "*"), nonResourceRule("*", "*")),
		role(Viewers, "", readRule("*", "*"), nonResourceRule("get", "*")),
		role("system:discovery", "",
			nonResourceRule("get",
				"/api /api/* /apis /apis/* /healthz /livez /openapi /openapi/* /readyz /version /version/")),
		role("system:basic-user", "",
			rule("create", "authorization.k8s.io", "selfsubjectaccessreviews selfsubjectrulesreviews"),
			rule("create", "authentication.k8s.io", "selfsubjectreviews")),
		role("system:auth-delegator", "",
			rule("create", "authentication.k8s.io", "tokenreviews"),
			rule("create", "authorization.k8s.io", "subjectaccessreviews")),
		role("system:monitoring", "", nonResourceRule("get", "/metrics"), rule("get", "", "nodes/metrics nodes/proxy")),
		role(issuerDiscovery, "", nonResourceRule("get",
			"/.well-known/openid-configuration /.well-known/openid-configuration/ /openid/v1/jwks /openid/v1/jwks/")),
	}
}

// viewRules cover what runs in a namespace, but neither Secrets nor roles.
func viewRules() []rbacv1.PolicyRule {
	rules := []rbacv1.PolicyRule{
		readRule("", "configmaps endpoints events limitranges pods/log serviceaccounts"),
		readRule("", withSubresources("status", "namespaces persistentvolumeclaims pods resourcequotas services")),
		readRule("", withSubresources("scale status", "replicationcontrollers")),
		readRule("apps", "controllerrevisions daemonsets daemonsets/status"),
		readRule("apps", withSubresources("scale status", "deployments replicasets statefulsets")),
		readRule("autoscaling", withSubresources("status", "horizontalpodautoscalers")),
		readRule("batch", withSubresources("status", "cronjobs jobs")),
		readRule("discovery.k8s.io", "endpointslices"),
		readRule("events.k8s.io", "events"),
		readRule("gateway.networking.k8s.io",
			withSubresources("status", "gateways grpcroutes httproutes")+" referencegrants"),
		readRule(object.GroupVersion.Group,
			"builds clusters imagebuilds machines nodepools revisions servers sources volumebackups volumetasks"),
		readRule("metrics.k8s.io", "nodes pods"),
		readRule("networking.k8s.io", "ingresses ingresses/status networkpolicies"),
		readRule("policy", withSubresources("status", "poddisruptionbudgets")),
	}
	for _, k := range object.Kinds() {
		if k.Addon != nil && k.Namespaced {
			rules = append(rules, readRule(k.Group, k.Resource))
		}
	}
	return rules
}

// BuiltInBindings returns the ClusterRoleBindings that every cluster has. Each is named after its role.
func BuiltInBindings() []*rbacv1.ClusterRoleBinding {
	return []*rbacv1.ClusterRoleBinding{
		binding(Viewers, Viewers),
		binding("system:basic-user", Authenticated),
		binding("system:discovery", Authenticated),
		binding(issuerDiscovery, "system:serviceaccounts"),
	}
}

// IsBuiltIn reports whether every cluster has an object of this kind and name.
func IsBuiltIn(kind, name string) bool {
	switch kind {
	case "ClusterRole":
		return slices.ContainsFunc(BuiltIn(), func(r *rbacv1.ClusterRole) bool { return r.Name == name })
	case "ClusterRoleBinding":
		return slices.ContainsFunc(BuiltInBindings(), func(b *rbacv1.ClusterRoleBinding) bool { return b.Name == name })
	}
	return false
}

// role returns a ClusterRole. Unless partOf is "", its rules are aggregated into the role of that name.
func role(name, partOf string, rules ...rbacv1.PolicyRule) *rbacv1.ClusterRole {
	r := &rbacv1.ClusterRole{ObjectMeta: metadata(name), Rules: rules}
	if partOf != "" {
		r.Labels[aggregateToPrefix+partOf] = "true"
	}
	return r
}

func aggregated(name, partOf string) *rbacv1.ClusterRole {
	r := role(name, partOf)
	r.AggregationRule = &rbacv1.AggregationRule{
		ClusterRoleSelectors: []metav1.LabelSelector{
			{MatchLabels: map[string]string{aggregateToPrefix + name: "true"}},
		},
	}
	return r
}

func binding(role, group string) *rbacv1.ClusterRoleBinding {
	return &rbacv1.ClusterRoleBinding{
		ObjectMeta: metadata(role),
		RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "ClusterRole", Name: role},
		Subjects:   []rbacv1.Subject{{APIGroup: rbacv1.GroupName, Kind: rbacv1.GroupKind, Name: group}},
	}
}

// metadata returns an ObjectMeta with the label by which Kubernetes tools recognize built-in roles.
func metadata(name string) metav1.ObjectMeta {
	return metav1.ObjectMeta{Name: name, Labels: map[string]string{"kubernetes.io/bootstrapping": "rbac-defaults"}}
}

// rule returns a rule for resources. Verbs and resources are separated by spaces.
func rule(verbs, group, resources string) rbacv1.PolicyRule {
	return rbacv1.PolicyRule{
		Verbs:     strings.Fields(verbs),
		APIGroups: []string{group},
		Resources: strings.Fields(resources),
	}
}

func readRule(group, resources string) rbacv1.PolicyRule {
	return rule("get list watch", group, resources)
}

func nonResourceRule(verb, paths string) rbacv1.PolicyRule {
	return rbacv1.PolicyRule{Verbs: []string{verb}, NonResourceURLs: strings.Fields(paths)}
}

// withSubresources returns the resources, each followed by its subresources.
func withSubresources(subresources, resources string) string {
	var all []string
	for resource := range strings.FieldsSeq(resources) {
		all = append(all, resource)
		for sub := range strings.FieldsSeq(subresources) {
			all = append(all, resource+"/"+sub)
		}
	}
	return strings.Join(all, " ")
}
