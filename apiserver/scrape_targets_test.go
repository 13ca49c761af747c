package apiserver_test

import (
	"encoding/json"
	"net/http"
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/scrape"
)

// monitored returns a ServiceMonitor and a PodMonitor in the namespace shop that select a Pod in shop and one in blog.
func monitored(t *testing.T) (all []object.Object) {
	for _, kind := range []string{scrape.ServiceMonitor, scrape.PodMonitor} {
		definition := definitionOf(t, kind)
		definition.Name, definition.Spec.Group = definition.Spec.Names.Plural+"."+scrape.Group, scrape.Group
		monitor := &object.Custom{
			TypeMeta:   metav1.TypeMeta{APIVersion: scrape.Group + "/v1", Kind: kind},
			ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "web", Labels: map[string]string{"kind": kind}},
			Resource:   definition.Spec.Names.Plural,
			Fields: json.RawMessage(`{"spec": {"namespaceSelector": {"matchNames": ["shop", "blog"]},
				"selector": {"matchLabels": {"app": "web"}}, "endpoints": [{}], "podMetricsEndpoints": [{}]}}`),
		}
		all = append(all, definition, monitor.Wrap())
	}
	for namespace, app := range map[string]string{"shop": "web", "blog": "web", "other": "web", "default": "db"} {
		labels := map[string]string{"app": app, discoveryv1.LabelServiceName: "web"}
		meta := metav1.ObjectMeta{Namespace: namespace, Name: "web", Labels: labels}
		p := pod(namespace, "web", "n1")
		p.Labels, p.Status.PodIP, p.Spec.Containers = labels, "10.0.0.1", []corev1.Container{{Name: "web"}}
		all = append(all, p, &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}},
			&corev1.Service{ObjectMeta: meta}, &discoveryv1.EndpointSlice{
				ObjectMeta: meta,
				Ports:      []discoveryv1.EndpointPort{{Port: new(int32(80))}},
				Endpoints:  []discoveryv1.Endpoint{{Addresses: []string{"10.0.0.1"}}},
			})
	}
	return all
}

func TestScrapeTargetsCoverWhatTheCallerMayList(t *testing.T) {
	meta := metav1.ObjectMeta{Namespace: "shop", Name: "reader"}
	s := serveWidgets(t, append(monitored(t),
		&rbacv1.Role{ObjectMeta: meta, Rules: []rbacv1.PolicyRule{{
			Verbs:     []string{"list"},
			APIGroups: []string{"", scrape.Group},
			Resources: []string{"servicemonitors", "services", "endpoints", "pods"},
		}}},
		&rbacv1.RoleBinding{
			ObjectMeta: meta,
			RoleRef:    rbacv1.RoleRef{APIGroup: rbacv1.GroupName, Kind: "Role", Name: "reader"},
			Subjects:   []rbacv1.Subject{{Kind: "User", Name: "eve"}},
		})...)
	for _, tc := range []struct {
		token, query string
		status       int
		want         string // the job and namespace of each target
	}{
		{"viewer", "", http.StatusOK, "shop/web blog, shop/web shop, web blog, web shop"},
		{"viewer", "?labelSelector=kind=PodMonitor", http.StatusOK, "shop/web blog, shop/web shop"},
		{"viewer", "?namespace=blog", http.StatusOK, ""},
		{"viewer", "?labelSelector=(", http.StatusBadRequest, ""},
		{"stranger", "", http.StatusOK, "web shop"},
		{"stranger", "?namespace=blog", http.StatusForbidden, ""},
		{"n1", "", http.StatusForbidden, ""},
		{"", "", http.StatusUnauthorized, ""},
	} {
		status, body := s.do(tc.token, "GET", scrape.Path+tc.query, nil)
		var targets []scrape.Target
		if err := json.Unmarshal([]byte(body), &targets); status == http.StatusOK && (err != nil || targets == nil) {
			t.Fatalf("%s is no list: %v", body, err)
		}
		var got []string
		for _, target := range targets {
			got = append(got, target.Labels["job"]+" "+target.Labels["namespace"])
		}
		if slices.Sort(got); status != tc.status || strings.Join(got, ", ") != tc.want {
			t.Errorf("%s%s: %d %q, want %d %q", tc.token, tc.query, status, got, tc.status, tc.want)
		}
	}
}
