package cli

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

var testNow = time.Date(2026, 11, 21, 12, 0, 0, 0, time.UTC)

// at returns the time that lies the given duration before now.
func at(now time.Time, before time.Duration) *metav1.Time {
	t := metav1.NewTime(now.Add(-before))
	return &t
}

func converged(now time.Time) *object.Revision {
	r := revision(commit1, 1, object.RevisionConverged)
	r.Spec.Subject = "Run four web servers"
	r.Spec.CommitTime = *at(now, time.Hour)
	r.Status.FetchedAt = at(now, time.Hour)
	r.Status.ActivatedAt = at(now, time.Hour)
	r.Status.EndedAt = at(now, time.Hour-12*time.Second)
	return r
}

func rejected(now time.Time) *object.Revision {
	r := revision(commit2, 2, object.RevisionRejected)
	r.Spec.Subject = "Raise the limit"
	r.Spec.CommitTime = *at(now, 2*time.Minute)
	r.Status.FetchedAt = at(now, time.Minute)
	r.Status.ActivatedAt = nil
	r.Status.EndedAt = at(now, time.Minute)
	r.Status.Problems = []object.Problem{
		{
			Path:    "apps/web.yaml",
			Line:    12,
			Column:  5,
			Object:  "Deployment default/web",
			Field:   "spec.replica",
			Message: `unknown field; did you mean "replicas"?`,
		},
		{Path: "big.yaml", Message: "is 2097152 bytes large; at most 1048576 are read"},
	}
	r.Status.ProblemsTotal = 7
	return r
}

func held(now time.Time) *object.Revision {
	r := revision(commit2, 2, object.RevisionHeld)
	r.Spec.Subject = "Tidy up"
	r.Spec.CommitTime = *at(now, 2*time.Minute)
	r.Status.FetchedAt = at(now, time.Minute)
	r.Status.ActivatedAt = nil
	r.Status.EndedAt = at(now, time.Minute)
	r.Status.Message = "it would delete 34 of 50 objects, with namespace shop and all that is in it"
	r.Status.Confirm = "Delete-Objects: 34"
	r.Status.Deleted = 34
	r.Status.Problems = []object.Problem{
		{Path: "shop/namespace.yaml", Line: 1, Object: "Namespace shop", Message: "would be deleted"},
		{Path: "shop/web.yaml", Line: 12, Object: "Deployment shop/web", Message: "would be deleted"},
	}
	r.Status.ProblemsTotal = 34
	return r
}

func crashing(name string) *corev1.Pod {
	p := readyPod("default", name)
	p.Status.Conditions[0].Status = corev1.ConditionFalse
	waiting := &corev1.ContainerStateWaiting{
		Reason:  "CrashLoopBackOff",
		Message: "back-off 40s restarting failed container",
	}
	p.Status.ContainerStatuses[0] = corev1.ContainerStatus{
		Name:                 "web",
		RestartCount:         3,
		State:                corev1.ContainerState{Waiting: waiting},
		LastTerminationState: corev1.ContainerState{Terminated: &corev1.ContainerStateTerminated{ExitCode: 137}},
	}
	return p
}

func unschedulable(name string) *corev1.Pod {
	p := readyPod("default", name)
	p.Spec.NodeName = ""
	scheduled := corev1.PodCondition{
		Type:    corev1.PodScheduled,
		Status:  corev1.ConditionFalse,
		Reason:  "Unschedulable",
		Message: "0/2 nodes are available: 2 Insufficient cpu.",
	}
	p.Status = corev1.PodStatus{Phase: corev1.PodPending, Conditions: []corev1.PodCondition{scheduled}}
	return p
}

// A cluster starts only once its repository can be read, so the status must show why it cannot.
func TestStatusOfNewClusterShowsRepositoryError(t *testing.T) {
	members := func(context.Context) (any, error) {
		return []quorum.Member{{
			Name:      "s1",
			Role:      quorum.Voter,
			Leader:    true,
			Reachable: true,
			Repository: &object.ClusterStatus{
				Repo:   "/srv/app.git",
				Branch: "prod",
				Error:  "the repository has no branch prod; it has main",
			},
		}}, nil
	}
	c := startWith(t, func(cfg *apiserver.Config) {
		cfg.Members = members
		cfg.Ready = func() error { return apiserver.ErrAwaitingFirstCommit }
	})
	got := c.run(t, "status")
	first, rest, _ := strings.Cut(got.out, "\n")
	if !strings.HasPrefix(first, "✗ Degraded") {
		t.Errorf("the first line is %q", first)
	}
	want := `✗ Not converged: the repository has no branch prod; it has main

Branch   prod of /srv/app.git
Active   none yet
Nodes    none joined yet
Pods     none
`
	if diff := cmp.Diff(want, rest); diff != "" || got.code != 1 {
		t.Errorf("code %d, %s (-want +got):\n%s", got.code, got.err, diff)
	}
}

func TestStatusExitCode(t *testing.T) {
	c := startCluster(t, clusterAt(commit1, commit1[:12]), revision(commit1, 1, object.RevisionConverged))
	if got := c.run(t, "status"); got.code != 0 {
		t.Errorf("converged: code %d\n%s%s", got.code, got.out, got.err)
	}
	c = startCluster(t, clusterAt(commit2, commit1[:12]), revision(commit1, 1, object.RevisionConverged))
	got := c.run(t, "status", "-o", "yaml")
	if got.code != 1 || !strings.Contains(got.out, "why: head commit 2222222 is being applied") {
		t.Errorf("behind: code %d\n%s%s", got.code, got.out, got.err)
	}
}

// The old Pod is still ready, so the Deployment has enough ready Pods. The status must still show the new Pod.
func TestStatusOfANewVersionThatCrashes(t *testing.T) {
	web := deployment("web", 1, 1)
	web.Status.Replicas = 2
	n1 := node("n1")
	n1.Annotations = map[string]string{agentproxy.AddressAnnotation: "n1:7444"}
	c := startCluster(t,
		clusterAt(commit1, commit1[:12]),
		revision(commit1, 1, object.RevisionActive),
		n1,
		web,
		owned(replicaSet("web-abc"), "Deployment", "apps/v1", "web", "uid-web"),
		owned(crashing("web-abc-1"), "ReplicaSet", "apps/v1", "web-abc", "uid-rs"),
	)
	c.logLines = "Traceback:\n  main.py, line 3\n\nKeyError: 'DATABASE\x1b[2J'\n"
	got := c.run(t, "status")
	want := `Pod web-abc-1 keeps crashing: container web exited with code 137
  │ Traceback:
  │ main.py, line 3
  │ KeyError: 'DATABASE·[2J'
  Next: mainstay logs web-abc-1 `
	if got.code != 1 || !strings.Contains(got.out, want) || strings.Contains(got.out, "Not ready") {
		t.Errorf("code %d\n%s%s", got.code, got.out, got.err)
	}
}
