package webui_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/apiserver/overview"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/internal/usage"
)

// views maps the path of each view to a text that only a reader of the namespace shop gets from it.
var views = map[string]string{
	"frame":                    `"Deployment":1`,
	"home":                     "pay.example.com",
	"findings":                 "keeps crashing",
	"apps":                     `"shop"`,
	"app?name=shop":            "data-db-0",
	"workloads":                "example.com/checkout:2.4",
	"workload" + checkoutQuery: "apiVersion: apps/v1",
	"network":                  "/api/catalog",
	"volumes":                  "data-db-0",
	"cronjobs":                 "@every 12h",
	"events":                   "BackOff",
	"nodes":                    "node-1",
	"node?name=node-1":         "db-0",
	"search?text=checkout":     "shop/checkout.yaml",
	"search?text=e":            "storefront",
	"object?kind=Service&namespace=shop&name=checkout":                    "kind: Service",
	"volume?namespace=shop&name=data-db-0":                                "shop/data-db-0",
	"commit?hash=" + commitHash(5):                                        "checkout:2.3",
	"host?kind=Ingress&namespace=shop&name=checkout&host=pay.example.com": "https://pay.example.com/",
}

// hiddenViews are the paths of views that show nothing to a reader of the namespace shop.
var hiddenViews = []string{
	"commits", "app?name=wiki", "workloads?app=wiki", "workload?kind=StatefulSet&namespace=wiki&name=wiki",
	"workload?kind=Pod&namespace=wiki&name=wiki-0", "network?app=wiki", "volumes?app=wiki", "events?app=data",
	"node?name=node-3", "host?kind=Ingress&namespace=wiki&name=wiki&host=wiki.example.com",
	"search?text=wiki", "search?text=search", "object?kind=Service&namespace=wiki&name=wiki",
	"object?kind=Node&name=node-1",
}

func TestP14ViewsDoNotDependOnHiddenObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		objects := append(demo(t, "broken"), grant("bob", "shop", "*")...)
		whole := start(t, objects...)
		// What stays has a visible effect: the plans of Bob's objects, and the volume of his claim.
		objects = slices.DeleteFunc(objects, func(obj object.Object) bool {
			isRevision := strings.HasPrefix(object.KindOf(obj).Kind, "Revision")
			return obj.GetNamespace() != "shop" && obj.GetName() != "pv-db" && !isRevision
		})
		own := startUpgraded(t, append(objects, node("node-9"))...) // his hosts need some router
		body := func(c *cluster, user, path string) string {
			return c.get("/ui/data/"+path, c.signIn(user)).Body.String()
		}
		for path, text := range views {
			got := body(whole, "bob", path)
			wantEqual(t, path, got, body(own, "bob", path))
			if guest := body(whole, "guest", path); !strings.Contains(got, text) || strings.Contains(guest, text) {
				t.Errorf("%s: only Bob should see %s:\nBob: %s\na guest: %s", path, text, got, guest)
			}
		}
		findings := read[overview.Findings](whole, "ada", "findings").Health.Findings
		aboutNode := findings[slices.IndexFunc(findings, func(f health.Finding) bool { return f.Root.Kind == "Node" })]
		for _, path := range append(hiddenViews, "finding?id="+aboutNode.ID) {
			got := body(whole, "bob", path)
			wantEqual(t, path, got, body(own, "bob", path))
			if len(body(whole, "ada", path)) < len(got)+100 {
				t.Errorf("%s shows nothing more to Ada than %s", path, got)
			}
		}
	})
}

func TestP14PodsOfHiddenWorkloadsStandAlone(t *testing.T) {
	c := start(t, slices.Concat(demo(t, "broken"),
		grant("bob", "wiki", "pods"), grant("eve", "wiki", "statefulsets"))...)
	for user, want := range map[string]string{"bob": "Pod wiki/wiki-0", "eve": "StatefulSet wiki/wiki"} {
		got := read[overview.Workloads](c, user, "workloads").Workloads.Items
		if len(got) != 1 || got[0].String() != want || got[0].State != health.Down ||
			strings.Contains(got[0].Cause, "node-3") {
			t.Errorf("%s sees %+v, want only %s", user, got, want)
		}
	}
}

func TestP14BackupsAndTransfersNeedTheirPermissions(t *testing.T) {
	c := start(t, slices.Concat(demo(t, "healthy"), backupAndMove(),
		grant("bob", "shop", "*"), grant("eve", "shop", "persistentvolumeclaims"))...)
	for user, want := range map[string]bool{"bob": true, "eve": false} {
		got := read[overview.Volumes](c, user, "volumes").Volumes.Items[0]
		if (got.Backup != nil) != want || (got.Transfer != nil) != want || (got.State == health.Progressing) != want {
			t.Errorf("%s sees %+v", user, got)
		}
	}
	for user, want := range map[string]int{"bob": 1, "eve": 0} {
		wantEqual(t, "backups for "+user, len(read[overview.Home](c, user, "home").Backups.Items), want)
	}
	for user, want := range map[string]bool{"ada": true, "bob": false} { // only the Cluster has the settings
		if got := read[overview.Home](c, user, "home").NoBackups; got != want {
			t.Errorf("%s: noBackups is %v", user, got)
		}
	}
}

