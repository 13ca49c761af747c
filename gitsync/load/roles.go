package load

import (
	"fmt"
	"slices"
	"strings"

	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state/roles"
)

// roles reports roles and bindings that would not grant what they seem to.
func (c *cross) roles(d located, missed *unread) {
	if d.Kind.Group != rbacv1.GroupName {
		return
	}
	if roles.IsBuiltIn(d.id.kind, d.id.name) {
		c.fieldProblem(d, "metadata.name", "is built in: choose another name; to add rules to view, edit or admin, "+
			"give your ClusterRole a label such as rbac.authorization.k8s.io/aggregate-to-view: \"true\"")
		return
	}
	switch o := d.Object.(type) {
	case *rbacv1.ClusterRole:
		if o.AggregationRule != nil && len(o.Rules) > 0 {
			c.fieldProblem(d, "rules", "would be replaced by the rules that aggregationRule selects: "+
				"move them to a ClusterRole with a label that it selects")
		}
	case *rbacv1.RoleBinding:
		c.roleRef(d, o.RoleRef, missed)
	case *rbacv1.ClusterRoleBinding:
		c.roleRef(d, o.RoleRef, missed)
	}
}

// roleRef reports a binding whose role is neither declared nor built in.
func (c *cross) roleRef(d located, ref rbacv1.RoleRef, missed *unread) {
	id := identity{kind: ref.Kind, name: ref.Name}
	switch {
	case ref.Name == "" || ref.Kind != "ClusterRole" && (ref.Kind != "Role" || !d.Kind.Namespaced):
		return // validation reports this
	case ref.Kind == "Role":
		id.namespace = d.id.namespace
	}
	_, declared := c.byIdentity[id]
	if !declared && !roles.IsBuiltIn(ref.Kind, ref.Name) && !missed.mayDeclare(ref.Kind, ref.Name) {
		c.fieldProblem(d, "roleRef.name", ref.Kind+" "+id.shown()+" is not declared in the repository, "+
			"so the binding would grant nothing: "+roleAdvice(ref))
	}
}

func roleAdvice(ref rbacv1.RoleRef) string {
	if roles.IsBuiltIn("ClusterRole", ref.Name) {
		return "for the built-in role, write kind: ClusterRole"
	}
	if meant := object.Closest(ref.Name, []string{"view", "edit", "admin", "cluster-admin"}); meant != "" {
		return "did you mean the ClusterRole " + meant + "?"
	}
	return "add the role, or remove the binding"
}

// ruleNotes returns a note for each misspelt verb or resource of a role. Kubernetes accepts any word there.
func ruleNotes(all []located) (notes []object.Problem) {
	for _, d := range all {
		for i, rule := range rulesOf(d.Object) {
			note := func(field string, words []string, meant func(string) string) {
				for j, word := range words {
					if right := meant(word); right != "" {
						at := fmt.Sprintf("rules[%d].%s[%d]", i, field, j)
						notes = append(notes, d.problemAt(at, "grants nothing: did you mean %s?", right))
						return // finding a position reads the manifest again
					}
				}
			}
			note("verbs", rule.Verbs, meantVerb)
			note("resources", rule.Resources, func(name string) string { return meantResource(rule.APIGroups, name) })
			if len(notes) >= maxNotes {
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

// meantVerb returns the verb that another resembles, or "". Programs may define verbs of their own.
func meantVerb(verb string) string {
	const known = "get list watch create update patch delete deletecollection use bind sign escalate approve"
	verbs := strings.Fields(known)
	if verb == rbacv1.VerbAll || slices.Contains(verbs, verb) {
		return ""
	}
	return object.Closest(verb, verbs)
}

// meantResource returns the name by which a rule must call a resource, or "" if it does or the resource is unknown.
func meantResource(groups []string, name string) string {
	resource, sub, hasSub := strings.Cut(name, "/")
	kind, ok := object.ByName(resource)
	if !ok || !slices.Contains(groups, kind.Group) {
		return ""
	}
	meant := kind.Resource
	if sub == "logs" {
		sub = "log"
	}
	if hasSub {
		meant += "/" + sub
	}
	if meant == name {
		return ""
	}
	return object.Shorten(meant)
}

// fieldProblem reports a problem at a field whose position was not recorded when the manifest was decoded.
func (c *cross) fieldProblem(d located, field, message string) {
	path, at := d.where(d.at)
	o := Object{d.declaration, path, at.line}
	problem := object.Problem{Object: d.title(), Field: field, Message: message}
	problem.Path, problem.Line, problem.Column = o.Position(field)
	c.add(problem)
}
