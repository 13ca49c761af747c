package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/config"
	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/cli/lint"
)

// inDirectory makes a new directory with these files the current one.
func inDirectory(t *testing.T, files map[string]string) {
	t.Helper()
	t.Setenv("HOME", t.TempDir()) // init may create a key there
	t.Chdir(t.TempDir())
	for name, text := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

func wantParts(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing in:\n%s", part, text)
		}
	}
}

func textOfFile(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func argoApplication(name, source string) string {
	return "apiVersion: argoproj.io/v1alpha1\nkind: Application\nmetadata: {name: " + name + ", namespace: argocd}\n" +
		"spec:\n  project: default\n  destination: {name: in-cluster, namespace: " + name + "}\n" +
		"  source: {" + source + "}\n---\n"
}

func podRunning(name, image, more string) string {
	return "{apiVersion: v1, kind: Pod, metadata: {name: " + name + "}, " +
		"spec: {containers: [{name: c, image: " + image + more + "}]}}\n---\n"
}

// argoRepository has an application of each status.
func argoRepository() map[string]string {
	const own = "repoURL: 'https://example.com/ops.git', path: apps/"
	const charts = "repoURL: 'https://example.com/charts', targetRevision: 1.0.0, chart: "
	return map[string]string{
		"root/apps.yaml": argoApplication("web", own+"web") + argoApplication("api", own+"api") +
			argoApplication("edge", own+"edge") + argoApplication("lb", charts+"metallb") +
			argoApplication("pg", charts+"cloudnative-pg") + argoApplication("wiki", charts+"wiki"),
		"root/package.json": `{"scripts": {}}`,
		"apps/web/a.yaml": podRunning("web", "web", "") +
			"{apiVersion: v1, kind: PersistentVolumeClaim, metadata: {name: data}, spec: {storageClassName: ceph, " +
			"accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}}\n---\n" +
			"{apiVersion: v1, kind: Secret, metadata: {name: key}, stringData: {word: hunter2}}\n---\n" +
			"{apiVersion: volsync.backube/v1alpha1, kind: ReplicationSource, metadata: {name: data}}\n",
		"apps/api/a.yaml": podRunning("api", "api", ", envFrom: [{secretRef: {name: db}}]"),
		"apps/edge/a.yaml": podRunning("traefik", "'traefik:v3'", "") +
			"{apiVersion: v1, kind: ServiceAccount, metadata: {name: traefik}}\n---\n" +
			"{apiVersion: metallb.io/v1beta1, kind: IPAddressPool, metadata: {name: a}, " +
			"spec: {addresses: [192.0.2.8/29]}}\n",
	}
}

func TestInitSetsUpAnArgoCDRepository(t *testing.T) {
	inDirectory(t, argoRepository())
	wantParts(t, run(t, "lint", "--offline").err, "This is an Argo CD repository, which starts at root")
	wantParts(t, run(t, "init").out, "Use --path root", "mainstay lock root", "mainstay secret create db -n api")
	wantParts(t, run(t, "lint", "--offline").err, "Check it with `mainstay lint root`")
	settings := textOfFile(t, "root/mainstay.yaml")
	wantParts(t, settings, "- https://example.com/ops.git", "ceph: local", "- 192.0.2.8/29", "- web\n",
		"kind: ReplicationSource} # it makes no backup")
	wantParts(t, textOfFile(t, "root/.mainstayignore"), "/package.json")

	wantParts(t, run(t, "init").out, "is up to date")
	if again := textOfFile(t, "root/mainstay.yaml"); again != settings {
		t.Errorf("the second run has changed the file:\n%s", cmp.Diff(settings, again))
	}

	var report lint.Report
	if err := json.Unmarshal([]byte(run(t, "lint", "--offline", "root", "-o", "json").out), &report); err != nil {
		t.Fatal(err)
	}
	got := map[string]string{}
	for _, app := range report.Applications {
		got[app.Name] = string(app.Status)
	}
	want := map[string]string{
		"web": "Runs", "api": "NeedsSecret", "edge": "BuiltIn",
		"lb": "BuiltIn", "pg": "CannotRun", "wiki": "NotFetched",
	}
	if diff := cmp.Diff(want, got); diff != "" || len(report.Declared) == 0 {
		t.Errorf("%d objects; statuses -want +got:\n%s", len(report.Declared), diff)
	}
	wantParts(t, run(t, "lint", "--offline", "root").err, "6 applications: runs 1, not fetched 1, needs a Secret 1")

	rendered := run(t, "render", "--offline", "root", "--application", "web").out
	wantParts(t, rendered, "kind: Pod", "word: (hidden)")
	if strings.Contains(rendered, "aHVudGVyMg") || strings.Contains(rendered, "name: api") {
		t.Errorf("render shows a Secret's value, or another application:\n%s", rendered)
	}
}

func TestInitKeepsSettingsAndLeavesGuardsToTheUser(t *testing.T) {
	inDirectory(t, map[string]string{
		"mainstay.yaml": "apiVersion: mainstay.dev/v1alpha1\nkind: Cluster\nmetadata: {name: home}\n" +
			"spec:\n  # Ada's choice\n  namespaces: [own]\n",
		"a.yaml": "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: shop}}\n---\n" +
			"{apiVersion: cilium.io/v2, kind: CiliumNetworkPolicy, metadata: {name: deny}}\n---\n" +
			"{apiVersion: kyverno.io/v1, kind: ClusterPolicy, metadata: {name: add-auth}}\n",
	})
	wantParts(t, run(t, "init").out, "CiliumNetworkPolicy is not enforced", "ClusterPolicy is not", "auth-url")
	settings := textOfFile(t, "mainstay.yaml")
	wantParts(t, settings, "name: home", "# Ada's choice", "[own, shop]")
	if strings.Contains(settings, "Policy") {
		t.Errorf("a policy is skipped:\n%s", settings)
	}
}

func TestInitListsSeveralClusters(t *testing.T) {
	app := argoApplication("web", "repoURL: 'https://example.com/ops.git', path: web")
	inDirectory(t, map[string]string{"clusters/a/app.yaml": app, "clusters/b/app.yaml": app})
	got := run(t, "init")
	if wantParts(t, got.err, "mainstay init clusters/a", "mainstay init clusters/b"); got.code != 1 {
		t.Errorf("code %d, want 1", got.code)
	}
}

func TestInitWritesAnExampleIntoAnEmptyDirectory(t *testing.T) {
	inDirectory(t, nil)
	wantParts(t, run(t, "init").out, "Wrote web.yaml")
	wantParts(t, run(t, "lint").err, "3 objects in 2 files, no problems")
}

func TestInitFindsOwnAddressInChartOfApplications(t *testing.T) {
	inDirectory(t, map[string]string{
		"root/Chart.yaml":  "apiVersion: v2\nname: root\nversion: 1.0.0\n",
		"root/values.yaml": "repo: https://example.com/ops.git\n",
		"root/templates/apps.yaml": argoApplication("web", "repoURL: '{{ .Values.repo }}', path: apps/web") +
			argoApplication("other", "repoURL: 'https://example.com/other.git', path: deploy"),
		"apps/web/a.yaml": podRunning("web", "web", ""),
	})
	got := run(t, "init")
	settings := textOfFile(t, "root/mainstay.yaml")
	if !strings.Contains(settings, "- https://example.com/ops.git") || strings.Contains(settings, "other.git") {
		t.Errorf("%+v, settings:\n%s", got, settings)
	}
}

// ownRepository has an application that refers to the repository by an address that mainstay.yaml does not list.
func ownRepository(url string) map[string]string {
	return map[string]string{
		"root/mainstay.yaml": "{apiVersion: mainstay.dev/v1alpha1, kind: Cluster, metadata: {name: c}, " +
			"spec: {namespaces: [argocd, web]}}",
		"root/apps.yaml":  argoApplication("web", "repoURL: '"+url+"', path: apps/web"),
		"apps/web/a.yaml": podRunning("web", "web", ""),
	}
}

func TestP8CommandsTakeGitRemotesForOwnAddress(t *testing.T) {
	inDirectory(t, ownRepository("https://example.com/ops.git"))
	repo, err := git.PlainInit(".", false)
	if err == nil {
		_, err = repo.CreateRemote(&config.RemoteConfig{Name: "upstream", URLs: []string{"git@example.com:ops"}})
	}
	if err != nil {
		t.Fatal(err)
	}
	for _, command := range []string{"lint", "render", "lock"} {
		if got := run(t, command, "--offline", "root"); got.code != 0 {
			t.Errorf("%s: %+v", command, got)
		}
	}
}
