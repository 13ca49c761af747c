package cli

import (
	"strings"
	"testing"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/config"
	"github.com/go-git/go-git/v5/plumbing"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func setRemote(t *testing.T, repo *git.Repository, url string) {
	t.Helper()
	if _, err := repo.CreateRemote(&config.RemoteConfig{Name: "upstream", URLs: []string{url}}); err != nil {
		t.Fatal(err)
	}
}

func TestRepositoryMismatchIsReported(t *testing.T) {
	cluster := clitest.ClusterAt(commit1, commit1[:12])
	cluster.Status.Repo = "git.example.com:ops/deploy.git"
	source := declared(object.KindFor[*corev1.Pod](), "default", "x")
	for name, tc := range map[string]struct {
		// change prepares the local repository, whose head is given, and returns additional objects of the cluster.
		change func(repo *git.Repository, head string) []object.Object
		wrong  bool
	}{
		"nothing in common": {func(*git.Repository, string) []object.Object { return nil }, true},
		"a commit that it has applied": {func(_ *git.Repository, head string) []object.Object {
			return []object.Object{clitest.Revision(head, 2, object.RevisionSuperseded)}
		}, false},
		"an old commit that changed what runs": {func(_ *git.Repository, head string) []object.Object {
			old := source.DeepCopy()
			old.Spec.Commit = head
			return []object.Object{old}
		}, false},
		"a remote by another name and scheme": {func(repo *git.Repository, _ string) []object.Object {
			setRemote(t, repo, "ssh://git@git.example.com/ops/deploy")
			return nil
		}, false},
		"a remote elsewhere": {func(repo *git.Repository, _ string) []object.Object {
			setRemote(t, repo, "https://git.example.com/ops/other.git")
			return nil
		}, true},
		"a shallow clone": {func(repo *git.Repository, head string) []object.Object {
			if err := repo.Storer.SetShallow([]plumbing.Hash{plumbing.NewHash(head)}); err != nil {
				t.Fatal(err)
			}
			return nil
		}, false},
	} {
		t.Run(name, func(t *testing.T) {
			repo := repository(t, map[string]string{"a.yaml": configMap("a", "b")})
			more := tc.change(repo, headOf(t, repo))
			commitFiles(t, repo, map[string]string{"a.yaml": configMap("a", "not pushed yet")})
			c := startCluster(t, append(more, cluster, clitest.Revision(commit1, 1, object.RevisionConverged))...)
			const report = "the local Git repository is not the one that the cluster syncs, " +
				"git.example.com:ops/deploy.git"
			timeout := "300ms"
			if tc.wrong {
				timeout = "2m" // not needed: the report comes immediately
			}
			for _, command := range []string{
				"wait --timeout " + timeout,
				"wait --commit HEAD --timeout " + timeout,
				"plan",
				"plan HEAD",
			} {
				got := c.run(t, strings.Fields(command)...)
				if reported := strings.Contains(got.err, report); reported != tc.wrong || reported && got.code != 2 {
					t.Errorf("%s: code %d, stderr %q", command, got.code, got.err)
				}
			}
			if got := c.run(t, "plan", "."); got.code != 0 {
				t.Errorf("a named directory of any repository can be planned: code %d, stderr %q", got.code, got.err)
			}
		})
	}
}
