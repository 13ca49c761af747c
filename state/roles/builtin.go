package roles

import (
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

// The groups that have built-in bindings.
const (
	Authenticated = "system:authenticated" // every caller with valid credentials
	Viewers       = "mainstay:viewers"     // the group of the kubeconfig in a server's data directory
)

// aggregateTo starts the labels that add a ClusterRole's rules to view, edit or admin.
const aggregateTo = "rbac.authorization.k8s.io/aggregate-to-"

// BuiltIn returns the ClusterRoles that every cluster has. Those with Kubernetes' names leave out the rights to write,
// which nobody has here. Aggregated roles have no rules yet: see ClusterRoles.
func BuiltIn() []*rbacv1.ClusterRole {
	return []*rbacv1.ClusterRole{
		aggregated("view", "edit"),
		aggregated("edit", "admin"),
		aggregated("admin", ""),
		role("system:aggregate-to-view", "view", viewRules()...),
		role("system:aggregate-to-edit", "edit",
			read("", "secrets"),
			read("coordination.k8s.io", "leases"),
			rule("create get", "", "pods/attach pods/exec pods/portforward")),
		role("system:aggregate-to-admin", "admin",
			read(rbacv1.GroupName, "rolebindings roles"),
			rule("create", "authorization.k8s.io", "localsubjectaccessreviews")),
		role("cluster-admin", "", rule("*", "*", "*"), paths("*", "*")),
		role(Viewers, "", read("*", "*"), paths("get", "*")),
		role("system:discovery", "",
			paths("get", "/api /api/* /apis /apis/* /healthz /livez /openapi /openapi/* /readyz /version /version/")),
		role("system:basic-user", "",
			rule("create", "authorization.k8s.io", "selfsubjectaccessreviews selfsubjectrulesreviews"),
			rule("create", "authentication.k8s.io", "selfsubjectreviews")),
		role("system:auth-delegator", "",
			rule("create", "authentication.k8s.io", "tokenreviews"),
			rule("create", "authorization.k8s.io", "subjectaccessreviews")),
		role("system:monitoring", "", paths("get", "/metrics"), rule("get", "", "nodes/metrics nodes/proxy")),
	}
}

// viewRules cover what runs in a namespace, but neither Secrets nor roles.
func viewRules() []rbacv1.PolicyRule {
	return []rbacv1.PolicyRule{
		read("", "configmaps endpoints events limitranges pods/log serviceaccounts"),
		read("", with("status", "namespaces persistentvolumeclaims pods resourcequotas services")),
		read("", with("scale status", "replicationcontrollers")),
		read("apps", "controllerrevisions daemonsets daemonsets/status"),
		read("apps", with("scale status", "deployments replicasets statefulsets")),
		read("autoscaling", with("status", "horizontalpodautoscalers")),
		read("batch", with("status", "cronjobs jobs")),
		read("discovery.k8s.io", "endpointslices"),
		read("events.k8s.io", "events"),
		read("gateway.networking.k8s.io", with("status", "gateways grpcroutes httproutes")+" referencegrants"),
		read(object.GroupVersion.Group, "clusters revisions servers sources"),
		read("metrics.k8s.io", "nodes pods"),
		read("networking.k8s.io", "ingresses ingresses/status networkpolicies"),
		read("policy", with("status", "poddisruptionbudgets")),
	}
}

// BuiltInBindings returns the ClusterRoleBindings that every cluster has. Each is named after its role.
func BuiltInBindings() []*rbacv1.ClusterRoleBinding {
	return []*rbacv1.ClusterRoleBinding{
		binding(Viewers, Viewers),
		binding("system:basic-user", Authenticated),
		binding("system:discovery", Authenticated),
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
		r.Labels[aggregateTo+partOf] = "true"
	}
	return r
}

func aggregated(name, partOf string) *rbacv1.ClusterRole {
	r := role(name, partOf)
	r.AggregationRule = &rbacv1.AggregationRule{
		ClusterRoleSelectors: []metav1.LabelSelector{{MatchLabels: map[string]string{aggregateTo + name: "true"}}},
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

// metadata has the label by which Kubernetes' tools recognise built-in roles.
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

func read(group, resources string) rbacv1.PolicyRule { return rule("get list watch", group, resources) }

func paths(verb, paths string) rbacv1.PolicyRule {
	return rbacv1.PolicyRule{Verbs: []string{verb}, NonResourceURLs: strings.Fields(paths)}
}

// with returns the resources, each followed by its subresources.
func with(subresources, resources string) string {
	var all []string
	for resource := range strings.FieldsSeq(resources) {
		all = append(all, resource)
		for sub := range strings.FieldsSeq(subresources) {
			all = append(all, resource+"/"+sub)
		}
	}
	return strings.Join(all, " ")
}
