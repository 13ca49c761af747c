package status

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestP15StatusNamesAFailingExternalSecret(t *testing.T) {
	revision := &object.Revision{}
	revision.Name, revision.Status.Phase = "abc", object.RevisionConverged
	in := &statusInput{revisions: []*object.Revision{revision}}
	in.cluster.Status.Revision = revision.Name
	if s := in.status(time.Now()); !s.Converged {
		t.Fatalf("without ExternalSecrets, the cluster has not converged: %s", s.Why)
	}
	in.secretIssues = []Issue{{Namespace: "shop", Name: "db", Reason: "the login failed"}}
	s := in.status(time.Now())
	var out strings.Builder
	if err := printStatus(&out, s, time.Now()); err != nil {
		t.Fatal(err)
	}
	if s.isHealthy() || !strings.Contains(out.String(), "ExternalSecret shop/db: the login failed") {
		t.Errorf("healthy: %t, output:\n%s", s.isHealthy(), &out)
	}
}

func TestStatusWarnsOfANearlyFullRepository(t *testing.T) {
	const warning = "the repository takes 80% of its limit"
	f, now := &statusInput{}, time.Now()
	f.cluster.Status.Conditions = []metav1.Condition{
		{Type: object.RepositoryNearlyFull, Status: metav1.ConditionTrue, Message: warning},
	}
	var out strings.Builder
	if err := printStatus(&out, f.status(now), now); err != nil || !strings.Contains(out.String(), warning) {
		t.Errorf("error %v, output:\n%s", err, &out)
	}
}

func TestStatusDoesNotWarnOfKindsThatMainstayReads(t *testing.T) {
	for name, wantRows := range map[string]int{
		"helmreleases.helm.toolkit.fluxcd.io":       0,
		"helmrepositories.source.toolkit.fluxcd.io": 0,
		"appprojects.argoproj.io":                   0,
		"servicemonitors.monitoring.coreos.com":     0,
		"prometheusrules.monitoring.coreos.com":     1,
		"alerts.notification.toolkit.fluxcd.io":     1,
		"rollouts.argoproj.io":                      1,
	} {
		rows := customResourceCells([]CustomResource{{Name: name, Objects: 1}})
		if len(rows) != wantRows {
			t.Errorf("%s: got %v, want %d rows", name, rows, wantRows)
		}
	}
}

func TestStatusReportsOnlyJobsThatFailed(t *testing.T) {
	good, succeeded := clitest.FinishedJob("good", batchv1.JobComplete)
	bad, failed := clitest.FinishedJob("bad", batchv1.JobFailed)
	f := statusInput{workloads: []object.Object{good, bad}, pods: []*corev1.Pod{succeeded, failed}}
	if got := f.notReady(); len(got) != 1 || got[0].Pod != "bad-x" {
		t.Errorf("not ready: %+v, want only the Job that failed", got)
	}
	if got := podSummary(f.pods); got.Total != 0 {
		t.Errorf("%d Pods are expected to be ready", got.Total)
	}
}

func TestRollbackInStatus(t *testing.T) {
	f := &statusInput{
		cluster:   *clitest.ClusterAt(commit2, commit1[:12]),
		revisions: []*object.Revision{clitest.Converged(testNow), clitest.RolledBackRevision(testNow)},
	}
	var out strings.Builder
	if err := printStatus(&out, f.status(testNow), testNow); err != nil {
		t.Fatal(err)
	}
	golden(t, "status-rolled-back", out.String())
	f.revisions[0].Status.Phase = object.RevisionFailed
	if why := f.status(testNow).Why; !strings.HasSuffix(why, "the previous commit 1111111 also failed") {
		t.Errorf("after the earlier revision failed, too: %s", why)
	}
}

func TestRollbackObstacleInStatus(t *testing.T) {
	stuck := clitest.RolledBackRevision(testNow)
	stuck.Status.Fallback, stuck.Status.RolledBack = "", false
	stuck.Status.Problems = []object.Problem{{Path: "a.yaml", Line: 3, Message: "the name is taken"}}
	f := &statusInput{cluster: *clitest.ClusterAt(commit2, stuck.Name), revisions: []*object.Revision{stuck}}
	if why := f.status(testNow).Why; !strings.HasSuffix(why,
		"; it cannot be rolled back: a.yaml:3: the name is taken") {
		t.Error(why)
	}
}
