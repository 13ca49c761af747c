package apiserver_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	rbacv1 "k8s.io/api/rbac/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const getHealth = "GET /mainstay/v1/health"

var (
	cartRef  = health.Ref{Kind: "Deployment", Namespace: "shop", Name: "cart"}
	vaultRef = health.Ref{Kind: "Deployment", Namespace: "bank", Name: "vault"}
	nodeRef  = health.Ref{Kind: "Node", Name: "old1"}
)

// newHealthAPI returns the API of a healthy shop.
func newHealthAPI(t *testing.T, more ...object.Object) testAPI {
	objects := slices.DeleteFunc(append(shopWithUsers(), more...), func(o object.Object) bool {
		return object.KindOf(o).Kind == "Service" // its endpoints have no ports
	})
	objects[0].(*object.Cluster).Status.Revision = commit[:12]
	g := newTestAPI(t, objects...)
	g.Health = health.NewMonitor(g.Store)
	g.restart()
	return g
}

func checkOf(subject health.Ref, state health.State, dependsOn ...health.Ref) health.Check {
	return health.Check{
		Subject:   subject,
		State:     state,
		Reason:    "Test",
		Steps:     []health.Step{{Ref: subject, Text: subject.Name}},
		DependsOn: dependsOn,
	}
}

func (g testAPI) observe(checks ...health.Check) { g.Health.Observe("test", checks) }

func (g testAPI) report(user, query string) (report health.Report) {
	g.t.Helper()
	code, body := g.call(user, getHealth+query, "")
	if err := json.Unmarshal([]byte(body), &report); code != http.StatusOK || err != nil {
		g.t.Fatalf("%s%s as %s: %d %s", getHealth, query, user, code, body)
	}
	return report
}

// outline returns the state of a report and the cause of each finding.
func outline(report health.Report) string {
	text := string(report.State)
	for _, f := range report.Findings {
		text += "; " + f.Cause
	}
	return text
}

func TestP14HealthShowsWhatTheCallerMayList(t *testing.T) {
	g := newHealthAPI(t)
	g.observe(checkOf(cartRef, health.Degraded, nodeRef), checkOf(nodeRef, health.Down), checkOf(vaultRef, health.Down))
	for request, want := range map[[2]string]string{
		{"root", ""}:                   "Down; vault; cart → old1",
		{"root", "?namespace=shop"}:    "Degraded; cart → old1",
		{"root", "?namespace=default"}: "Healthy",
		{"overseer", ""}:               "Down; vault; cart",
		{"reader", ""}:                 "Degraded; cart",
		{"lister", ""}:                 "Healthy",
	} {
		if got := outline(g.report(request[0], request[1])); got != want {
			t.Errorf("%q: got %q, want %q", request, got, want)
		}
	}
}

func TestP15HealthSaysWhatItDoesNotCover(t *testing.T) {
	g := newHealthAPI(t)
	for request, want := range map[[2]string]string{
		{"root", ""}:                  `"home" [] []`,
		{"overseer", ""}:              `"home" [] [nodes]`,
		{"reader", ""}:                `"" [shop] [clusters nodepools nodes revisions servers]`,
		{"reader", "?namespace=shop"}: `"" [shop] []`,
	} {
		r := g.report(request[0], request[1])
		if got := fmt.Sprintf("%q %s %s", r.Cluster, r.Namespaces, r.Hidden); got != want {
			t.Errorf("%q: got %s, want %s", request, got, want)
		}
	}
	if hidden := g.report("lister", "").Hidden; !slices.Contains(hidden, "deployments") {
		t.Errorf("a user who may list only Pods lacks only %s", hidden)
	}
}

func TestP15HealthOfNothingIsAnError(t *testing.T) {
	g := newHealthAPI(t)
	for request, want := range map[[2]string]int{
		{"nobody", getHealth}:                      http.StatusForbidden,
		{"nobody", getHealth + "?watch=true"}:      http.StatusForbidden,
		{"reader", getHealth + "?namespace=bank"}:  http.StatusForbidden,
		{"root", getHealth + "?namespace=sohp"}:    http.StatusNotFound,
		{"root", getHealth + "?namespace=Shop%0a"}: http.StatusBadRequest,
		{"root", "POST /mainstay/v1/health"}:       http.StatusMethodNotAllowed,
	} {
		if code, body := g.call(request[0], request[1], ""); code != want {
			t.Errorf("%q: %d %s, want %d", request, code, body, want)
		}
	}
}

