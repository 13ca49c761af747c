package webui_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	appsv1 "k8s.io/api/apps/v1"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/overview"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const checkoutQuery = "?kind=Deployment&namespace=shop&name=checkout"

// read returns the data of a view.
func read[T any](c *cluster, user, path string) (view T) {
	c.t.Helper()
	w := c.get("/ui/data/"+path, c.signIn(user))
	if err := json.Unmarshal(w.Body.Bytes(), &view); err != nil || w.Code != http.StatusOK {
		c.t.Fatalf("%s: %d %s: %v", path, w.Code, w.Body, err)
	}
	return view
}

func wantEqual[T any](t *testing.T, what string, got, want T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func TestNodesViewShowsPoolsAndMachines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		view := read[overview.Nodes](start(t, demo(t, "healthy")...), "ada", "nodes")
		if len(view.Pools.Items) != 1 || len(view.Machines.Items) != 1 {
			t.Fatalf("the view is %+v", view)
		}
		wantEqual(t, "the pool's maximum", view.Pools.Items[0].Max, 10)
		wantEqual(t, "why the machine is created", view.Machines.Items[0].Message, "Pods fit on no node")
	})
}

func TestP15FrontPageHasTheReportOfTheHealthAPI(t *testing.T) {
	states := map[string]health.State{"healthy": health.Healthy, "rolling": health.Progressing, "broken": health.Down}
	for mood, want := range states {
		synctest.Test(t, func(t *testing.T) {
			c := start(t, demo(t, mood)...)
			var report health.Report
			body := c.get("/mainstay/v1/health", headers{"Authorization", "Bearer ada"}).Body.Bytes()
			if err := json.Unmarshal(body, &report); err != nil {
				t.Fatal(err)
			}
			home := read[overview.Home](c, "ada", "home")
			wantEqual(t, mood+": the report", home.Health, report)
			wantEqual(t, mood+": the cluster", home.Health.State, want)
			wantEqual(t, mood+": the worst application", home.Applications.Items[0].State, want)
			workloads := read[overview.Workloads](c, "ada", "workloads").Workloads
			wantEqual(t, mood+": the worst workload", workloads.Items[0].State, want)
		})
	}
}

func TestP15PageOpensWithoutQuorumAndSaysSo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, demo(t, "healthy")...)
		synctest.Wait()
		c.noQuorum.Store(true)
		wantCode(t, "signing in", c.redeemLink(c.link("ada")), http.StatusOK)
		got := read[struct {
			overview.Home
			Frame overview.Frame
		}](c, "ada", "home")
		if !got.Frame.Stale || !got.Frame.State.IsFailing() || !strings.Contains(got.Health.Cause, "quorum") {
			t.Errorf("the frame is %+v, and the cause %q", got.Frame, got.Health.Cause)
		}
		wantEqual(t, "applications", len(got.Applications.Items), 4)
	})
}

func TestBackupsThatFailTogetherCountOnceEach(t *testing.T) {
	objects := demo(t, "healthy")
	for _, o := range objects {
		if cluster, ok := o.(*object.Cluster); ok {
			cluster.Spec.Backups = &object.BackupsSpec{Repository: "/backups"}
		}
	}
	for _, claim := range []string{"one", "two"} {
		backup := &object.Backup{ObjectMeta: meta("shop", claim, nil)}
		backup.Status.Backup.Error = "refused"
		objects = append(objects, backup)
	}
	got := read[struct{ Frame overview.Frame }](start(t, objects...), "ada", "volumes")
	wantEqual(t, "failing Backups", got.Frame.Failing["Backup"], 2)
}

// readIndex waits for a quorum.
func (c *cluster) readIndex(ctx context.Context) error {
	if !c.noQuorum.Load() {
		return nil
	}
	<-ctx.Done()
	return errors.New("no leader")
}

func TestP15PollWakesWhenOnlyHealthChanges(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, demo(t, "healthy")...)
		session := c.signIn("ada")
		waiting := append(session, "If-None-Match", c.get(overviewPath, session).Header().Get("ETag"))
		responses := make(chan *httptest.ResponseRecorder)
		go func() { responses <- c.get(overviewPath, waiting) }()
		time.Sleep(time.Second)
		began := time.Now()
		c.monitor.Observe("servers", health.JudgeServers([]health.Server{{Name: "node-2", Unreachable: true}}))
		w := <-responses
		if !strings.Contains(w.Body.String(), "node-2 is unreachable") || time.Since(began) > time.Second {
			t.Errorf("after %s: %d %s", time.Since(began), w.Code, w.Body)
		}
	})
}

