package status

import (
	"strings"
	"testing"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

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

// finishedJob returns a Job with the given outcome, and its Pod.
func finishedJob(name string, outcome batchv1.JobConditionType) (*batchv1.Job, *corev1.Pod) {
	job := &batchv1.Job{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: name, UID: types.UID(name)}}
	job.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{batchv1.ControllerUidLabel: name}}
	job.Status.Conditions = []batchv1.JobCondition{{Type: outcome, Status: corev1.ConditionTrue, Message: "why"}}
	pod := owned(readyPod("default", name+"-x"), "Job", "batch/v1", name, name)
	pod.OwnerReferences[0].UID = job.UID
	pod.Labels = object.GeneratedJobLabels(job)
	pod.Labels[object.JobHashLabel] = "1"
	pod.Status.Phase, pod.Status.Conditions = corev1.PodFailed, nil
	if outcome == batchv1.JobComplete {
		job.Status.Succeeded, pod.Status.Phase = 1, corev1.PodSucceeded
	}
	return job, pod
}

func TestStatusReportsOnlyJobsThatFailed(t *testing.T) {
	good, succeeded := finishedJob("good", batchv1.JobComplete)
	bad, failed := finishedJob("bad", batchv1.JobFailed)
	f := statusInput{workloads: []object.Object{good, bad}, pods: []*corev1.Pod{succeeded, failed}}
	if got := f.notReady(); len(got) != 1 || got[0].Pod != "bad-x" {
		t.Errorf("not ready: %+v, want only the Job that failed", got)
	}
	if got := podSummary(f.pods); got.Total != 0 {
		t.Errorf("%d Pods are expected to be ready", got.Total)
	}
}

// rolledBackRevision returns a revision that failed, so that commit1 is active again.
func rolledBackRevision(now time.Time) *object.Revision {
	r := revision(commit2, 2, object.RevisionFailed)
	r.Spec.Subject = "Use the new image"
	r.Spec.CommitTime = *at(now, 12*time.Minute)
	r.Status.FetchedAt = at(now, 11*time.Minute)
	r.Status.ActivatedAt = at(now, 11*time.Minute)
	r.Status.EndedAt = at(now, time.Minute)
	r.Status.Message = "Deployment default/web: 0 of 3 Pods updated: Pod web-1: ErrImagePull (no progress for 10m)"
	r.Status.Fallback, r.Status.RolledBack = commit1[:12], true
	return r
}

func TestRollbackInStatus(t *testing.T) {
	f := &statusInput{
		cluster:   *clusterAt(commit2, commit1[:12]),
		revisions: []*object.Revision{converged(testNow), rolledBackRevision(testNow)},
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
	stuck := rolledBackRevision(testNow)
	stuck.Status.Fallback, stuck.Status.RolledBack = "", false
	stuck.Status.Problems = []object.Problem{{Path: "a.yaml", Line: 3, Message: "the name is taken"}}
	f := &statusInput{cluster: *clusterAt(commit2, stuck.Name), revisions: []*object.Revision{stuck}}
	if why := f.status(testNow).Why; !strings.HasSuffix(why,
		"; it cannot be rolled back: a.yaml:3: the name is taken") {
		t.Error(why)
	}
}