func TestHealthIncludesAcknowledgedWrites(t *testing.T) {
	g := newHealthAPI(t)
	g.report("root", "")
	g.ReadIndex = func(context.Context) error {
		statetest.Put(t, g.Store, pod("shop", "late", "n1"))
		return nil
	}
	if got := outline(g.report("root", "")); !strings.Contains(got, "late") {
		t.Errorf("the report lacks the Pod that the leader has: %s", got)
	}
}

func TestP15UnconfirmedHealthIsNeverHealthy(t *testing.T) {
	g := newHealthAPI(t)
	g.report("root", "")
	g.ReadIndex = func(context.Context) error { return errors.New("cannot reach s2") }
	for _, request := range [][2]string{{"root", ""}, {"reader", ""}, {"reader", "?namespace=shop"}} {
		r := g.report(request[0], request[1])
		if r.State != health.Degraded || !r.Stale || !strings.Contains(r.Cause, "quorum") || r.Findings[0].Advisory {
			t.Errorf("%q: %+v", request, r)
		}
	}
	g.observe(checkOf(cartRef, health.Down))
	if r := g.report("reader", ""); r.State != health.Down || r.Cause != "cart" || len(r.Findings) != 2 {
		t.Errorf("with a workload that is down: %+v", r)
	}
	g.observe(checkOf(health.Ref{Kind: "Cluster", Part: "quorum"}, health.Down))
	if r := g.report("root", ""); len(r.Findings) != 1 || !r.Stale {
		t.Errorf("with the monitor's own finding about the quorum: %+v", r)
	}
	g.restart()
	if code, body := g.call("root", getHealth, ""); code != http.StatusServiceUnavailable {
		t.Errorf("a server that has not caught up: %d %s", code, body)
	}
}

func TestP15ClusterThatCannotStartIsDegraded(t *testing.T) {
	s := serve(t, apiserver.Config{Ready: func() error { return errors.New("no such branch") }})
	var report health.Report
	s.get("/mainstay/v1/health", &report)
	if report.State != health.Degraded || len(report.Findings) != 1 || report.Findings[0].Reason != "NotStarted" {
		t.Errorf("%+v", report)
	}
}

// timedLines records when each line of a watch is written.
type timedLines struct {
	*httptest.ResponseRecorder
	began time.Time
	lines []string
}

func (w *timedLines) Write(line []byte) (int, error) {
	var report health.Report
	_ = json.Unmarshal(line, &report) // an empty line has no report
	w.lines = append(w.lines, strings.TrimSpace(fmt.Sprint(time.Since(w.began), " ", outline(report))))
	return len(line), nil
}

// watchHealth returns the lines that a watch sends while a script runs.
func (g testAPI) watchHealth(user string, script func()) []string {
	ctx, cancel := context.WithCancel(g.t.Context())
	r := httptest.NewRequestWithContext(ctx, http.MethodGet, "/mainstay/v1/health?watch=true", nil)
	r.Header.Set("Authorization", "Bearer "+user)
	w := &timedLines{ResponseRecorder: httptest.NewRecorder(), began: time.Now()}
	go g.ServeHTTP(w, r)
	synctest.Wait()
	script()
	cancel()
	synctest.Wait()
	return w.lines
}

func TestP14HealthWatchIgnoresHiddenChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newHealthAPI(t)
		got := g.watchHealth("reader", func() {
			time.Sleep(1100 * time.Millisecond)
			g.observe(checkOf(vaultRef, health.Down))
			time.Sleep(5 * time.Second)
			g.observe(checkOf(cartRef, health.Down))
			time.Sleep(time.Second)
			g.observe()
			time.Sleep(time.Second)
		})
		if diff := cmp.Diff([]string{"0s Healthy", "5s", "6.5s Down; cart", "7.5s Healthy"}, got); diff != "" {
			t.Errorf("lines (-want +got):\n%s", diff)
		}
	})
}

