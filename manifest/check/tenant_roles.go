package check

import (
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/cluster/roles"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// editable lists by API group what the ClusterRole edit may write in Kubernetes. It includes what Flux, cert-manager
// and External Secrets add to that role, since those components are left out.
var editable = [][2]string{
	{"", "configmaps events persistentvolumeclaims pods replicationcontrollers replicationcontrollers/scale secrets " +
		"serviceaccounts serviceaccounts/token services pods/attach pods/eviction pods/exec pods/portforward " +
		"pods/proxy services/proxy"},
	{"apps", "daemonsets deployments deployments/scale replicasets replicasets/scale statefulsets statefulsets/scale"},
	{"autoscaling", "horizontalpodautoscalers"},
	{"batch", "cronjobs jobs"},
	{"coordination.k8s.io", "leases"},
	{"networking.k8s.io", "ingresses networkpolicies"},
	{"policy", "poddisruptionbudgets"},
	{"cert-manager.io", "certificates issuers"},
	{"external-secrets.io", "externalsecrets secretstores"},
	{"helm.toolkit.fluxcd.io image.toolkit.fluxcd.io kustomize.toolkit.fluxcd.io notification.toolkit.fluxcd.io " +
		"source.toolkit.fluxcd.io source.extensions.fluxcd.io", "*"},
}

// kubernetesRole returns a built-in ClusterRole with the write permissions that it has in Kubernetes, or nil.
func kubernetesRole(name string) object.Object {
	ladder := []string{"view", "edit", "admin"}
	included := ladder[:slices.Index(ladder, name)+1]
	role := &rbacv1.ClusterRole{AggregationRule: &rbacv1.AggregationRule{}}
	for _, builtIn := range roles.BuiltIn() {
		if builtIn.Name == name && len(included) == 0 {
			return builtIn
		}
		if slices.Contains(included, builtIn.Name) {
			selectors := &role.AggregationRule.ClusterRoleSelectors
			*selectors = append(*selectors, builtIn.AggregationRule.ClusterRoleSelectors...)
		}
		if part, ok := strings.CutPrefix(builtIn.Name, "system:aggregate-to-"); ok && slices.Contains(included, part) {
			role.Rules = append(role.Rules, builtIn.Rules...)
		}
	}
	var writable [][2]string
	switch name {
	case "view":
	case "edit":
		writable = editable
	case "admin":
		writable = append(slices.Clone(editable), [2]string{rbacv1.GroupName, "rolebindings roles"})
	default:
		return nil
	}
	for _, entry := range writable {
		role.Rules = append(role.Rules, rbacv1.PolicyRule{
			Verbs:     strings.Fields("get list watch create update patch delete deletecollection"),
			APIGroups: strings.Split(entry[0], " "),
			Resources: strings.Fields(entry[1]),
		})
	}
	return role
}

// selectorsOf returns the valid selectors of a role's aggregationRule. Validation reports the others.
func selectorsOf(role *rbacv1.ClusterRole) (selectors []labels.Selector) {
	if role.AggregationRule == nil {
		return nil
	}
	for i := range role.AggregationRule.ClusterRoleSelectors {
		if selector, err := metav1.LabelSelectorAsSelector(&role.AggregationRule.ClusterRoleSelectors[i]); err == nil {
			selectors = append(selectors, selector)
		}
	}
	return selectors
}
