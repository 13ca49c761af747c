package apiserver_test

import (
	"context"
	"net/http"
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object/cronspec"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/server/dryrun"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestP14RejectedWriteDoesNotRevealHiddenSource(t *testing.T) {
	const sources = "PUT " + ownGroup + "/namespaces/shop/sources/"
	g := newTestAPI(t, shopWithUsers()...)
	answers := func(user string) (existing, missing string) {
		_, existing = g.call(user, sources+"secrets.db", "", "Kubectl-Command", "kubectl apply")
		_, missing = g.call(user, sources+"secrets.other", "", "Kubectl-Command", "kubectl apply")
		return existing, strings.ReplaceAll(missing, "secrets.other", "secrets.db")
	}
	if existing, missing := answers("overseer"); existing != missing {
		t.Errorf("without permission for Secrets the responses differ:\n%s%s", existing, missing)
	}
	if existing, missing := answers("root"); existing == missing {
		t.Errorf("even with every permission the responses are the same, so the test shows nothing: %s", existing)
	}
}

// A follower may learn that a binding is gone only while it looks up the Pod.
func TestSessionDoesNotStartAfterPermissionIsRevoked(t *testing.T) {
	const debug = `{"spec":{"ephemeralContainers":[{"name":"d","image":"tools:1"}]}}`
	for _, request := range []string{
		"POST " + shopPod + "/exec?command=sh&stdout=true",
		"POST " + shopPod + "/attach?stdout=true",
		"POST " + shopPod + "/portforward",
		"PATCH " + shopPod + "/ephemeralcontainers",
	} {
		g := newTestAPI(t, shopWithUsers()...)
		asked := 0
		g.Agents = agentFunc(func(*http.Request) (*http.Response, error) {
			asked++
			return httpResponse(http.StatusTeapot, strings.NewReader("")), nil
		})
		start := func() (int, string) {
			return g.call("owner", request, debug, "Connection", "Upgrade", "Upgrade", "SPDY/3.1",
				"Content-Type", "application/strategic-merge-patch+json")
		}
		if code, body := start(); asked != 1 {
			t.Fatalf("%s does not reach the agent: %d %s", request, code, body)
		}
		g.ReadIndex = func(context.Context) error {
			statetest.Update(t, g.Store, func(tx *state.Txn) { unbind(tx, bind("owner", "cluster-admin", "shop")) })
			return nil
		}
		if code, body := start(); code != http.StatusForbidden || asked != 1 {
			t.Errorf("%s: %d %s, and %d requests to the agent, want 403 and none", request, code, body, asked-1)
		}
	}
}

func TestMonitoringReadsTheMetricsOfNodes(t *testing.T) {
	g := newTestAPI(t, shopWithUsers()...)
	for user, want := range map[string]bool{"monitor": true, "overseer": false} {
		code, body := g.call(user, "GET /api/v1/nodes/n1/proxy/metrics/resource", "")
		if allowed := code != http.StatusForbidden; allowed != want {
			t.Errorf("%s: %d %s, want it allowed: %t", user, code, body, want)
		}
	}
}

func TestDryRunOfFinishedJobWarnsThatItWouldNotRun(t *testing.T) {
	const job = `apiVersion: batch/v1
kind: Job
metadata: {name: migrate}
spec:
  ttlSecondsAfterFinished: 60
  template: {spec: {restartPolicy: Never, containers: [{name: main, image: "web:1"}]}}
`
	set, problems, err := new(load.Loader).Load(t.Context(), load.Files(map[string][]byte{"job.yaml": []byte(job)}, ""))
	if err != nil || len(problems) > 0 {
		t.Fatal(problems, err)
	}
	s := serve(t, apiserver.Config{DryRun: dryrun.Runner{}.Run}, activeCluster(""))
	statetest.Update(t, s.store, func(tx *state.Txn) {
		p, _ := plan.Compute(gitsync.Desired(set), gitsync.PlanRules, tx)
		plan.Apply(tx, p, plan.Commit{Hash: "abc"}, time.Now())
	})
	statetest.Update(t, s.store, func(tx *state.Txn) {
		expired, _ := state.Get[*batchv1.Job](tx, state.Key{Namespace: "default", Name: "migrate"})
		tx.Delete(expired)
	})
	got := s.dryRunPatch("viewer", "/apis/batch/v1/namespaces/default/jobs/migrate", applyPatch, job)
	if !strings.Contains(got, "would not run again") || !strings.Contains(got, "web:1") {
		t.Errorf("%s, want the Job and a warning", got)
	}
}

func TestP14RecordsOfRunsAreNotServed(t *testing.T) {
	meta := metav1.ObjectMeta{Namespace: "shop", Name: "backup", Annotations: map[string]string{"team": "storage"}}
	cron, job := &batchv1.CronJob{ObjectMeta: meta}, &batchv1.Job{ObjectMeta: meta}
	pod := cronspec.FailedPod{Name: "hidden-pod"}
	cronspec.SetRuns(cron, cronspec.CronRuns{Last: cronspec.CronRun{Pod: pod}})
	cronspec.SetFailedPod(job, pod)
	g := newTestAPI(t, append(shopWithUsers(), cron, job)...)
	for _, path := range []string{"cronjobs", "cronjobs/backup", "jobs", "jobs/backup"} {
		_, body := g.call("root", "GET /apis/batch/v1/namespaces/shop/"+path, "")
		if strings.Contains(body, pod.Name) || !strings.Contains(body, "storage") {
			t.Errorf("%s: want only the declared annotation: %s", path, body)
		}
	}
}
