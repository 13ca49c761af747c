package cli

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
)

func TestKubeconfigsAreTriedInOrder(t *testing.T) {
	// Each cluster has one Pod, named after the way in which its kubeconfig is found.
	byFlag := startCluster(t, clitest.ReadyPod("default", "by-flag"))
	byEnvironment := startCluster(t, clitest.ReadyPod("default", "by-environment"))
	inDataDir := startCluster(t, clitest.ReadyPod("default", "in-data-dir"))
	kubectls := startCluster(t, clitest.ReadyPod("default", "kubectls"))
	dir := t.TempDir()
	t.Setenv("MAINSTAY_DATA_DIR", dir)
	expect := func(want string, args ...string) {
		t.Helper()
		got := run(t, append([]string{"get", "pods", "-o", "name"}, args...)...)
		if got.out != "pod/"+want+"\n" {
			t.Errorf("got %s%s, want the cluster %s", got.out, got.err, want)
		}
	}
	t.Setenv("KUBECONFIG", filepath.Join(dir, "absent")+string(filepath.ListSeparator)+kubectls.kubeconfig)
	expect("kubectls")
	t.Setenv("KUBECONFIG", kubectls.kubeconfig)
	expect("kubectls")
	text := []byte(mustRead(t, inDataDir.kubeconfig))
	if err := os.WriteFile(filepath.Join(dir, "kubeconfig"), text, 0o600); err != nil {
		t.Fatal(err)
	}
	expect("in-data-dir")
	t.Setenv("MAINSTAY_KUBECONFIG", byEnvironment.kubeconfig)
	expect("by-environment")
	expect("by-flag", "--kubeconfig", byFlag.kubeconfig)
}

func TestKubeconfigShadowingPrintsNote(t *testing.T) {
	c := startCluster(t, clitest.ReadyPod("default", "web"))
	dir := t.TempDir()
	t.Setenv("MAINSTAY_DATA_DIR", dir)
	foreign := strings.NewReplacer("name: u,", "name: ada,", "user: u}", "user: ada}")
	ours := strings.NewReplacer("name: c,", "name: mainstay,", "cluster: c,", "cluster: mainstay,")
	text := mustRead(t, c.kubeconfig)
	for name, content := range map[string]string{
		"kubeconfig": ours.Replace(text),
		"ada":        ours.Replace(foreign.Replace(text)),
		"kubernetes": foreign.Replace(text),
		"broken":     "{",
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	for name, notes := range map[string]int{"ada": 1, "kubeconfig": 0, "kubernetes": 0, "broken": 0, "absent": 0} {
		t.Setenv("KUBECONFIG", filepath.Join(dir, name))
		got := run(t, "get", "pods", "-o", "name")
		if got.out != "pod/web\n" || strings.Count(got.err, "not $KUBECONFIG") != notes {
			t.Errorf("%s: %+v, want %d notes", name, got, notes)
		}
	}
}

// If kubectl is set up for a Kubernetes cluster, Mainstay says so, and asks that cluster only for its version.
func TestKubeconfigForKubernetesIsRejected(t *testing.T) {
	var asked []string
	other := startForeignServer(t, func(w http.ResponseWriter, r *http.Request) {
		asked = append(asked, r.Method+" "+r.URL.Path)
		_, _ = w.Write([]byte(`{"major": "1", "minor": "32", "gitVersion": "v1.32.4"}`))
	})
	t.Setenv("MAINSTAY_DATA_DIR", t.TempDir())
	t.Setenv("KUBECONFIG", other)
	before := mustRead(t, other)
	got := run(t, "status")
	if got.code != 2 || !strings.HasPrefix(got.err, "error: $KUBECONFIG ("+other+") points to ") ||
		!strings.Contains(got.err, "which is a Kubernetes cluster (v1.32.4)") {
		t.Errorf("code %d, stderr %q", got.code, got.err)
	}
	if strings.Join(asked, ", ") != "GET /version" {
		t.Errorf("requests %v, want only GET /version", asked)
	}
	if mustRead(t, other) != before {
		t.Error("the kubeconfig was changed")
	}
}