func TestP15HealthWatchNoticesTheLossOfQuorum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := newHealthAPI(t)
		began := time.Now()
		g.ReadIndex = func(context.Context) error {
			if elapsed := time.Since(began); elapsed > 1100*time.Millisecond && elapsed < 3100*time.Millisecond {
				return errors.New("no quorum")
			}
			return nil
		}
		got := g.watchHealth("reader", func() { time.Sleep(4100 * time.Millisecond) })
		if len(got) != 3 || !strings.HasPrefix(got[1], "1.5s Degraded") || got[2] != "3.5s Healthy" {
			t.Errorf("lines: %q", got)
		}
	})
}

// samples returns the lines of /metrics that have a value other than 0.
func (g testAPI) samples(user string) []string {
	_, body := g.call(user, "GET /metrics", "")
	return slices.DeleteFunc(strings.Split(strings.TrimSpace(body), "\n"), func(line string) bool {
		return strings.HasPrefix(line, "#") || strings.HasSuffix(line, " 0")
	})
}

func TestP14MetricsNameOnlyWhatTheCallerMayList(t *testing.T) {
	g := newHealthAPI(t, bind("reader", "system:monitoring", ""))
	g.observe(checkOf(cartRef, health.Degraded), checkOf(vaultRef, health.Down))
	totals := []string{
		`mainstay_health_findings{state="Degraded"} 1`,
		`mainstay_health_findings{state="Down"} 1`,
		`mainstay_health_state{state="Down"} 1`,
	}
	const cart = `{host="",kind="Deployment",name="cart",namespace="shop",part="",`
	shop := append(slices.Clone(totals),
		`mainstay_health_root_cause`+cart+`reason="Test",state="Degraded"} 1`,
		`mainstay_health_subject`+cart+`state="Degraded"} 1`,
		`mainstay_workload_replicas_desired{kind="Deployment",name="web",namespace="shop"} 2`,
		`mainstay_workload_replicas_ready{kind="Deployment",name="web",namespace="shop"} 2`)
	slices.Sort(shop)
	for user, want := range map[string][]string{"monitor": totals, "reader": shop} {
		if diff := cmp.Diff(want, g.samples(user)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", user, diff)
		}
	}
}

func TestHealthMetricsAreBoundedAndKeepTheWorst(t *testing.T) {
	g := newHealthAPI(t)
	checks := []health.Check{checkOf(cartRef, health.Down)}
	for i := range 1100 {
		checks = append(checks, checkOf(health.Ref{Kind: "Pod", Namespace: "a", Name: fmt.Sprint(i)}, health.Degraded))
	}
	g.observe(checks...)
	all := strings.Join(g.samples("root"), "\n")
	for text, want := range map[string]int{"_subject{": 1000, "_root_cause{": 1000, `"cart"`: 2, "} 1100": 1} {
		if got := strings.Count(all, text); got != want {
			t.Errorf("%d samples with %s, want %d", got, text, want)
		}
	}
}

func TestP15MetricsOfAServerWithoutLeaderAreNotHealthy(t *testing.T) {
	g := newHealthAPI(t)
	g.Ready = func() error { return errors.New("no contact with a leader") }
	g.restart()
	if got := g.samples("monitor"); !slices.Contains(got, `mainstay_health_state{state="Degraded"} 1`) {
		t.Errorf("samples: %q", got)
	}
}

func TestMonitoringExampleMayListEverySubject(t *testing.T) {
	manifests, err := os.ReadFile("../examples/monitoring/rbac.yaml")
	if err != nil {
		t.Fatal(err)
	}
	set, problems, err := new(load.Loader).Load(t.Context(), load.Files(map[string][]byte{"rbac.yaml": manifests}, ""))
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	var objects []object.Object
	for _, o := range set.Objects {
		switch o.Object.(type) {
		case *rbacv1.ClusterRole, *rbacv1.ClusterRoleBinding:
			objects = append(objects, o.Object)
		}
	}
	g := newHealthAPI(t, objects...)
	const prometheus = "system:serviceaccount:monitoring:prometheus"
	if r := g.report(prometheus, ""); len(r.Hidden)+len(r.Namespaces) > 0 || len(g.samples(prometheus)) != 3 {
		t.Errorf("report: %+v, samples: %q", r, g.samples(prometheus))
	}
}