func TestP14ContainerOutputNeedsPermissionForLogs(t *testing.T) {
	objects := webApp("shop", "checkout", "2.4", crashing)
	objects = append(objects, event(objects[2], "Warning", "Unhealthy", "Readiness probe failed: probe output"))
	c := startUpgraded(t, slices.Concat(objects,
		grant("bob", "shop", "*"), grant("eve", "shop", "deployments", "pods", "events"))...)
	for path, text := range map[string]string{"events": "probe output", "workload" + checkoutQuery: "fatal error"} {
		for user, want := range map[string]bool{"bob": true, "eve": false} {
			if got := c.get("/ui/data/"+path, c.signIn(user)).Body.String(); strings.Contains(got, text) != want {
				t.Errorf("%s gets %s", user, got)
			}
		}
	}
}

func TestP14UsageAndServersNeedTheirPermissions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := start(t, slices.Concat(demo(t, "healthy"), grant("bob", "shop", "*"),
			grant("eve", "shop", "deployments", "persistentvolumeclaims"))...)
		space := usage.Space{Capacity: 100, Used: 42, Available: 58}
		c.usage.Put(&usage.Report{Node: "node-1", Volumes: []usage.Volume{{Name: "pv-db", Bytes: space}}})
		c.usage.Put(&usage.Report{Node: "node-3", Volumes: []usage.Volume{{Name: "pv-wiki", Bytes: space}}})
		for path, allowed := range map[string]string{
			"usage" + checkoutQuery:                           "ada bob",
			"usage?kind=StatefulSet&namespace=wiki&name=wiki": "ada",
			"usage?kind=Node&name=node-1":                     "ada",
			"usage?kind=Node&namespace=shop&name=node-1":      "",
			"servers": "ada",
		} {
			for _, user := range []string{"ada", "bob", "eve"} {
				w := c.get("/ui/data/"+path, c.signIn(user))
				if (w.Code == http.StatusOK) != strings.Contains(allowed, user) {
					t.Errorf("%s for %s: %d %s", path, user, w.Code, w.Body)
				}
			}
		}
		for user, want := range map[string]int{"ada": 2, "bob": 1, "eve": 0} {
			wantEqual(t, "measured volumes of "+user, len(read[map[string]usage.Volume](c, user, "volume-usage")), want)
		}
		wantEqual(t, "use", read[map[string]usage.Volume](c, "bob", "volume-usage")["shop/data-db-0"].Bytes, space)
		for user, want := range map[string]bool{"ada": true, "bob": false} {
			got := read[overview.Network](c, user, "network").Hosts.Items[0].Certificate
			wantEqual(t, "certificates for "+user, got != nil, want)
		}
	})
}

func TestP14LastRunNeedsPermissionsForJobsAndPods(t *testing.T) {
	backup := cronJob("shop", "backup", true)
	last := cronspec.CronRun{Outcome: cronspec.RunFailed, Message: "why", Pod: cronspec.FailedPod{Name: "backup-1"}}
	cronspec.SetRuns(backup, cronspec.CronRuns{Last: last, Failures: 1})
	c := startUpgraded(t, slices.Concat([]object.Object{backup},
		grant("bob", "shop", "*"), grant("eve", "shop", "cronjobs"))...)
	for user, want := range map[string]cronspec.CronRun{"bob": last, "eve": {Outcome: cronspec.RunFailed}} {
		wantEqual(t, user, read[overview.CronJobs](c, user, "cronjobs").CronJobs.Items[0].Last, want)
	}
}

func TestP11ManifestHidesVariablesThatPlansHide(t *testing.T) {
	objects := webApp("shop", "checkout", "2.4", steady)
	objects[5].(*object.Source).Spec.Declared, _ = json.Marshal(deployment("shop", "checkout", "2.4",
		corev1.EnvVar{Name: "DB_PASSWORD", Value: "hunter2"}, corev1.EnvVar{Name: "DB_HOST", Value: "postgres"}))
	manifest := fmt.Sprint(read[overview.WorkloadPage](start(t, objects...), "ada", "workload"+checkoutQuery).Manifest)
	if strings.Contains(manifest, "hunter2") || !strings.Contains(manifest, "value: postgres") {
		t.Errorf("the manifest is %s", manifest)
	}
}

func TestP14NodesOfWorkloadsNeedPermissionForPods(t *testing.T) {
	c := startUpgraded(t, append(webApp("shop", "checkout", "2.4", steady), grant("eve", "shop", "deployments")...)...)
	for user, want := range map[string][]string{"ada": {"node-1", "node-2"}, "eve": nil} {
		wantEqual(t, user, read[overview.Workloads](c, user, "workloads").Workloads.Items[0].Nodes, want)
	}
}

func TestP14GitHostNeedsPermissionForTheCluster(t *testing.T) {
	c := start(t, append(demo(t, "healthy"), grant("bob", "shop", "*")...)...)
	for user, want := range map[string]bool{"ada": true, "bob": false} {
		got := c.get("/ui/data/frame", c.signIn(user)).Body.String()
		wantEqual(t, "links for "+user, strings.Contains(got, "https://github.com/shop/deploy/commit/"), want)
	}
}
