package cli

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// createKey runs `key create` in the current repository, and returns the key's file.
func createKey(t *testing.T) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "key")
	if got := run(t, "key", "create", "--output", file); got.code != 0 || got.out != "" {
		t.Fatalf("key create: %+v", got)
	}
	return file
}

func TestSecretCommandsWriteWhatLintAccepts(t *testing.T) {
	repository(t, map[string]string{
		"plain.yaml": "apiVersion: v1\nkind: Secret\nmetadata: {name: plain}\nstringData: {a: hunter2}\n",
	})
	t.Setenv("MAINSTAY_OUTPUT", "json") // it must not be taken for the key's file
	t.Setenv("MAINSTAY_KEY_FILE", createKey(t))
	t.Setenv("GIT_EDITOR", "true")
	for _, command := range []string{
		"key public",
		"secret create db --from-literal user=app --from-literal password=hunter2,b",
		"secret create db --from-literal password=hunter2 --overwrite",
		"secret create pull --docker-registry example.com --docker-username ci --docker-password hunter2",
		"secret encrypt plain.yaml",
		"secret edit plain.yaml",
		"secret rekey",
		"lint",
	} {
		got := run(t, strings.Fields(command)...)
		if got.code != 0 || strings.Contains(got.out+got.err, "hunter2") {
			t.Errorf("%s: %+v", command, got)
		}
	}
	writeFile(t, clusterkey.Path, "{}")
	if got := run(t, "lint"); got.code != 1 || !strings.Contains(got.out, "not a valid cluster key") {
		t.Errorf("lint with a damaged cluster key: %+v", got)
	}
}

func TestServerDecryptsWhatSecretCommandsWrite(t *testing.T) {
	want := map[string]string{"y": "no", "text": " a\n\n", "binary": "\x00\xff", "empty": "", "1": "2"}
	repository(t, map[string]string{
		"kustomization.yaml": "resources: [db.sops.yaml]\n" +
			"secretGenerator: [{name: app, envs: [.env.prod], files: [a.ini, a.yaml]}]\n",
		"a.yaml":    "a: 1.10\n",
		".env.prod": "A=a\\nb\n",
		"a.ini":     "[a]\n",
	})
	key, err := agekey.Load(createKey(t))
	if err != nil {
		t.Fatal(err)
	}
	values := t.TempDir()
	for name, value := range want {
		writeFile(t, filepath.Join(values, name), value)
	}
	run(t, "secret", "create", "db", "--from-file", values)
	if got := run(t, "secret", "encrypt", ".env.prod", "a.ini", "a.yaml"); got.code != 0 {
		t.Fatalf("secret encrypt: %+v", got)
	}
	want["A"], want["a.ini"] = `a\nb`, "[a]\n"
	want["a.yaml"] = "a: 1.10\n"

	tree, err := worktree.Read(".", "")
	if err != nil {
		t.Fatal(err)
	}
	loader := load.Loader{Server: &load.Server{Key: key}}
	set, problems, err := loader.LoadDecrypted(t.Context(), tree)
	if err != nil || len(problems) > 0 {
		t.Fatal(problems, err)
	}
	got := map[string]string{}
	for _, o := range set.Objects {
		for name, value := range o.Object.(*corev1.Secret).Data {
			got[name] = string(value)
		}
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("values (-want +got):\n%s", diff)
	}
}

func TestPlanRejectsRemovalOfClusterKey(t *testing.T) {
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "b")})
	head := currentCommit().String()
	cluster := clitest.ClusterAt(head, head[:12])
	cluster.Status.ClusterKey = "0123"
	c := startCluster(t, cluster)
	if got := c.run(t, "plan"); got.code != 2 || !strings.Contains(got.out, "Replace-Cluster-Key: 0123") {
		t.Errorf("without confirmation: %+v", got)
	}
	commitMessage(t, repo, "Start over\n\nReplace-Cluster-Key: 0123\n")
	if got := c.run(t, "plan", "HEAD"); got.code == 2 {
		t.Errorf("with confirmation: %+v", got)
	}
}

func TestEditorIsChosenAsGitDoes(t *testing.T) {
	repository(t, map[string]string{"a.yaml": configMap("a", "b")})
	config := filepath.Join(t.TempDir(), "gitconfig")
	t.Setenv("GIT_CONFIG_GLOBAL", config)
	t.Setenv("GIT_CONFIG_NOSYSTEM", "1")
	t.Setenv("GIT_EDITOR", "")
	t.Setenv("VISUAL", "")
	t.Setenv("TERM", "xterm")
	for _, source := range []string{"EDITOR", "VISUAL", "core.editor", "GIT_EDITOR"} {
		if source == "core.editor" {
			writeFile(t, config, "[core]\neditor = core.editor\n")
		} else {
			t.Setenv(source, source)
		}
		if got := worktree.GitEditor(); got != source {
			t.Errorf("editor %q, want %q", got, source)
		}
	}
}
