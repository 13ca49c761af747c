package cli

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func loginSecret(password string) string {
	return "{apiVersion: v1, kind: Secret, metadata: {name: db}, stringData: {user: ada, password: " + password + "}}\n"
}

func TestPlanComparesSecretsWithTheActiveCommit(t *testing.T) {
	const generator = "secretGenerator: [{name: db, envs: [db.env], options: {disableNameSuffixHash: true}}]\n"
	for name, files := range map[string]func(password string) map[string]string{
		"a manifest": func(password string) map[string]string {
			return map[string]string{"s.yaml": loginSecret(password)}
		},
		"a generator": func(password string) map[string]string {
			return map[string]string{"kustomization.yaml": generator, "db.env": "user=ada\npassword=" + password}
		},
	} {
		t.Run(name, func(t *testing.T) {
			repo := repository(t, files("hunter1"))
			c := clusterAtHead(t)
			c.plan.Counts.NotCompared = 1
			if got := c.run(t, "plan"); got.code != 0 || !strings.Contains(got.out, "No changes: 1 object") {
				t.Errorf("the same value: %+v", got)
			}
			commitFiles(t, repo, files("hunter2"))
			for _, command := range []string{"plan", "plan HEAD", "plan ."} {
				got := c.run(t, strings.Fields(command)...)
				if got.code != 1 || !strings.Contains(got.out, "data.password   changes (hidden)") ||
					strings.Contains(got.out, "unknown") || strings.Contains(got.out, "hunter") {
					t.Errorf("%s: %+v", command, got)
				}
				want := map[string][]string{"default/db": {"password"}}
				if diff := cmp.Diff(want, c.planRequest(t).ChangedSecrets); diff != "" {
					t.Errorf("%s tells the server (-want +got):\n%s", command, diff)
				}
			}
		})
	}
}

func TestPlanSaysThatSecretsAreUnknownWithoutTheActiveCommit(t *testing.T) {
	repository(t, map[string]string{"s.yaml": loginSecret("hunter1")})
	c := startCluster(t, clitest.ClusterAt(commit1, commit1[:12]),
		clitest.Revision(commit1, 1, object.RevisionConverged))
	c.plan.Counts.NotCompared = 1
	got := c.run(t, "plan", ".")
	if got.code != 1 || !strings.Contains(got.out,
		"unknown whether 1 Secret") || strings.Contains(got.out, "No changes") {
		t.Errorf("%+v", got)
	}
}

func TestPlanComparesTheSecretsOfAnApplicationWithoutFetchingItsOwnRepository(t *testing.T) {
	const url = "https://git.example.com/fleet.git"
	files := map[string]string{"apps/s.yaml": loginSecret("hunter1"), "app.yaml": `apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: app, namespace: default}
spec:
  project: default
  destination: {server: "https://kubernetes.default.svc", namespace: default}
  source: {repoURL: "` + url + `", targetRevision: HEAD, path: apps}
`}
	repo := repository(t, files)
	head, err := repo.Head()
	if err != nil {
		t.Fatal(err)
	}
	commit := head.Hash().String()
	cluster := clitest.ClusterAt(commit, commit[:12])
	cluster.Status.Repo = url
	c := startCluster(t, cluster, clitest.Revision(commit, 1, object.RevisionConverged))
	c.plan.Counts.NotCompared = 1
	commitFiles(t, repo, map[string]string{"apps/s.yaml": loginSecret("hunter2")})
	if got := c.run(t, "plan", "--offline"); !strings.Contains(got.out, "data.password   changes (hidden)") {
		t.Errorf("%+v", got)
	}
}