func TestFindingIsShownUntilItIsOver(t *testing.T) {
	c := start(t, demo(t, "healthy")...)
	c.monitor.Observe("servers", health.JudgeServers([]health.Server{{Name: "node-2", Unreachable: true}}))
	want := read[overview.Home](c, "ada", "home").Health.Findings
	path := "finding?id=" + want[0].ID
	wantEqual(t, "while it lasts", read[overview.Findings](c, "ada", path).Health.Findings, want)
	c.monitor.Observe("servers", nil)
	wantEqual(t, "afterwards", len(read[overview.Findings](c, "ada", path).Health.Findings), 0)
}

func TestPictureLeadsFromHostToNode(t *testing.T) {
	c := start(t, demo(t, "broken")...)
	p := read[overview.Picture](c, "ada", "app?name=wiki")
	wantEqual(t, "edges", p.Edges, [][2]string{
		{"Ingress/wiki/wiki/wiki.example.com", "Service/wiki/wiki"},
		{"Service/wiki/wiki", "StatefulSet/wiki/wiki"},
		{"Pod/wiki/wiki-0", "PersistentVolumeClaim/wiki/data-wiki-0"},
		{"PersistentVolumeClaim/wiki/data-wiki-0", "Node//node-3"},
	})
	workload := p.Workloads.Items[0]
	path := []overview.Item{
		p.Hosts.Items[0].Item, workload.Item, workload.Pods.Items[0].Item,
		p.Volumes.Items[0].Item, p.Nodes.Items[0].Item,
	}
	for _, item := range path {
		if item.State != health.Down || item.Cause == "" {
			t.Errorf("%s is %s, because %q", item.Ref, item.State, item.Cause)
		}
	}
	wantCode(t, "no name", c.get("/ui/data/app", c.signIn("ada")), http.StatusBadRequest)
}

func TestPictureOfHugeApplicationKeepsWhatIsBroken(t *testing.T) {
	objects := webApp("huge", "z-broken", "1", crashing)
	for i := range 60 {
		objects = append(objects, webApp("huge", fmt.Sprint("app-", i), "1", steady)...)
	}
	p := read[overview.Picture](start(t, objects...), "ada", "app?name=huge")
	wantEqual(t, "the first workload", p.Workloads.Items[0].Name, "z-broken")
	wantEqual(t, "workloads", len(p.Workloads.Items), 40)
	wantEqual(t, "omitted workloads and Services", []int{p.Workloads.Omitted, p.Services.Omitted}, []int{21, 21})
}

func TestHostsLinkOnlyToWebAddresses(t *testing.T) {
	plain := site("a", "plain.example.com", "/docs/v1", "plain", "/docs", "plain")
	plain.Spec.TLS = nil
	gw := &gatewayv1.Gateway{ObjectMeta: meta("a", "edge", nil)}
	gw.Spec.GatewayClassName = traffic.DefaultIngressClass
	gw.Spec.Listeners = []gatewayv1.Listener{{Name: "web", Port: 8080, Protocol: gatewayv1.HTTPProtocolType}}
	route := &gatewayv1.HTTPRoute{ObjectMeta: meta("a", "route", nil)}
	route.Spec.ParentRefs = []gatewayv1.ParentReference{{Name: "edge"}}
	route.Spec.Hostnames = []gatewayv1.Hostname{"route.example.com"}
	c := startUpgraded(t, plain, gw, route,
		site("a", "tls.example.com", "/", "tls"), site("a", "*.example.com", "/", "wildcard"),
		site("a", "", "/", "any"), site("a", "ada@example.com/x", "/", "invalid"))
	var got []string
	for _, host := range read[overview.Network](c, "ada", "network").Hosts.Items {
		got = append(got, host.URL)
	}
	slices.Sort(got)
	wantEqual(t, "URLs", got, []string{
		"", "", "", "http://plain.example.com/docs", "http://route.example.com:8080/", "https://tls.example.com/",
	})
}

