package autoscaler

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestAutoscalerPrometheusQueries(t *testing.T) {
	for metric, want := range map[string]string{
		`pods: {metric: {name: busy}}`:           `sum by (pod) ({__name__="busy",namespace="default"})`,
		`external: {metric: {name: jobs_total}}`: `sum(rate({__name__="jobs_total"}[2m]))`,
		`resource: {name: cpu}`:                  ``,

		`external: {metric: {name: 'a"} or {b', selector: {matchLabels: {'k8s.io/a"}': "x\"\\\n"}}}}`: `` +
			`sum({__name__="a\"} or {b",k8s_io_a__="x\"\\\n"})`,
		`external: {metric: {name: q, selector: {matchExpressions: [
			{key: a, operator: In, values: ["x.y", "z|.*"]}, {key: b, operator: NotIn, values: [w]},
			{key: c, operator: Exists}, {key: d, operator: DoesNotExist}]}}}`: `` +
			`sum({__name__="q",a=~"x\\.y|z\\|\\.\\*",b!~"w",c!="",d=""})`,
	} {
		a := autoscalerOf(t, "metrics: [{"+strings.ReplaceAll(metric, "\t", " ")+"}]")
		if got := queryOf(a.Namespace, &a.Spec.Metrics[0]); got != want {
			t.Errorf("%s:\n got %s\nwant %s", metric, got, want)
		}
	}
}

// patientPrometheus returns a client that does not time out merely because the machine is busy.
func patientPrometheus(store *state.Store) *prometheus {
	p := newPrometheus(store)
	p.timeout = 2 * time.Minute
	return p
}

// vector returns Prometheus' response for pairs of a Pod's name and its value.
func vector(pairs ...string) string {
	var series []string
	for i := 0; i < len(pairs); i += 2 {
		series = append(series, fmt.Sprintf(`{"metric":{"pod":%q},"value":[1.5,%q]}`, pairs[i], pairs[i+1]))
	}
	return `{"status":"success","data":{"resultType":"vector","result":[` + strings.Join(series, ",") + `]}}`
}

func TestAutoscalerQueriesPrometheusService(t *testing.T) {
	mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		const want = `sum by (pod) ({__name__="requests",namespace="default"})`
		if r.URL.Path != "/prom/api/v1/query" || r.FormValue("query") != want {
			t.Errorf("asked for %s", r.URL)
		}
		_, _ = io.WriteString(w, vector("web-000", "12.5", "web-001", "17.5", "unrelated", "900"))
	}))
	defer mock.Close()
	at, _ := url.Parse(mock.URL)
	s := newFixture(t, scalable(2)[0], "metrics: ["+perPod10+"]").addPods()
	statetest.Update(t, s.store, func(tx *state.Txn) {
		tx.Create(&corev1.Service{
			ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "prometheus"},
			Spec:       corev1.ServiceSpec{ClusterIP: at.Hostname()},
		})
		cluster := tables.Cluster(tx).DeepCopy()
		cluster.Spec.Prometheus = &object.PrometheusSpec{URL: "http://prometheus.default.svc:" + at.Port() + "/prom/"}
		tx.Update(cluster)
	})
	view := s.store.View()
	if address, err := tables.ResolveService(view, "prometheus.default.svc:1"); address != at.Hostname()+":1" {
		t.Fatalf("the Service is at %q: %v", address, err)
	}
	leader := &scaler{
		store:      s.store,
		reports:    &usage.Table{},
		prometheus: patientPrometheus(s.store),
	}
	leader.prometheus.refresh(t.Context())
	for a := range state.List[*hpa](view, "") {
		key, _ := targetKey(a)
		if _, err := leader.sync(t.Context(), key); err != nil {
			t.Fatal(err)
		}
	}
	s.wantReplicas(3, "at 15 requests a Pod")
	if _, err := tables.ResolveService(s.store.View(), "gone.default.svc.cluster.local:1"); err == nil {
		t.Error("a Service that does not exist has an address")
	}
}

func TestAutoscalerParsesPrometheusResponses(t *testing.T) {
	for name, tc := range map[string]struct {
		status     int
		body, want string
	}{
		"values":       {200, vector("a", "0.25", "b", "NaN", "c", "+Inf", "d", "-1", "e", "1e308"), "map[a:250]"},
		"an error":     {422, `{"status":"error","error":"too many\nsamples"}`, "query Prometheus: too many samples"},
		"a web page":   {200, "<html>", "not a query result"},
		"other JSON":   {200, "{}", "not a query result"},
		"a redirect":   {302, "", "status 302"},
		"far too much": {200, strings.Repeat(" ", maxResponseSize) + vector(), "larger than 4 MiB"},
	} {
		mock := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", "/elsewhere")
			w.WriteHeader(tc.status)
			_, _ = io.WriteString(w, tc.body)
		}))
		t.Cleanup(mock.Close)
		values, err := patientPrometheus(statetest.New(t)).query(t.Context(), mock.URL, "q")
		if got := fmt.Sprint(values, err); !strings.Contains(got, tc.want) {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}

// hangingTransport is a server that never responds.
type hangingTransport struct{}

func (hangingTransport) RoundTrip(r *http.Request) (*http.Response, error) {
	<-r.Context().Done()
	return nil, context.Canceled
}

func TestAutoscalerQueryTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPrometheus(nil)
		p.client.Transport = hangingTransport{}
		_, err := p.query(t.Context(), "http://prometheus.invalid", "q")
		if want := "query Prometheus: no response within 5s"; fmt.Sprint(err) != want {
			t.Errorf("got %v, want %s", err, want)
		}
	})
}
