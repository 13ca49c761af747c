package auth

import (
	"cmp"
	"slices"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/cluster/rbac"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// accessFromAttributes returns the access that a review asks about, as the router would see the request.
func accessFromAttributes(
	resource *authorizationv1.ResourceAttributes, path *authorizationv1.NonResourceAttributes,
) (Access, error) {
	switch {
	case resource == nil && path == nil:
		const why = "the review must set spec.resourceAttributes or spec.nonResourceAttributes"
		return Access{}, apierrors.NewBadRequest(why)
	case resource == nil:
		return Access{Verb: path.Verb, Path: cmp.Or(path.Path, "/")}, nil
	}
	access := Access{
		Verb:        resource.Verb,
		Group:       resource.Group,
		Resource:    resource.Resource,
		Subresource: resource.Subresource,
		Namespace:   resource.Namespace,
		Name:        resource.Name,
	}
	if isClusterScoped(access) { // kubectl sends its current namespace with every kind
		return ClusterScoped(access), nil
	}
	return access, nil
}

func isClusterScoped(access Access) bool {
	if access.Group == "metrics.k8s.io" {
		return access.Resource == "nodes"
	}
	return slices.ContainsFunc(object.Kinds(), func(k object.Kind) bool {
		return !k.Namespaced && k.Group == access.Group && k.Resource == access.Resource
	})
}

// reviewAccess reports whether id has the access.
func (h *ReviewHandler) reviewAccess(id Identity, access Access) authorizationv1.SubjectAccessReviewStatus {
	if RequiredPermissions(access) != nil {
		return authorizationv1.SubjectAccessReviewStatus{Allowed: h.Authz.Allowed(id, access)}
	}
	reason := "Mainstay is changed through Git"
	if access.Resource == "pods" && access.Subresource == "" && request.IsSession(access.Name) {
		// kubectl interprets the "exec" in pods/exec as the name of a Pod.
		what := "a shell"
		if access.Name == "portforward" {
			what = "a port"
		}
		reason += "; for " + what + ", ask with --subresource=" + access.Name
	}
	return authorizationv1.SubjectAccessReviewStatus{Reason: reason}
}

// rulesReviewStatus lists what id may do in a namespace. It omits what roles grant but Mainstay does not support.
func rulesReviewStatus(policy *rbac.Policy, id Identity, namespace string) authorizationv1.SubjectRulesReviewStatus {
	status := authorizationv1.SubjectRulesReviewStatus{
		ResourceRules:    []authorizationv1.ResourceRule{},
		NonResourceRules: []authorizationv1.NonResourceRule{},
	}
	var names []string
	for _, rule := range policy.Rules(id.rbacUser(), namespace) {
		names = append(names, rule.ResourceNames...)
		if reads := readOnlyRule(rule); len(reads.Verbs) > 0 && len(reads.Resources) > 0 {
			status.ResourceRules = append(status.ResourceRules, reads)
		}
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	for _, action := range supportedActions {
		action.Namespace = namespace
		status.ResourceRules = append(status.ResourceRules, actionRules(policy, id, action, names)...)
	}
	for _, rule := range policy.Rules(id.rbacUser(), "") { // a RoleBinding grants no paths
		if len(rule.NonResourceURLs) > 0 && hasVerb(rule, "get") {
			paths := authorizationv1.NonResourceRule{Verbs: []string{"get"}, NonResourceURLs: rule.NonResourceURLs}
			status.NonResourceRules = append(status.NonResourceRules, paths)
		}
	}
	return status
}

// readOnlyRule returns a rule with only its read verbs, and without exec, attach and portforward.
func readOnlyRule(rule rbacv1.PolicyRule) authorizationv1.ResourceRule {
	return authorizationv1.ResourceRule{
		Verbs:     slices.DeleteFunc(slices.Clone(ReadVerbs), func(verb string) bool { return !hasVerb(rule, verb) }),
		APIGroups: rule.APIGroups,
		Resources: slices.DeleteFunc(slices.Clone(rule.Resources), func(resource string) bool {
			_, sub, _ := strings.Cut(resource, "/")
			return request.IsSession(sub)
		}),
		ResourceNames: rule.ResourceNames,
	}
}

func hasVerb(rule rbacv1.PolicyRule, verb string) bool {
	return slices.Contains(rule.Verbs, verb) || slices.Contains(rule.Verbs, rbacv1.VerbAll)
}

// actionRules returns the rules for one of supportedActions. Exec, attach and portforward also get a rule for the get
// verb, which a WebSocket needs.
func actionRules(policy *rbac.Policy, id Identity, action Access, names []string) []authorizationv1.ResourceRule {
	rule, ok := actionRule(policy, id, action, names)
	if !ok {
		return nil
	}
	action.Verb = "get"
	get, ok := actionRule(policy, id, action, names)
	switch {
	case !ok || !request.IsSession(action.Subresource):
		return []authorizationv1.ResourceRule{rule}
	case slices.Equal(get.ResourceNames, rule.ResourceNames):
		get.Verbs = append(get.Verbs, rule.Verbs...)
		return []authorizationv1.ResourceRule{get}
	}
	return []authorizationv1.ResourceRule{get, rule}
}

// actionRule returns the rule for one of supportedActions, if id may perform the action on all objects, or on some of
// the objects in names.
func actionRule(policy *rbac.Policy, id Identity, action Access, names []string) (authorizationv1.ResourceRule, bool) {
	rule := authorizationv1.ResourceRule{
		Verbs:     []string{action.Verb},
		APIGroups: []string{action.Group},
		Resources: []string{strings.TrimSuffix(action.Resource+"/"+action.Subresource, "/")},
	}
	if isAllowed(policy, id, action) {
		return rule, true
	}
	for _, action.Name = range names {
		if isAllowed(policy, id, action) {
			rule.ResourceNames = append(rule.ResourceNames, action.Name)
		}
	}
	return rule, len(rule.ResourceNames) > 0
}
