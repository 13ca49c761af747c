package kube

import (
	"strings"
	"time"

	rbacv1 "k8s.io/api/rbac/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/kubernetes/pkg/apis/rbac"
	rbacvalidation "k8s.io/kubernetes/pkg/apis/rbac/validation"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func validateClusterRoleCreate(r *rbac.ClusterRole) field.ErrorList {
	return rbacvalidation.ValidateClusterRole(r, rbacvalidation.ClusterRoleValidationOptions{})
}

func roleRow[T object.Object](r *row, role T) {
	created := role.GetCreationTimestamp().UTC().Format(time.RFC3339)
	r.name()
	r.add(column{Name: "Created At", Type: "date", Description: "Creation time."}, created)
}

func bindingRow(r *row, role rbacv1.RoleRef, subjects []rbacv1.Subject) {
	names := map[string][]string{}
	for _, s := range subjects {
		name := s.Name
		if s.Kind == rbacv1.ServiceAccountKind {
			name = s.Namespace + "/" + s.Name
		}
		names[s.Kind] = append(names[s.Kind], name)
	}
	accounts := strings.Join(names[rbacv1.ServiceAccountKind], ", ")
	r.name()
	r.text("Role", "The role that it grants.", role.Kind+"/"+role.Name)
	r.age()
	r.text("Users", "The users who get the role.", strings.Join(names[rbacv1.UserKind], ", ")).wide()
	r.text("Groups", "The groups that get the role.", strings.Join(names[rbacv1.GroupKind], ", ")).wide()
	r.text("ServiceAccounts", "The service accounts that get the role.", accounts).wide()
}
