package check

import (
	"fmt"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/mainstay-cluster/mainstay/cluster/roles"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// checkRole reports roles and bindings that would not grant what they seem to.
func checkRole(c *manifest.Compilation, d decode.Located) {
	if d.Kind.Group != rbacv1.GroupName {
		return
	}
	if roles.IsBuiltIn(d.ID.Kind, d.ID.Name) && !roles.IsReplaceable(d.ID.Name) {
		c.Reject(d.RawFieldProblem(object.CodeConflict, "metadata.name",
			"is built in: choose another name; to add rules to view, edit or admin, "+
				"give your ClusterRole a label such as rbac.authorization.k8s.io/aggregate-to-view: \"true\""))
		return
	}
	switch o := d.Object.(type) {
	case *rbacv1.ClusterRole:
		if o.AggregationRule != nil && len(o.Rules) > 0 {
			c.Reject(d.RawFieldProblem(object.CodeNoEffect, "rules",
				"would be replaced by the rules that aggregationRule selects: "+
					"move these rules to a ClusterRole whose labels match aggregationRule"))
		}
	case *rbacv1.RoleBinding:
		checkRoleRef(c, d, o.RoleRef)
	case *rbacv1.ClusterRoleBinding:
		checkRoleRef(c, d, o.RoleRef)
	}
}

// checkRoleRef reports a binding whose role is neither declared nor built in.
func checkRoleRef(c *manifest.Compilation, d decode.Located, ref rbacv1.RoleRef) {
	if ref.Name == "" || ref.Kind != "ClusterRole" && (ref.Kind != "Role" || !d.Kind.Namespaced) {
		return // validation reports this
	}
	id := roleIdentity(d, ref)
	known := roles.IsBuiltIn(ref.Kind, ref.Name) || isKubernetesRole(id)
	if !known && c.IsMissing(id) {
		const text = "%s %s is not declared in the repository, so the binding would grant nothing: %s"
		c.RejectUndeclared(id, d.RawFieldProblem(object.CodeUndeclaredReference, "roleRef.name", text,
			ref.Kind, id.String(), c.Advice(id, roleAdvice(ref))))
	}
}

// roleIdentity returns the role that a binding refers to.
func roleIdentity(binding decode.Located, ref rbacv1.RoleRef) decode.Identity {
	id := decode.Identity{Kind: ref.Kind, Name: ref.Name}
	if ref.Kind == "Role" {
		id.Namespace = binding.ID.Namespace
	}
	return id
}

func roleAdvice(ref rbacv1.RoleRef) string {
	if roles.IsBuiltIn("ClusterRole", ref.Name) {
		return "for the built-in role, write kind: ClusterRole"
	}
	if suggestion := display.Closest(ref.Name, []string{"view", "edit", "admin", "cluster-admin"}); suggestion != "" {
		return "did you mean the ClusterRole " + suggestion + "?"
	}
	return "add the role, or remove the binding"
}

// maxRuleNotes limits the notes on misspelled rules. A few are enough to see the pattern.
const maxRuleNotes = 10

// ruleNotes returns a note for each misspelled verb or resource of a role. Kubernetes accepts any word there.
func ruleNotes(c *manifest.Compilation) (notes []object.Problem) {
	for _, d := range c.All {
		for i, rule := range rulesOf(d.Object) {
			note := func(field string, words []string, suggest func(string) string) {
				for j, word := range words {
					if suggestion := suggest(word); suggestion != "" {
						fieldPath := fmt.Sprintf("rules[%d].%s[%d]", i, field, j)
						notes = append(notes, d.RawFieldProblem(object.CodeNoEffect, fieldPath,
							"grants nothing: did you mean %s?", suggestion))
						return // finding a position reads the manifest again
					}
				}
			}
			note("verbs", rule.Verbs, suggestVerb)
			note("resources", rule.Resources, func(name string) string { return suggestResource(rule.APIGroups, name) })
			if len(notes) >= maxRuleNotes {
				return notes
			}
		}
	}
	return notes
}

func rulesOf(obj object.Object) []rbacv1.PolicyRule {
	switch role := obj.(type) {
	case *rbacv1.Role:
		return role.Rules
	case *rbacv1.ClusterRole:
		return role.Rules
	}
	return nil
}

// suggestVerb returns the standard verb that verb seems to misspell, or "". Programs may define verbs of their own.
func suggestVerb(verb string) string {
	const known = "get list watch create update patch delete deletecollection use bind sign escalate approve"
	verbs := strings.Fields(known)
	if verb == rbacv1.VerbAll || slices.Contains(verbs, verb) {
		return ""
	}
	return display.Closest(verb, verbs)
}

// suggestResource returns the resource name that a rule must use, or "" if name is already correct or is unknown.
func suggestResource(groups []string, name string) string {
	resource, sub, hasSub := strings.Cut(name, "/")
	kind, ok := object.ByName(resource)
	if !ok || !slices.Contains(groups, kind.Group) {
		return ""
	}
	suggestion := kind.Resource
	if sub == "logs" {
		sub = "log"
	}
	if hasSub {
		suggestion += "/" + sub
	}
	if suggestion == name {
		return ""
	}
	return display.Shorten(suggestion)
}
