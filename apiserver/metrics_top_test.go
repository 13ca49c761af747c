package apiserver_test

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/metricsapi"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
)

const metricsAPI = "/apis/metrics.k8s.io/v1beta1"

// measuredCluster has the Pods web and db on n1, and the Pod other on n2. A Pod's uid is its name.
func measuredCluster() (objects []object.Object) {
	for _, name := range []string{"n1", "n2"} {
		node := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: name}}
		node.Status.Allocatable = corev1.ResourceList{
			"cpu":    resource.MustParse("2"),
			"memory": resource.MustParse("4Gi"),
		}
		objects = append(objects, node)
	}
	for name, node := range map[string]string{"web": "n1", "db": "n1", "other": "n2"} {
		p := pod("default", name, node)
		p.UID = types.UID(name)
		p.Labels = map[string]string{"app": name}
		objects = append(objects, p)
	}
	return objects
}

// usageOfN1 also claims usage for a Pod of another node.
func usageOfN1() *usage.Report {
	using := func(name string, millicores, mebibytes int64) usage.Container {
		return usage.Container{Name: name, Amount: usage.Amount{Millicores: millicores, Memory: mebibytes << 20}}
	}
	return &usage.Report{
		Node:   "n1",
		At:     time.Now(),
		Window: usage.ReportInterval,
		Total:  &usage.Amount{Millicores: 500, Memory: 1 << 30},
		Pods: []usage.Pod{
			{UID: "web", Containers: []usage.Container{using("app", 120, 30), using("proxy", 5, 2)}},
			{UID: "other", Containers: []usage.Container{using("app", 999, 999)}},
			{UID: "db", Containers: []usage.Container{using("app", 40, 200)}},
		},
	}
}

func TestRequestsAboutUsage(t *testing.T) {
	reports := &usage.Table{}
	reports.Put(usageOfN1())
	reports.PutNeeds([]usage.Need{{Subject: usage.Subject{Kind: "Pod", Namespace: "default", Name: "db"}}})
	s := serve(t, apiserver.Config{Usage: reports}, measuredCluster()...)
	for _, tc := range []struct {
		token, request string
		body           any
		code           int
		has            string
	}{
		{"viewer", "GET " + metricsAPI, nil, 200, `"kind":"PodMetrics","verbs":["get","list"]`},
		{"viewer", "GET " + metricsAPI + "/nodes/n1", nil, 200, `"usage":{"cpu":"500m","memory":"1Gi"}`},
		{"viewer", "GET " + metricsAPI + "/nodes/n2", nil, 404, ""},
		{"viewer", "GET " + metricsAPI + "/namespaces/default/pods/db", nil, 200, `"window":"10s"`},
		{"viewer", "GET " + metricsAPI + "/namespaces/default/pods/other", nil, 404, ""},
		{"viewer", "GET " + metricsAPI + "/namespaces/shop/pods", nil, 200, `"items":[]`},
		{"viewer", "GET " + metricsAPI + "/pods?fieldSelector=spec.nodeName=n2", nil, 200, `"items":[]`},
		{"viewer", "GET " + metricsAPI + "/pods?watch=true", nil, 405, ""},
		{"viewer", "DELETE " + metricsAPI + "/nodes/n1", nil, 405, ""},
		{"stranger", "GET " + metricsAPI + "/pods", nil, 403, ""},
		{"viewer", "GET " + metricsapi.NeedsPath + "?namespace=shop", nil, 200, "[]"},
		{"viewer", "POST " + metricsapi.NeedsPath, nil, 405, ""},
		{"stranger", "GET " + metricsapi.NeedsPath + "?namespace=default", nil, 403, ""},
		{"n2", "POST " + nodeproto.PathUsage, usageOfN1(), 403, "may not act on behalf of"},
		{"n3", "POST " + nodeproto.PathUsage, usage.Report{Node: "n3"}, 404, ""},
		{"n1", "POST " + request.ServerPrefix + "usage", []*usage.Report{usageOfN1()}, 403, ""},
	} {
		method, path, _ := strings.Cut(tc.request, " ")
		if code, out := s.do(tc.token, method, path, tc.body); code != tc.code || !strings.Contains(out, tc.has) {
			t.Errorf("%s as %s: %d %s", tc.request, tc.token, code, out)
		}
	}
}

func TestUsageIsReportedAndReadThroughAFollower(t *testing.T) {
	leader := serve(t, apiserver.Config{Usage: &usage.Table{}}, measuredCluster()...)
	relayed := make(chan struct{}, 1)
	s := serve(t, apiserver.Config{
		Usage:  &usage.Table{},
		Leader: func(context.Context) (string, error) { return strings.TrimPrefix(leader.http.URL, "https://"), nil },
		Peers: asServer{roundTripper(func(r *http.Request) (*http.Response, error) {
			if r.Method == http.MethodPost {
				defer func() { relayed <- struct{}{} }()
			}
			return leader.http.Client().Transport.RoundTrip(r)
		})},
	}, measuredCluster()...)
	if code, out := s.do("n1", "POST", nodeproto.PathUsage, usageOfN1()); code != http.StatusNoContent {
		t.Fatalf("report: %d %s", code, out)
	}
	<-relayed
	_, out := s.do("viewer", "GET", metricsAPI+"/pods?labelSelector=app%3Ddb", nil)
	if !strings.Contains(out, `"cpu":"40m"`) || strings.Contains(out, "web") {
		t.Errorf("the follower answers %s", out)
	}
}

// BenchmarkUsageOfFiveThousandNodes measures what the leader spends on one report from each node, with 30 Pods each.
func BenchmarkUsageOfFiveThousandNodes(b *testing.B) {
	s := serve(b, apiserver.Config{Usage: &usage.Table{}})
	reports := make([]usage.Report, 5000)
	for i := range reports {
		reports[i] = *usageOfN1()
		reports[i].Node = fmt.Sprint("n", i)
		for j := len(reports[i].Pods); j < 30; j++ {
			p := usage.Pod{UID: fmt.Sprintf("%036d", j), Containers: reports[i].Pods[1].Containers}
			reports[i].Pods = append(reports[i].Pods, p)
		}
	}
	body, err := json.Marshal(reports)
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		r := httptest.NewRequest("POST", request.ServerPrefix+"usage", bytes.NewReader(body))
		r.TLS = verified(identities["s2"])
		w := httptest.NewRecorder()
		if s.api.ServeHTTP(w, r); w.Code != http.StatusNoContent {
			b.Fatal(w.Body)
		}
	}
	b.ReportMetric(100*b.Elapsed().Seconds()/float64(b.N)/usage.ReportInterval.Seconds(), "%core")
}
