package rbac

import (
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestRoleBindingAppliesOnlyInItsNamespace(t *testing.T) {
	cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "home"}}
	cluster.Status.Level = object.Level
	policy := New(statetest.New(t, cluster, &rbacv1.RoleBinding{
		ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "view"},
		RoleRef:    rbacv1.RoleRef{Kind: "ClusterRole", Name: "view"},
		Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: "ada"}},
	}).View())
	for namespace, want := range map[string]bool{"shop": true, "bank": false, "": false} {
		access := Access{Verb: "list", Resource: "pods", Namespace: namespace}
		if got := policy.Allows(User{Name: "ada"}, access); got != want {
			t.Errorf("namespace %q: allowed: %t, want %t", namespace, got, want)
		}
	}
}
