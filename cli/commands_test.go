package cli

import (
	"context"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"math/big"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/history"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

func TestHistory(t *testing.T) {
	failed := clitest.Converged(testNow)
	failed.Status.Phase = object.RevisionFailed
	commits := []history.Commit{
		history.CommitOf(clitest.Held(testNow), ""),
		history.CommitOf(clitest.Rejected(testNow), ""),
		history.CommitOf(clitest.Converged(testNow), commit1[:12]),
		history.CommitOf(failed, ""),
	}
	var b strings.Builder
	if err := history.Print(&b, commits, testNow); err != nil {
		t.Fatal(err)
	}
	golden(t, "history", b.String())
}

func TestHistoryShowsTheImageThatRan(t *testing.T) {
	rev := clitest.Converged(testNow)
	rev.Status.Images = []object.RevisionImage{{Container: "web", Digest: "sha256:0123456789abcdef0123"}}
	got := startCluster(t, clitest.ClusterAt(commit1, commit1[:12]), rev).run(t, "history")
	if !strings.Contains(got.out, "IMAGE") || !strings.Contains(got.out, " 0123456789ab ") {
		t.Errorf("got %+v", got)
	}
}

func TestHistoryOrderAndLimit(t *testing.T) {
	c := startCluster(t,
		clitest.ClusterAt(commit2, commit2[:12]),
		clitest.Revision(commit1, 1, object.RevisionSuperseded),
		clitest.Revision(commit2, 2, object.RevisionConverged),
	)
	got := c.run(t, "history", "--limit", "1", "-o", "json")
	var commits []history.Commit
	if err := json.Unmarshal([]byte(got.out), &commits); err != nil || got.code != 0 {
		t.Fatalf("code %d, %v, %s", got.code, err, got.err)
	}
	if len(commits) != 1 || commits[0].Commit != commit2 || !commits[0].Active {
		t.Errorf("commits %+v", commits)
	}
	if !strings.Contains(got.out, "<ada@example.org>") {
		t.Errorf("the author's address is escaped:\n%s", got.out)
	}
}

func TestEvents(t *testing.T) {
	c := startCluster(t,
		clitest.Event("e1", "web", corev1.EventTypeNormal, 5*time.Minute),
		clitest.Event("e2", "db", corev1.EventTypeWarning, 10*time.Minute),
	)
	for name, tc := range map[string]struct {
		args []string
		want []string // messages in order
	}{
		"latest last": {nil, []string{"message of e2", "message of e1"}},
		"of a pod":    {[]string{"--for", "pod/web"}, []string{"message of e1"}},
		"warnings":    {[]string{"--warnings", "-A"}, []string{"message of e2"}},
	} {
		t.Run(name, func(t *testing.T) {
			got := c.run(t, append([]string{"events"}, tc.args...)...)
			var messages []string
			for _, line := range strings.Split(strings.TrimSpace(got.out), "\n")[1:] {
				messages = append(messages, line[strings.Index(line, "message"):])
			}
			if diff := cmp.Diff(tc.want, messages); diff != "" || got.code != 0 {
				t.Errorf("code %d (-want +got):\n%s", got.code, diff)
			}
		})
	}
}

func TestEventsWatch(t *testing.T) {
	c := startCluster(t, clitest.Event("e1", "web", corev1.EventTypeNormal, 0))
	ctx, cancel := context.WithCancel(t.Context())
	out := &lineRecorder{wanted: 3, done: cancel}
	out.each = func(n int) {
		if n == 2 {
			statetest.Put(t, c.store,
				clitest.Event("e2", "db", corev1.EventTypeNormal, 0),
				clitest.Event("e3", "web", corev1.EventTypeNormal, 0),
			)
		}
	}
	command.Execute(ctx, testRoot(out, out), []string{"events", "-w", "--for", "pod/web", "--kubeconfig", c.kubeconfig})
	if got := out.text(); len(got) != 3 || !strings.HasSuffix(got[2], "message of e3") {
		t.Errorf("lines:\n%s", strings.Join(got, "\n"))
	}
}

func TestLogsErrors(t *testing.T) {
	pod := clitest.ReadyPod("default", "web-1")
	pod.Spec.Containers = append(pod.Spec.Containers, corev1.Container{Name: "sidecar"})
	startCluster(t, pod, clitest.Unschedulable("late"), clitest.Node("n1")).check(t, map[string]outcome{
		"logs":                 {2, "", "name services of one project"},
		"logs x":               {1, "", "pod \"x\" not found in namespace default\n"},
		"logs deploy/x":        {1, "", "deployment \"x\" not found in namespace default\n"},
		"logs web-1 -c x":      {1, "", "pod \"web-1\" has no container \"x\"; it has web, sidecar\n"},
		"logs web-1 --tail=-7": {2, "", "--tail"},
		"logs late": {1, "", "pod \"late\" has no logs: it is not scheduled yet: " +
			"0/2 nodes are available: 2 Insufficient cpu.\n"},
		"logs node/n1": {1, "",
			"node \"n1\" has no Pod selector; specify a pod, a service, or a workload such as a deployment\n"},
	})
}

func TestConnectionErrorsSuggestRemedy(t *testing.T) {
	down := testport.NewTLSServer(t, http.NotFoundHandler())
	unreachable := writeKubeconfig(t, down, testToken)
	down.Close()
	up := startCluster(t)
	wrongToken := strings.ReplaceAll(mustRead(t, up.kubeconfig), testToken, "other")
	wrongPath := filepath.Join(t.TempDir(), "wrong")
	if err := os.WriteFile(wrongPath, []byte(wrongToken), 0o600); err != nil {
		t.Fatal(err)
	}
	html := startForeignServer(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write([]byte("<html>")) })
	brokenKey := strings.ReplaceAll(mustRead(t, up.kubeconfig),
		`token: "`+testToken+`"`, "client-certificate-data: AAAA, client-key-data: AAAA")
	for name, tc := range map[string]struct{ kubeconfig, want string }{
		"no such file":        {filepath.Join(t.TempDir(), "k"), "a server writes one to <data-dir>/kubeconfig"},
		"server down":         {unreachable, "Is `mainstay up` running there?"},
		"wrong credentials":   {wrongPath, "does not accept the credentials in " + wrongPath},
		"another program":     {html, "to /api/v1/pods (is it a Mainstay server?)"},
		"broken kubeconfig":   {clitest.FileOf(t, "clusters: 7"), "it must be YAML with clusters, users and contexts"},
		"broken key":          {clitest.FileOf(t, brokenKey), "has no usable credentials"},
		"empty kubeconfig":    {clitest.FileOf(t, ""), "defines no cluster"},
		"another CA":          {withOtherCA(t, up.kubeconfig), "its certificate was issued by another CA"},
		"kubeconfig is a dir": {t.TempDir(), "kubeconfig "},
	} {
		t.Run(name, func(t *testing.T) {
			got := run(t, "get", "pods", "-A", "--kubeconfig", tc.kubeconfig)
			if got.code != 2 || !strings.HasPrefix(got.err, "error: ") || !strings.Contains(got.err, tc.want) {
				t.Errorf("code %d, stderr %q, want %q", got.code, got.err, tc.want)
			}
		})
	}
}

