package load

import (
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
			"so the binding would grant nothing: add the role, or remove the binding")
	}
}

// fieldProblem reports a problem at a field whose position was not recorded when the manifest was decoded.
func (c *cross) fieldProblem(d located, field, message string) {
	path, at := d.where(d.at)
	o := Object{d.declaration, path, at.line}
	problem := object.Problem{Object: d.title(), Field: field, Message: message}
	problem.Path, problem.Line, problem.Column = o.Position(field)
	c.add(problem)
}
