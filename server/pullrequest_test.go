package server

import (
	"os/exec"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/test/servertest"
)

// A pull request gets a plan from the cluster that would apply it. The cluster itself does not change.
func TestPullRequestGetsPlanComment(t *testing.T) {
	t.Parallel()
	gitea := forgetest.NewSite(t, forge.Gitea)
	s := newFixture(t, map[string]string{"web.yaml": web, "mainstay.yaml": "apiVersion: mainstay.dev/v1alpha1\n" +
		"kind: Cluster\nmetadata: {name: prod}\nspec:\n  pullRequests: [refs/pull/*/head]\n" +
		"  forge: {kind: gitea, url: " + gitea.URL() + "/ops/deploy}\n"})
	s.configure = func(c *Config) { c.ForgeToken, c.ForgeURL = gitea.Access.TokenFile, gitea.URL() }
	running, _ := s.startUp(t)
	until(t, running, "3 Pods run", servertest.Converged(3))
	until(t, running, "pull requests are followed", func(r state.Reader) bool {
		_, ok := state.Get[*corev1.ConfigMap](r, state.Key{
			Namespace: metav1.NamespaceSystem,
			Name:      "mainstay-pull-requests",
		})
		return ok
	})
	git := func(args ...string) {
		if out, err := exec.Command("git", append([]string{"-C", s.repo}, args...)...).CombinedOutput(); err != nil {
			t.Fatalf("git %v: %v\n%s", args, err, out)
		}
	}
	git("checkout", "-q", "--detach")
	s.commit(t, map[string]string{"web.yaml": strings.Replace(web, "1.0", "2.0", 1)})
	git("update-ref", "refs/pull/7/head", "HEAD")
	git("checkout", "-q", "-")
	gitea.Open(forgetest.Pull{Number: 7, Branch: "update", Target: "main"})
	if err := running.requestPoll(t.Context()); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the pull request has no comment", func() bool { return len(gitea.Comments(7)) == 1 })
	if text := gitea.Comments(7)[0].Text; !strings.Contains(text, "### ✅ 3 Pods restart") {
		t.Errorf("the comment:\n%s", text)
	}
}