func TestKubeconfigNotFound(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("MAINSTAY_DATA_DIR", dir)
	got := run(t, "get", "pods")
	want := "error: no cluster found (" + dir + "/kubeconfig does not exist)\n" +
		"Start a cluster with `mainstay up --repo PATH`, or select one with --kubeconfig.\n"
	if got.code != 2 || got.err != want {
		t.Errorf("code %d, stderr %q, want %q", got.code, got.err, want)
	}
}

func TestArgumentErrorsNeedNoCluster(t *testing.T) {
	t.Setenv("MAINSTAY_DATA_DIR", t.TempDir()) // no cluster here
	repository(t, map[string]string{"a.yaml": configMap("a", "b")})
	for command, want := range map[string]string{
		"plan --path x /nowhere": "directory /nowhere not found",
		"plan nowhere":           `"nowhere" is neither a directory nor a commit in the local repository`,
		"plan HEAD~9":            `"HEAD~9" is neither a directory nor a commit in the local repository` + "\n",
		"wait --commit zz":       `"zz" is not a commit in the local repository`,
		"wait --timeout -1s":     "--timeout cannot be negative; 0 means no limit",
		"wait --commit HEAD":     "no cluster found", // nothing is wrong with the arguments
	} {
		t.Run(command, func(t *testing.T) {
			got := run(t, strings.Fields(command)...)
			if got.code != 2 || !strings.HasPrefix(got.err, "error: "+want) {
				t.Errorf("code %d, stderr %q, want %q", got.code, got.err, want)
			}
		})
	}
}