func TestP15RouteWithoutGatewayIsNoHealthyHost(t *testing.T) {
	route := &gatewayv1.HTTPRoute{ObjectMeta: meta("a", "route", nil)}
	route.Spec.ParentRefs = []gatewayv1.ParentReference{{Name: "missing"}}
	route.Spec.Hostnames = []gatewayv1.Hostname{"route.example.com"}
	if got := read[overview.Home](startUpgraded(t, route), "ada", "home").Hosts.Items; len(got) > 0 {
		t.Errorf("the hosts are %+v", got)
	}
}

func TestP15HostOnHiddenGatewayHasItsHealth(t *testing.T) {
	gw := &gatewayv1.Gateway{ObjectMeta: meta("a", "edge", nil)}
	gw.Spec.GatewayClassName = traffic.DefaultIngressClass
	gw.Spec.Listeners = []gatewayv1.Listener{{Name: "web", Port: 80, Protocol: gatewayv1.HTTPProtocolType}}
	gw.Spec.Listeners[0].Hostname = new(gatewayv1.Hostname("edge.example.com"))
	route := &gatewayv1.HTTPRoute{ObjectMeta: meta("a", "route", nil)}
	route.Spec.ParentRefs = []gatewayv1.ParentReference{{Name: "edge"}}
	route.Spec.Rules = []gatewayv1.HTTPRouteRule{{BackendRefs: make([]gatewayv1.HTTPBackendRef, 1)}}
	route.Spec.Rules[0].BackendRefs[0].Name, route.Spec.Rules[0].BackendRefs[0].Port = "web", new(int32(80))
	for want, pods := range map[string]condition{"* Healthy": steady, "edge.example.com Down": crashed} {
		c := startUpgraded(t, slices.Concat([]object.Object{gw.DeepCopy(), route.DeepCopy(), node("node-1")},
			webApp("a", "web", "1", pods), grant("bob", "a", "httproutes"))...)
		var got []string
		for _, host := range read[overview.Network](c, "bob", "network").Hosts.Items {
			got = append(got, host.Host+" "+string(host.State))
		}
		wantEqual(t, "hosts", got, []string{want})
	}
}

func TestNetworkHasTheHostOfTheUI(t *testing.T) {
	s := server(1)
	s.Spec.UIURL = "https://ops.example.com/ui/"
	c := startUpgraded(t, slices.Concat([]object.Object{s, node("node-1")},
		service(object.UINamespace, object.UIService, true), grant("bob", "shop", "*"))...)
	got := read[overview.Network](c, "ada", "network").Hosts.Items
	if len(got) != 1 || got[0].URL != "https://ops.example.com" || !strings.Contains(got[0].Cause, "certificate") {
		t.Errorf("the hosts are %+v, want the UI's with its missing certificate", got)
	}
	wantEqual(t, "in another application", len(read[overview.Network](c, "ada", "network?app=shop").Hosts.Items), 0)
	wantEqual(t, "for Bob", len(read[overview.Network](c, "bob", "network").Hosts.Items), 0)
}

func TestCronJobHasLastAndNextRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got := read[overview.CronJobs](start(t, demo(t, "broken")...), "ada", "cronjobs").CronJobs.Items[0]
		wantEqual(t, "the last run", got.Last.Outcome, cronspec.RunFailed)
		wantEqual(t, "the next run", time.Until(got.Next), 12*time.Hour-42*time.Minute)
	})
}

