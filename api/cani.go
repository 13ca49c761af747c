package api

import (
	"cmp"
	"slices"
	"strings"

	authorizationv1 "k8s.io/api/authorization/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/api/rbac"
	"github.com/mainstay-cluster/mainstay/object"
)

// accessIn returns the access that a review asks about, as the router would see the request.
func accessIn(
	resource *authorizationv1.ResourceAttributes, path *authorizationv1.NonResourceAttributes,
) (Access, error) {
	switch {
	case resource == nil && path == nil:
		const why = "the review asks about nothing: give resourceAttributes or nonResourceAttributes"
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
		return clusterScoped(access), nil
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

// verdict answers whether id has the access.
func (a *API) verdict(id Identity, access Access) authorizationv1.SubjectAccessReviewStatus {
	if rightsFor(access) != nil {
		return authorizationv1.SubjectAccessReviewStatus{Allowed: a.allowed(id, access)}
	}
	reason := "Mainstay is changed through Git"
	if access.Resource == "pods" && access.Subresource == "" && isRemote(access.Name) {
		// kubectl takes the second part of pods/exec for the name of a Pod.
		what := "a shell"
		if access.Name == "portforward" {
			what = "a port"
		}
		reason += "; for " + what + ", ask with --subresource=" + access.Name
	}
	return authorizationv1.SubjectAccessReviewStatus{Reason: reason}
}

// rulesOf lists what id may do in a namespace. It leaves out what roles grant but Mainstay never carries out.
func rulesOf(policy *rbac.Policy, id Identity, namespace string) authorizationv1.SubjectRulesReviewStatus {
	status := authorizationv1.SubjectRulesReviewStatus{
		ResourceRules:    []authorizationv1.ResourceRule{},
		NonResourceRules: []authorizationv1.NonResourceRule{},
	}
	var names []string
	for _, rule := range policy.Rules(id.user(), namespace) {
		names = append(names, rule.ResourceNames...)
		if reads := readingPart(rule); len(reads.Verbs) > 0 && len(reads.Resources) > 0 {
			status.ResourceRules = append(status.ResourceRules, reads)
		}
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	for _, action := range actions {
		action.Namespace = namespace
		status.ResourceRules = append(status.ResourceRules, actionRules(policy, id, action, names)...)
	}
	for _, rule := range policy.Rules(id.user(), "") { // a RoleBinding grants no paths
		if len(rule.NonResourceURLs) > 0 && hasVerb(rule, "get") {
			paths := authorizationv1.NonResourceRule{Verbs: []string{"get"}, NonResourceURLs: rule.NonResourceURLs}
			status.NonResourceRules = append(status.NonResourceRules, paths)
		}
	}
	return status
}

// readingPart returns a rule with only its verbs that read, and without shells and ports.
func readingPart(rule rbacv1.PolicyRule) authorizationv1.ResourceRule {
	return authorizationv1.ResourceRule{
		Verbs:     slices.DeleteFunc(slices.Clone(verbs), func(verb string) bool { return !hasVerb(rule, verb) }),
		APIGroups: rule.APIGroups,
		Resources: slices.DeleteFunc(slices.Clone(rule.Resources), func(resource string) bool {
			_, sub, _ := strings.Cut(resource, "/")
			return isRemote(sub)
		}),
		ResourceNames: rule.ResourceNames,
	}
}

func hasVerb(rule rbacv1.PolicyRule, verb string) bool {
	return slices.Contains(rule.Verbs, verb) || slices.Contains(rule.Verbs, rbacv1.VerbAll)
}

// actionRules returns the rules for one of actions. Shells and ports also have the verb get, which a WebSocket needs.
func actionRules(policy *rbac.Policy, id Identity, action Access, names []string) []authorizationv1.ResourceRule {
	rule, ok := actionRule(policy, id, action, names)
	if !ok {
		return nil
	}
	action.Verb = "get"
	get, ok := actionRule(policy, id, action, names)
	switch {
	case !ok || !isRemote(action.Subresource):
		return []authorizationv1.ResourceRule{rule}
	case slices.Equal(get.ResourceNames, rule.ResourceNames):
		get.Verbs = append(get.Verbs, rule.Verbs...)
		return []authorizationv1.ResourceRule{get}
	}
	return []authorizationv1.ResourceRule{get, rule}
}

// actionRule returns the rule for one of actions, if id may do it to all objects or to some of the named ones.
func actionRule(policy *rbac.Policy, id Identity, action Access, names []string) (authorizationv1.ResourceRule, bool) {
	rule := authorizationv1.ResourceRule{
		Verbs:     []string{action.Verb},
		APIGroups: []string{action.Group},
		Resources: []string{strings.TrimSuffix(action.Resource+"/"+action.Subresource, "/")},
	}
	if decide(policy, id, action) {
		return rule, true
	}
	for _, action.Name = range names {
		if decide(policy, id, action) {
			rule.ResourceNames = append(rule.ResourceNames, action.Name)
		}
	}
	return rule, len(rule.ResourceNames) > 0
}
