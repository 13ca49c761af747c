package uiapi

import (
	"context"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestAddPointsAlignsTheEndsAndKeepsCommonGaps(t *testing.T) {
	const gap = usage.Unknown
	got := addPoints([]float32{gap, 2, gap, 4}, []float32{1, gap, gap, 10, 20})
	if want := []float32{1, gap, 2, 10, 24}; !slices.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

// siteIn returns an Ingress, and the objects that let Bob list some resources in its namespace.
func siteIn(namespace string, resources ...string) []object.Object {
	meta := metav1.ObjectMeta{Namespace: namespace, Name: "site"}
	site := &networkingv1.Ingress{ObjectMeta: meta}
	site.Spec.DefaultBackend = &networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: "web"}}
	rule := rbacv1.PolicyRule{Verbs: []string{"list"}, APIGroups: []string{"*"}, Resources: resources}
	return []object.Object{
		site,
		&rbacv1.Role{ObjectMeta: meta, Rules: []rbacv1.PolicyRule{rule}},
		&rbacv1.RoleBinding{
			ObjectMeta: meta,
			Subjects:   []rbacv1.Subject{{Kind: rbacv1.UserKind, Name: "bob"}},
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: meta.Name},
		},
	}
}

func TestP14TrafficCountsOnlyHostsWithBothPermissions(t *testing.T) {
	cluster := &object.Cluster{Status: object.ClusterStatus{Level: object.Level}}
	cluster.Name = "production"
	store := statetest.New(t, slices.Concat([]object.Object{cluster},
		siteIn("a", "ingresses", "pods"), siteIn("b", "ingresses", "pods"),
		siteIn("no-metrics", "ingresses"), siteIn("no-hosts", "pods"))...)
	h := &Handler{Store: store, Replica: &replica.Replica{Store: store}, Health: health.NewMonitor(store)}
	h.Usage = func(_ context.Context, q usage.Query) (usage.Result, error) {
		return usage.Result{Series: slices.Repeat([]usage.Series{{Requests: []float32{5}}}, len(q.Subjects))}, nil
	}
	authorizer := &auth.Authorizer{Store: store, Replica: h.Replica}
	r, authz := authorizer.Begin(httptest.NewRequest(http.MethodGet, "/ui/data/traffic", nil), func(error) {})
	defer authz.Close()
	w := httptest.NewRecorder()
	err := h.serveTraffic(w, auth.WithCaller(r, auth.Identity{Name: "bob"}))
	if got := strings.TrimSpace(w.Body.String()); err != nil || got != `{"requests":[10]}` {
		t.Errorf("got %s, %v, want the sum of two hosts", got, err)
	}
}