func TestManifestBlamesLinesFromRecordedPlans(t *testing.T) {
	version := func(v string, replicas int32) object.Object {
		d := deployment("shop", "checkout", v)
		d.Spec.Replicas = &replicas
		return d
	}
	step := func(sequence int, before, after object.Object) []object.Object {
		return []object.Object{
			revision(sequence, "", object.RevisionConverged, ""), recordedPlan(t, sequence, nil, change(before, after)),
		}
	}
	created, scaled := step(1, nil, version("2.3", 1)), step(2, version("2.3", 1), version("2.3", 3))
	released, undone := step(5, version("2.3", 3), version("2.4", 3)), step(3, version("2.3", 3), version("2.3", 9))
	status := &undone[0].(*object.Revision).Status
	status.RolledBack, status.Fallback = true, commitHash(2)[:12]
	for name, tc := range map[string]struct {
		history []object.Object
		want    [3]int // the commits of the lines kind, replicas and image; 0 for none
	}{
		"complete":          {slices.Concat(created, scaled, released), [3]int{1, 2, 5}},
		"with a rollback":   {slices.Concat(created, scaled, undone, released), [3]int{1, 2, 5}},
		"a plan is missing": {slices.Concat(created, scaled[:1], released), [3]int{0, 0, 5}},
		"no plan is left":   {released[:1], [3]int{}},
	} {
		c := startUpgraded(t, append(webApp("shop", "checkout", "2.4", steady), tc.history...)...)
		lines := read[overview.WorkloadPage](c, "ada", "workload"+checkoutQuery).Manifest.Lines.Items
		for i, field := range []string{"kind: ", "replicas: 3", "image: "} {
			want := ""
			if tc.want[i] > 0 {
				want = commitHash(tc.want[i])[:12]
			}
			hasField := func(l overview.Line) bool { return strings.Contains(l.Text, field) }
			line := lines[slices.IndexFunc(lines, hasField)]
			wantEqual(t, name+": "+line.Text, line.Commit, want)
		}
	}
}

func TestCommitsKeepTheirOrderAfterARollback(t *testing.T) {
	restored, failed := revision(1, "", object.RevisionConverged, ""), revision(2, "", object.RevisionFailed, "")
	restored.Spec.Sequence, restored.Status.Fallback = 3, restored.Name
	failed.Status.RolledBack, failed.Status.Fallback = true, restored.Name
	commits := read[overview.Home](startUpgraded(t, restored, failed), "ada", "home").Commits.Commits
	wantEqual(t, "the newest commit", commits[0].Name, failed.Name)
}

func TestP11WorkloadPageShowsNoSecretAndNoEncryptedValue(t *testing.T) {
	objects := webApp("shop", "checkout", "hunter2", steady)
	declared := objects[5].(*object.Source)
	declared.Annotations = map[string]string{
		object.EncryptedAnnotation: `{"spec": {"template": {"spec": {"containers": {"0": {"image": "digest"}}}}}}`,
	}
	c := startUpgraded(t, append(objects, paymentKey("hunter2"), source("Secret", "shop", "payment-key", 5))...)
	got := read[overview.WorkloadPage](c, "ada", "workload?kind=Secret&namespace=shop&name=payment-key")
	if got.Workload != nil {
		t.Errorf("a Secret has a page: %+v", got)
	}
	manifest := fmt.Sprint(read[overview.WorkloadPage](c, "ada", "workload"+checkoutQuery).Manifest)
	if strings.Contains(manifest, "hunter2") || !strings.Contains(manifest, "image: redacted") {
		t.Errorf("the manifest is %s", manifest)
	}
}

func TestPodsLinkToTemplateCommit(t *testing.T) {
	objects := webApp("shop", "checkout", "2.3", steady)
	d, declared := objects[0].(*appsv1.Deployment), objects[5].(*object.Source)
	first := declared.OriginOf(d)
	d.Spec.Template, declared.Spec.Commit = template("checkout", "2.4"), commitHash(6)
	declared.SetTemplates([]object.TemplateOrigin{first, declared.OriginOf(d)})
	page := read[overview.WorkloadPage](start(t, objects...), "ada", "workload"+checkoutQuery)
	wantEqual(t, "the Deployment", page.Workload.Commit, commitHash(6)[:12])
	wantEqual(t, "an old Pod", page.Pods.Items[0].Commit, commitHash(5)[:12])
}

func TestDeclarationsAreTruncated(t *testing.T) {
	c := start(t, source("ConfigMap", "shop", "other", 4))
	var sources []object.Object
	for i := range 502 {
		sources = append(sources, source("ConfigMap", "shop", fmt.Sprint("c", i), 5))
	}
	statetest.Put(t, c.store, sources...)
	got := read[overview.Details](c, "ada", "commit?hash="+commitHash(5)).Declared
	wantEqual(t, "shown and omitted", []int{len(got.Entries), got.Omitted}, []int{500, 2})
}
