package cli

import (
	"context"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/apiserver/agentproxy"
	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/health/quorum"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

var testNow = clitest.Now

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
	c := startCluster(t, clitest.ClusterAt(commit1, commit1[:12]),
		clitest.Revision(commit1, 1, object.RevisionConverged))
	if got := c.run(t, "status"); got.code != 0 {
		t.Errorf("converged: code %d\n%s%s", got.code, got.out, got.err)
	}
	c = startCluster(t, clitest.ClusterAt(commit2, commit1[:12]),
		clitest.Revision(commit1, 1, object.RevisionConverged))
	got := c.run(t, "status", "-o", "yaml")
	if got.code != 1 || !strings.Contains(got.out, "why: head commit 2222222 is being applied") {
		t.Errorf("behind: code %d\n%s%s", got.code, got.out, got.err)
	}
}

// The old Pod is still ready, so the Deployment has enough ready Pods. The status must still show the new Pod.
func TestStatusOfANewVersionThatCrashes(t *testing.T) {
	web := clitest.Deployment("web", 1, 1)
	web.Status.Replicas = 2
	n1 := clitest.Node("n1")
	n1.Annotations = map[string]string{agentproxy.AddressAnnotation: "n1:7444"}
	c := startCluster(t,
		clitest.ClusterAt(commit1, commit1[:12]),
		clitest.Revision(commit1, 1, object.RevisionActive),
		n1,
		web,
		clitest.Owned(clitest.ReplicaSet("web-abc"), "Deployment", "apps/v1", "web", "uid-web"),
		clitest.Owned(clitest.Crashing("web-abc-1"), "ReplicaSet", "apps/v1", "web-abc", "uid-rs"),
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
