package cli

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestP15WaitSaysIfClusterIsUnhealthy(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db"}}
	waiting := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff"}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", State: waiting}}
	other := pod.DeepCopy()
	other.Name = "web"
	broken := startCluster(t, clitest.ClusterAt(commit1, commit1[:12]), clitest.Converged(testNow), pod, other)
	got := broken.run(t, "wait", "--commit", commit1)
	if got.code != 0 || !strings.Contains(got.out, "\n! The cluster is Down: Pod db cannot run") {
		t.Errorf("with a broken Pod: %+v", got)
	}
	if !strings.Contains(got.out, "for 1 more problem.") {
		t.Errorf("the second broken Pod is not counted: %+v", got)
	}
	got = startCluster(t, clitest.ClusterAt(commit1, commit1[:12]), clitest.Converged(testNow)).run(t, "wait",
		"--commit", commit1)
	if got.code != 0 || strings.Count(got.out, "\n") != 1 {
		t.Errorf("in a healthy cluster: %+v", got)
	}
}

func TestP15NothingIsGreenBeforeTheNodesHaveReported(t *testing.T) {
	var monitor *health.Monitor
	c := startWith(t, func(cfg *apiserver.Config) {
		monitor = health.NewMonitor(cfg.Store)
		cfg.Health = monitor
	}, clitest.ClusterAt(commit1, commit1[:12]), clitest.Converged(testNow))
	monitor.Observe("nodes", []health.Check{health.AwaitingNodes()})
	got := c.run(t, "wait", "--commit", commit1, "--timeout", "1s")
	if got.code == 0 || strings.Contains(got.out, "converged") {
		t.Errorf("wait: %+v", got)
	}
	got = c.run(t, "health", "-n", "default")
	if got.code != 0 || !strings.Contains(got.out, "Progressing") {
		t.Errorf("health: %+v", got)
	}
	monitor.Observe("nodes", nil)
	got = c.run(t, "wait", "--commit", commit1)
	if got.code != 0 {
		t.Errorf("wait after the reports: %+v", got)
	}
}

func TestWaitPointsToLogsOnlyIfContainerFailed(t *testing.T) {
	for _, containerFailed := range []bool{true, false} {
		failed := clitest.Revision(commit1, 1, object.RevisionFailed)
		failed.Status.ContainerFailed = containerFailed
		got := startCluster(t, clitest.ClusterAt(commit1, ""), failed).run(t, "wait", "--commit", commit1)
		if strings.Contains(got.out, "`mainstay logs --commit 1111111`") != containerFailed {
			t.Errorf("containerFailed is %t: %+v", containerFailed, got)
		}
	}
}

func TestWaitShowsTheSameWarningAsTheCommitStatus(t *testing.T) {
	rev := clitest.Converged(testNow)
	rev.Status.Message = "volumes that cannot leave their nodes: shop/data"
	got := startCluster(t, clitest.ClusterAt(commit1, commit1[:12]), rev).run(t, "wait", "--commit", commit1)
	if got.code != 0 || !strings.Contains(got.out, "\n! "+rev.Status.Message) {
		t.Errorf("got %+v", got)
	}
}

// observed returns a revision that has converged and can still fail. It has changed the Pod shop/db.
func observed() *object.Revision {
	rev := clitest.Converged(testNow)
	rev.Status.ObservedUntil = new(metav1.NewTime(time.Now().Add(time.Hour)))
	db := object.Subject{Kind: "Pod", Namespace: "shop", Name: "db"}
	rev.SetBaseline(object.Baseline{Expected: []object.Expectation{{Subject: db}}})
	return rev
}

func TestP15WaitDoesNotSayConvergedWhileWhatChangedIsDown(t *testing.T) {
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "db"}}
	pod.Spec.RestartPolicy = corev1.RestartPolicyAlways
	waiting := corev1.ContainerState{Waiting: &corev1.ContainerStateWaiting{Reason: "ImagePullBackOff"}}
	pod.Status.ContainerStatuses = []corev1.ContainerStatus{{Name: "main", State: waiting}}
	c := startCluster(t, clitest.ClusterAt(commit1, commit1[:12]), observed(), pod)
	got := c.run(t, "wait", "--commit", commit1, "--timeout", "1s")
	if got.code == 0 || strings.Contains(got.out, "converged") {
		t.Errorf("got %+v", got)
	}
}

func TestWaitDoesNotWaitOutAnOutageThatHasRecovered(t *testing.T) {
	var monitor *health.Monitor
	c := startWith(t, func(cfg *apiserver.Config) {
		monitor = health.NewMonitor(cfg.Store)
		cfg.Health = monitor
	}, clitest.ClusterAt(commit1, commit1[:12]), observed())
	db := health.Ref{Kind: "Pod", Namespace: "shop", Name: "db"}
	monitor.Observe("flapping", []health.Check{{
		Subject:  db,
		State:    health.Down,
		Advisory: true,
		Steps:    []health.Step{{Ref: db, Text: "Pod db keeps failing"}},
	}})
	got := c.run(t, "wait", "--commit", commit1, "--timeout", "1m")
	if got.code != 0 || strings.Contains(got.out, "converged") || !strings.Contains(got.out, "recovered only") {
		t.Errorf("got %+v", got)
	}
}

func TestWaitDoesNotCallTheClusterDownForErrorsFromBeforeAFix(t *testing.T) {
	now := time.Now()
	for name, tc := range map[string]struct {
		namespace    string
		convergedAgo time.Duration
		recoveredAt  time.Time
		isDown       bool
	}{
		"it has just converged":  {namespace: "shop"},
		"requests succeed again": {namespace: "shop", convergedAgo: time.Minute, recoveredAt: now},
		"the errors go on":       {namespace: "shop", convergedAgo: time.Minute, isDown: true},
		"another project":        {namespace: "blog", isDown: true},
	} {
		rev := observed()
		rev.Status.EndedAt = new(metav1.NewTime(now.Add(-tc.convergedAgo)))
		var monitor *health.Monitor
		c := startWith(t, func(cfg *apiserver.Config) {
			monitor = health.NewMonitor(cfg.Store)
			cfg.Health = monitor
		}, clitest.ClusterAt(commit1, commit1[:12]), rev)
		host := health.Ref{Kind: "Ingress", Namespace: tc.namespace, Name: "web", Host: "web.test"}
		monitor.Observe("usage", []health.Check{{
			Subject:     host,
			State:       health.Down,
			Reason:      health.ReasonServerErrors,
			Since:       now.Add(-time.Hour),
			RecoveredAt: tc.recoveredAt,
			Steps:       []health.Step{{Ref: host, Text: "web.test responds with errors"}},
		}})
		got := c.run(t, "wait", "--commit", commit1)
		isDown := strings.Contains(got.out, "The cluster is Down")
		isOver := strings.Contains(got.out, "web.test had 5xx")
		if got.code != 0 || isDown != tc.isDown || isOver == tc.isDown {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
