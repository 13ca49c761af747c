package kube

import (
	"strings"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/apis/rbac"
	rbacvalidation "k8s.io/kubernetes/pkg/apis/rbac/validation"

	"github.com/mainstay-cluster/mainstay/object"
)

// Roles and bindings are validated as new objects, also when they change. Kubernetes forbids a new roleRef, so that a
// right to edit a binding's subjects is not a right to choose its role. Here both take a commit.
var (
	roleRules = rules{
		create: only(rbacvalidation.ValidateRole),
		strict: ofType(strictMeta[*rbacv1.Role]),
	}
	clusterRoleRules = rules{
		create: only(createClusterRole),
		strict: ofType(strictMeta[*rbacv1.ClusterRole]),
	}
	roleBindingRules = rules{
		create: only(rbacvalidation.ValidateRoleBinding),
		strict: ofType(strictMeta[*rbacv1.RoleBinding]),
	}
	clusterRoleBindingRules = rules{
		create: only(rbacvalidation.ValidateClusterRoleBinding),
		strict: ofType(strictMeta[*rbacv1.ClusterRoleBinding]),
	}
)

func createClusterRole(r *rbac.ClusterRole) field.ErrorList {
	return rbacvalidation.ValidateClusterRole(r, rbacvalidation.ClusterRoleValidationOptions{})
}

var (
	createdAtColumn = metav1.TableColumnDefinition{Name: "Created At", Type: "date", Description: "When it was made."}

	rolePrinter = columns(func(role object.Object) []any {
		return []any{role.GetName(), role.GetCreationTimestamp().UTC().Format(time.RFC3339)}
	}, nameColumn, createdAtColumn)

	bindingColumns = []metav1.TableColumnDefinition{
		nameColumn,
		text("Role", "The role that it grants."),
		ageColumn,
		wide(text("Users", "The users who get the role.")),
		wide(text("Groups", "The groups that get the role.")),
		wide(text("ServiceAccounts", "The service accounts that get the role.")),
	}

	roleBindingPrinter = columns(func(b *rbacv1.RoleBinding) []any {
		return bindingCells(b, b.RoleRef, b.Subjects)
	}, bindingColumns...)

	clusterRoleBindingPrinter = columns(func(b *rbacv1.ClusterRoleBinding) []any {
		return bindingCells(b, b.RoleRef, b.Subjects)
	}, bindingColumns...)
)

func bindingCells(binding object.Object, role rbacv1.RoleRef, subjects []rbacv1.Subject) []any {
	names := map[string][]string{}
	for _, s := range subjects {
		name := s.Name
		if s.Kind == rbacv1.ServiceAccountKind {
			name = s.Namespace + "/" + s.Name
		}
		names[s.Kind] = append(names[s.Kind], name)
	}
	return []any{
		binding.GetName(),
		role.Kind + "/" + role.Name,
		age(binding.GetCreationTimestamp()),
		strings.Join(names[rbacv1.UserKind], ", "),
		strings.Join(names[rbacv1.GroupKind], ", "),
		strings.Join(names[rbacv1.ServiceAccountKind], ", "),
	}
}
