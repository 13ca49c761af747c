package check

import (
	"fmt"
	"slices"

	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/component-helpers/auth/rbac/validation"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// maxDelegations limits how often one tenant's binding may depend on another's.
const maxDelegations = 8

// checkTenants reports the objects that the limits of their applications do not allow; see source.Limit.
func checkTenants(c *manifest.Compilation) {
	all := c.Everything()
	var pending []decode.Located
	for _, d := range all {
		if d.Application.IsRestricted() {
			pending = append(pending, d)
		}
	}
	if pending == nil {
		return
	}
	pending = append(pending, generatedSecrets(pending)...)
	granted := tenantRights{
		roles:    map[decode.Identity]object.Object{},
		bindings: map[[2]string][]decode.Located{},
		resolved: map[decode.Identity][]rbacv1.PolicyRule{},
	}
	for _, d := range all {
		if !d.Application.IsRestricted() {
			granted.add(d)
		}
	}
	// A tenant's own roles and bindings count only once they are allowed. Otherwise they would allow themselves.
	for range maxDelegations {
		var allowed []decode.Located
		pending = slices.DeleteFunc(pending, func(d decode.Located) bool {
			ok := granted.refuse(d) == ""
			if ok && d.Kind.Group == rbacv1.GroupName {
				allowed = append(allowed, d)
			}
			return ok
		})
		for _, d := range allowed {
			granted.add(d)
		}
	}
	for _, d := range pending {
		limit := d.Application.EffectiveLimit()
		if c.Unparsed.All && limit.Refuse == nil { // the missing binding may be in what could not be read
			continue
		}
		if message := granted.refuse(d); message != "" {
			c.Reject(d.ProblemAt(object.CodeAdmissionDenied, d.Pos, "", "%s", message))
		}
	}
}

// generatedSecrets returns a Secret for each release that generates values. They derive from the release's namespace,
// so a tenant that may not create Secrets there could otherwise compute those of another release.
func generatedSecrets(objects []decode.Located) (secrets []decode.Located) {
	seen := map[*source.Application]bool{}
	for _, d := range objects {
		if seen[d.Application] || !d.Application.NeedsKey {
			continue
		}
		seen[d.Application] = true
		for _, release := range d.Application.Releases {
			secret := d
			secret.Declaration = new(*d.Declaration)
			secret.Kind = object.KindFor[*corev1.Secret]()
			secret.ID = manifest.SecretID(release.Namespace, release.Name)
			secrets = append(secrets, secret)
		}
	}
	return secrets
}

// tenantRights holds the roles and bindings that count for the service accounts of tenants.
type tenantRights struct {
	roles        map[decode.Identity]object.Object
	clusterRoles []*rbacv1.ClusterRole
	bindings     map[[2]string][]decode.Located // by namespace and subjectName
	resolved     map[decode.Identity][]rbacv1.PolicyRule
}

func (t *tenantRights) add(d decode.Located) {
	if d.Kind.Group != rbacv1.GroupName {
		return
	}
	t.roles[d.ID] = d.Object
	clear(t.resolved)
	if role, ok := d.Object.(*rbacv1.ClusterRole); ok {
		t.clusterRoles = append(t.clusterRoles, role)
	}
	_, subjects := manifest.BindingOf(d.Object)
	for _, s := range subjects {
		key := [2]string{d.ID.Namespace, subjectName(s, d.ID.Namespace)}
		t.bindings[key] = append(t.bindings[key], d)
	}
}

// refuse returns why an object of a restricted application is not allowed, or "".
func (t *tenantRights) refuse(d decode.Located) string {
	limit := d.Application.EffectiveLimit()
	if limit.Refuse != nil {
		id := source.ID{Group: d.Kind.Group, Kind: d.Kind.Kind, Namespace: d.ID.Namespace, Name: d.ID.Name}
		if message := limit.Refuse(id); message != "" {
			return message
		}
	}
	if limit.Account.Name == "" {
		return ""
	}
	namespace, where := d.ID.Namespace, "in namespace "+d.ID.Namespace
	if namespace == "" {
		where = "cluster-wide"
	}
	held := t.rulesOf(limit.Account, namespace)
	who := fmt.Sprintf("%s, as which %s is deployed (%s:%d),",
		limit.Account, d.Application.ID, limit.At.Path, limit.At.Line)
	if !allows(held, "create", d.Kind.Group, d.Kind.Resource, d.ID.Name) {
		const text = "%s may not create %s %s: bind a role that allows it, or move the object out of the application"
		return fmt.Sprintf(text, who, d.Kind.Resource, where)
	}
	if t.escalates(d, held) {
		const text = "grants permissions that %s does not have %s: grant fewer, or declare it elsewhere"
		return fmt.Sprintf(text, who, where)
	}
	return ""
}

// escalates reports whether a role or a binding grants more than its author holds, which Kubernetes forbids.
func (t *tenantRights) escalates(d decode.Located, held []rbacv1.PolicyRule) bool {
	if d.Kind.Group != rbacv1.GroupName {
		return false
	}
	if ref, _ := manifest.BindingOf(d.Object); ref.Name != "" {
		resource := map[string]string{"Role": "roles", "ClusterRole": "clusterroles"}[ref.Kind]
		rules, known := t.rulesOfRole(roleIdentity(d, ref))
		return !allows(held, "bind", rbacv1.GroupName, resource, ref.Name) && !(known && covers(held, rules))
	}
	rules := rulesOf(d.Object)
	if role, ok := d.Object.(*rbacv1.ClusterRole); ok && role.AggregationRule != nil {
		rules, _ = t.rulesOfRole(decode.Identity{Kind: "ClusterRole", Name: "cluster-admin"})
	}
	return !allows(held, "escalate", rbacv1.GroupName, d.Kind.Resource, d.ID.Name) && !covers(held, rules)
}

func allows(held []rbacv1.PolicyRule, verb, group, resource, name string) bool {
	return covers(held, []rbacv1.PolicyRule{{
		Verbs:         []string{verb},
		APIGroups:     []string{group},
		Resources:     []string{resource},
		ResourceNames: []string{name},
	}})
}

// maxPermissions limits the combinations of a rule's lists, which are compared one by one.
const maxPermissions = 10_000

func covers(held, wanted []rbacv1.PolicyRule) bool {
	for _, rule := range wanted {
		count := 1
		lists := [][]string{rule.Verbs, rule.APIGroups, rule.Resources, rule.ResourceNames, rule.NonResourceURLs}
		for _, list := range lists {
			count = min(count*max(1, len(list)), maxPermissions+1)
		}
		if count > maxPermissions {
			return false
		}
		if ok, _ := validation.Covers(held, []rbacv1.PolicyRule{rule}); !ok {
			return false
		}
	}
	return true
}

// rulesOf returns what a service account may do in a namespace, or cluster-wide if that is "".
func (t *tenantRights) rulesOf(account source.ID, namespace string) (held []rbacv1.PolicyRule) {
	for _, subject := range append(accountSubjects(account.Namespace, account.Name), "Group system:authenticated") {
		for _, in := range slices.Compact([]string{"", namespace}) {
			for _, binding := range t.bindings[[2]string{in, subject}] {
				ref, _ := manifest.BindingOf(binding.Object)
				rules, _ := t.rulesOfRole(roleIdentity(binding, ref))
				held = append(held, rules...)
			}
		}
	}
	return held
}

// rulesOfRole returns the rules of a role, including those that it aggregates.
func (t *tenantRights) rulesOfRole(id decode.Identity) (rules []rbacv1.PolicyRule, known bool) {
	if rules, ok := t.resolved[id]; ok {
		return rules, true
	}
	role := t.roles[id]
	if role == nil && id.Kind == "ClusterRole" {
		role = kubernetesRole(id.Name)
	}
	if role == nil {
		return nil, false
	}
	rules = slices.Clone(rulesOf(role))
	for _, part := range t.partsOf(role) {
		rules = append(rules, part.Rules...)
	}
	t.resolved[id] = rules
	return rules, true
}

// partsOf returns the ClusterRoles that a role aggregates, directly or not.
func (t *tenantRights) partsOf(role object.Object) []*rbacv1.ClusterRole {
	top, ok := role.(*rbacv1.ClusterRole)
	if !ok {
		return nil
	}
	parts := []*rbacv1.ClusterRole{top}
	for i := 0; i < len(parts) && i < maxGrants; i++ {
		for _, selector := range selectorsOf(parts[i]) {
			for _, part := range t.clusterRoles {
				if selector.Matches(labels.Set(part.Labels)) && !slices.Contains(parts, part) {
					parts = append(parts, part)
				}
			}
		}
	}
	return parts[1:]
}