func mustRead(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(data)
}

// withOtherCA copies a kubeconfig, but replaces the CA with one that has not issued the server's certificate.
func withOtherCA(t *testing.T, kubeconfig string) string {
	t.Helper()
	public, key, err := ed25519.GenerateKey(nil)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{SerialNumber: big.NewInt(1), IsCA: true, BasicConstraintsValid: true}
	certificate, err := x509.CreateCertificate(nil, template, template, public, key)
	if err != nil {
		t.Fatal(err)
	}
	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	text := mustRead(t, kubeconfig)
	before, after, _ := strings.Cut(text, "certificate-authority:")
	_, after, _ = strings.Cut(after, "}")
	return clitest.FileOf(t, before+"certificate-authority-data: "+base64.StdEncoding.EncodeToString(ca)+"}"+after)
}

func TestWaitWithoutCommit(t *testing.T) {
	c := startCluster(t, clitest.ClusterAt(commit1, commit1[:12]), clitest.Converged(testNow))
	t.Chdir(t.TempDir())
	if got := c.run(t, "wait", "--timeout", "2m"); got.code != 0 || !strings.Contains(got.out, "1111111") {
		t.Errorf("outside of a repository: code %d: %s%s", got.code, got.out, got.err)
	}
	repo := repository(t, map[string]string{"a.yaml": configMap("a", "b")})
	setRemote(t, repo, "file:///srv/app.git")
	head, err := repo.Head()
	if err != nil {
		t.Fatal(err)
	}
	got := c.run(t, "wait", "--timeout", "1ms")
	want := display.ShortCommit(head.Hash().String()) + " has not converged within 1ms"
	if got.code != 2 || !strings.Contains(got.err, want) {
		t.Errorf("in a repository: code %d, stderr %q, want %q", got.code, got.err, want)
	}
	t.Chdir(t.TempDir())
	got = startCluster(t).run(t, "wait")
	if got.code != 2 || !strings.Contains(got.err, "the cluster has not seen any commit yet") {
		t.Errorf("before any commit: code %d, stderr %q", got.code, got.err)
	}
}

func TestProgressDeduplicatesPullErrors(t *testing.T) {
	var b strings.Builder
	p := output.Progress{W: &b}
	const failed, unknown = "Pod web-1: ErrImagePull: no such host", "Pod web-1: ErrImagePull: manifest unknown"
	const backOff = `Pod web-1: ImagePullBackOff: Back-off pulling image "web:1": ErrImagePull: no such host`
	for _, text := range []string{failed, backOff, failed, backOff, failed, unknown} {
		p.Show(text)
	}
	want := failed + "\n" + backOff + "\n" + unknown + "\n"
	if b.String() != want {
		t.Errorf("got %q, want %q", b.String(), want)
	}
}

func TestEventsBreakTiesByVersion(t *testing.T) {
	scheduled := clitest.Event("b", "web", corev1.EventTypeNormal, 0)
	scheduled.LastTimestamp.Time = testNow
	scheduled.ResourceVersion = "9"
	pulled := clitest.Event("a", "web", corev1.EventTypeNormal, 0)
	pulled.LastTimestamp.Time = testNow
	pulled.ResourceVersion = "10"
	if output.CompareEvents(scheduled, pulled) >= 0 {
		t.Error("version 9 must come before version 10")
	}
}
