package cli

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/history"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// commitAs commits files as author, at the given hour of a fixed day, and returns the commit. Empty content deletes a
// file.
func commitAs(t *testing.T, repo *git.Repository, hours int, author string, files map[string]string) string {
	t.Helper()
	tree, err := repo.Worktree()
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		if text == "" {
			err = os.Remove(name)
		} else {
			writeFile(t, name, text)
		}
		if err != nil {
			t.Fatal(err)
		}
		if _, err := tree.Add(name); err != nil {
			t.Fatal(err)
		}
	}
	who := &gitobject.Signature{
		Name:  author,
		Email: strings.ToLower(author) + "@example.org",
		When:  time.Date(2026, 5, 1, hours, 0, 0, 0, time.UTC),
	}
	hash, err := tree.Commit("Change by "+author, &git.CommitOptions{Author: who})
	if err != nil {
		t.Fatal(err)
	}
	return hash.String()
}

// emptyRepository creates a repository in the current directory.
func emptyRepository(t *testing.T) *git.Repository {
	t.Helper()
	t.Chdir(t.TempDir())
	repo, err := git.PlainInit(".", false)
	if err != nil {
		t.Fatal(err)
	}
	return repo
}

const (
	webV1 = `apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: 2
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      containers:
      - name: web
        image: web:1
`
	secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: key}\nstringData:\n  user: ada\n  word: hunter1\n"
)

var (
	webV2 = strings.Replace(webV1, "web:1", "web:2", 1)
	webV3 = strings.Replace(webV2, "replicas: 2", "replicas: 5", 1)
)

// runOffline runs a command without a cluster.
func runOffline(t *testing.T, args ...string) outcome {
	t.Helper()
	return run(t, append(args, "--path", ".", "--kubeconfig", "/nonexistent")...)
}

func TestDiffShowsFieldLocations(t *testing.T) {
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	repo := emptyRepository(t)
	first := commitAs(t, repo, 1, "Ada", map[string]string{
		"web.yaml": webV1, "key.yaml": secret, "old.yaml": configMap("old", "x"), "same.yaml": configMap("same", "x"),
	})
	commitAs(t, repo, 2, "Bob", map[string]string{
		"web.yaml": "# more\n" + webV3, "key.yaml": strings.Replace(secret, "hunter1", "hunter2", 1),
		"old.yaml": "", "new.yaml": configMap("new", "x"), "same.yaml": "", "moved.yaml": configMap("same", "x"),
	})
	got := runOffline(t, "diff", first, "HEAD")
	if got.code != 1 {
		t.Errorf("code %d, stderr %q", got.code, got.err)
	}
	_, text, _ := strings.Cut(got.out, "\n")
	if strings.Contains(got.out, "hunter") {
		t.Error("the value of a Secret is shown")
	}
	if got := runOffline(t, "diff", "HEAD", "HEAD"); got.code != 0 || !strings.Contains(got.out, "No differences") {
		t.Errorf("a commit and itself: %+v", got)
	}
	if got := runOffline(t, "diff", "HEAD",
		"nowhere"); got.code != 2 || !strings.Contains(got.err, `"nowhere" is not a`) {
		t.Errorf("an unknown commit: %+v", got)
	}
	t.Chdir(here)
	golden(t, "diff", text)
}

// blameByField returns who set each field, as author@path:line.
func blameByField(t *testing.T, got outcome) map[string]string {
	t.Helper()
	var fields []history.BlamedField
	if err := json.Unmarshal([]byte(got.out), &fields); err != nil {
		t.Fatalf("%v: %+v", err, got)
	}
	who := map[string]string{}
	for _, f := range fields {
		who[f.Field] = output.AuthorName(f.Author) + "@" + f.Path + ":" +
			strings.TrimSpace(output.TableCellText(float64(f.Line)))
	}
	return who
}

func TestBlameNamesTheCommitOfEachField(t *testing.T) {
	repo := emptyRepository(t)
	commitAs(t, repo, 1, "Ada", map[string]string{"web.yaml": webV1, "key.yaml": secret})
	commitAs(t, repo, 2, "Bob", map[string]string{"web.yaml": webV2})
	commitAs(t, repo, 3, "Eve", map[string]string{"web.yaml": "", "apps/web.yaml": webV3})
	got := blameByField(t, runOffline(t, "blame", "deploy/web", "--at", "HEAD", "-o", "json"))
	want := map[string]string{
		"apiVersion":                             "Ada@apps/web.yaml:1",
		"kind":                                   "Ada@apps/web.yaml:2",
		"metadata.name":                          "Ada@apps/web.yaml:3",
		"spec.replicas":                          "Eve@apps/web.yaml:5",
		"spec.selector.matchLabels.app":          "Ada@apps/web.yaml:6",
		"spec.template.metadata.labels.app":      "Ada@apps/web.yaml:8",
		"spec.template.spec.containers[0].name":  "Ada@apps/web.yaml:11",
		"spec.template.spec.containers[0].image": "Bob@apps/web.yaml:12",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	for field, want := range map[string]string{
		"spec.template.spec.containers[0].image":        "Bob",
		"spec.template.spec.containers[name=web].image": "Bob",
		"spec.replicas": "Eve",
	} {
		got := blameByField(t, runOffline(t, "blame", "deploy/web", field, "--at", "HEAD", "-o", "json"))
		for _, who := range got {
			if len(got) != 1 || !strings.HasPrefix(who, want+"@") {
				t.Errorf("%s: %v, want %s", field, got, want)
			}
		}
	}
	got = blameByField(t, runOffline(t, "blame", "secret/key", "data.word", "--at", "HEAD", "-o", "json"))
	if got["data.word"] != "Ada@key.yaml:6" {
		t.Errorf("a value in stringData: %v", got)
	}
}

func TestBlameUsesNewestLineOfMultilineValue(t *testing.T) {
	const text = "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n" +
		"  conf: |\n    one\n\n    two\n  last: x\n"
	repo := emptyRepository(t)
	commitAs(t, repo, 1, "Ada", map[string]string{"a.yaml": text})
	commitAs(t, repo, 2, "Bob", map[string]string{"a.yaml": strings.Replace(text, "two", "three", 1)})
	last := strings.NewReplacer("two", "three", ": x", ": z").Replace(text)
	commitAs(t, repo, 3, "Eve", map[string]string{"a.yaml": last})
	got := blameByField(t, runOffline(t, "blame", "cm/a", "data", "--at", "HEAD", "-o", "json"))
	if diff := cmp.Diff(map[string]string{"data.conf": "Bob@a.yaml:5", "data.last": "Eve@a.yaml:9"}, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestBlameFollowsPatches(t *testing.T) {
	repo := emptyRepository(t)
	commitAs(t, repo, 1, "Ada", map[string]string{
		"base/web.yaml":           webV1,
		"base/kustomization.yaml": "resources: [web.yaml]\n",
	})
	commitAs(t, repo, 2, "Bob", map[string]string{
		"prod/kustomization.yaml": "resources: [../base]\npatches:\n- path: more.yaml\n",
		"prod/more.yaml": "apiVersion: apps/v1\nkind: Deployment\nmetadata: {name: web}\n" +
			"spec:\n  replicas: 9\n",
	})
	got := blameByField(t, runOffline(t, "blame", "deploy/web", "spec", "--at", "HEAD", "-o", "json"))
	if got["spec.replicas"] != "Bob@prod/more.yaml:5" ||
		got["spec.template.spec.containers[0].image"] != "Ada@base/web.yaml:12" {
		t.Errorf("%v", got)
	}
}

func TestBlameExplainsUnknownFields(t *testing.T) {
	repo := emptyRepository(t)
	commitAs(t, repo, 1, "Ada", map[string]string{"web.yaml": webV1})
	for args, want := range map[string]string{
		"deploy/web spec.replica":                     "mean spec.replicas?\nspec has replicas, selector, template\n",
		"deploy/web spec.replicas.x":                  "spec.replicas is a single value\n",
		"deploy/web nothing":                          "It has apiVersion, kind, metadata, spec\n",
		"deploy/web spec.strategy":                    "spec.strategy of deployment/web: it has its default value\n",
		"deploy/web spec.template.spec.containers[3]": "spec.template.spec.containers has [0]\n",
		"deploy/db": "does not declare deployment/db in namespace default\n",
	} {
		got := runOffline(t, append([]string{"blame", "--at", "HEAD"}, strings.Fields(args)...)...)
		if got.code != 1 || !strings.HasSuffix(got.err, want) {
			t.Errorf("%s: code %d, stderr %q, want %q", args, got.code, got.err, want)
		}
	}
}

// objectChanges returns the authors and actions of the commits that `history` prints.
func objectChanges(t *testing.T, got outcome) (all []string) {
	t.Helper()
	var commits []history.ObjectCommit
	if err := json.Unmarshal([]byte(got.out), &commits); err != nil {
		t.Fatalf("%v: %+v", err, got)
	}
	for _, c := range commits {
		all = append(all, output.AuthorName(c.Author)+": "+history.ChangeText(c.ObjectDifference))
	}
	return all
}

func TestHistoryFollowsMovedObject(t *testing.T) {
	repo := emptyRepository(t)
	commitAs(t, repo, 1, "Zoe", map[string]string{"other.yaml": configMap("other", "x")})
	commitAs(t, repo, 2, "Ada", map[string]string{"web.yaml": webV1})
	commitAs(t, repo, 3, "Zoe", map[string]string{"other.yaml": configMap("other", "z")})
	commitAs(t, repo, 4, "Bob", map[string]string{"web.yaml": webV2})
	commitAs(t, repo, 5, "Zoe", map[string]string{"web.yaml": "", "apps/all.yaml": "# all\n---\n" + webV2})
	commitAs(t, repo, 6, "Zoe", map[string]string{"apps/all.yaml": "kind: Nonsense\n"})
	commitAs(t, repo, 7, "Eve", map[string]string{"apps/all.yaml": webV3})
	commitAs(t, repo, 8, "Ada", map[string]string{".mainstayignore": "apps\n"})
	const image = "spec.template.spec.containers[name=web].image"
	want := []string{
		"Ada: deleted from apps/all.yaml:1",
		"Eve: spec.replicas 2 → 5",
		"Bob: " + image + ` "web:1" → "web:2"`,
		"Ada: created in web.yaml:1",
	}
	all := objectChanges(t, runOffline(t, "history", "deploy/web", "--at", "HEAD", "-o", "json"))
	if diff := cmp.Diff(want, all); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	got := objectChanges(t, runOffline(t, "history", "deploy/web", "--at", "HEAD~1", "--limit", "1", "-o", "json"))
	if diff := cmp.Diff(want[1:2], got); diff != "" {
		t.Errorf("limited (-want +got):\n%s", diff)
	}
	if got := runOffline(t, "history", "deploy/none", "--at", "HEAD"); got.code != 1 {
		t.Errorf("an object that never was: %+v", got)
	}
}

func TestHistoryStartsWhenFileIsUnignored(t *testing.T) {
	repo := emptyRepository(t)
	commitAs(t, repo, 1, "Ada", map[string]string{
		"apps/web.yaml": webV1, "other.yaml": configMap("other", "x"), ".mainstayignore": "apps\n",
	})
	commitAs(t, repo, 2, "Bob", map[string]string{".mainstayignore": ""})
	got := objectChanges(t, runOffline(t, "history", "deploy/web", "--at", "HEAD", "-o", "json"))
	if diff := cmp.Diff([]string{"Bob: created in apps/web.yaml:1"}, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestHistoryNamesTheCommitOfAMergedBranch(t *testing.T) {
	repo := emptyRepository(t)
	base := commitAs(t, repo, 1, "Ada", map[string]string{"web.yaml": webV1})
	branch := commitAs(t, repo, 2, "Bob", map[string]string{"web.yaml": webV2})
	tree, err := repo.Worktree()
	if err != nil {
		t.Fatal(err)
	}
	if err := tree.Reset(&git.ResetOptions{Commit: plumbing.NewHash(base), Mode: git.HardReset}); err != nil {
		t.Fatal(err)
	}
	trunk := commitAs(t, repo, 3, "Zoe", map[string]string{"other.yaml": configMap("other", "x")})
	writeFile(t, "web.yaml", webV2)
	if _, err := tree.Add("web.yaml"); err != nil {
		t.Fatal(err)
	}
	who := &gitobject.Signature{Name: "Merger", When: time.Date(2026, 5, 2, 0, 0, 0, 0, time.UTC)}
	parents := []plumbing.Hash{plumbing.NewHash(trunk), plumbing.NewHash(branch)}
	if _, err := tree.Commit("Merge", &git.CommitOptions{Author: who, Parents: parents}); err != nil {
		t.Fatal(err)
	}
	got := objectChanges(t, runOffline(t, "history", "deploy/web", "--at", "HEAD", "-o", "json"))
	if len(got) != 2 || !strings.HasPrefix(got[0], "Bob: ") || !strings.HasPrefix(got[1], "Ada: created") {
		t.Errorf("%q", got)
	}
}

func TestHistoryIncludesKustomizeInputs(t *testing.T) {
	repo := emptyRepository(t)
	commitAs(t, repo, 1, "Ada", map[string]string{
		"web.yaml":           webV1 + "        envFrom: [{configMapRef: {name: conf}}]\n",
		"conf.txt":           "one",
		"kustomization.yaml": "resources: [web.yaml]\nconfigMapGenerator:\n- {name: conf, files: [conf.txt]}\n",
	})
	commitAs(t, repo, 2, "Bob", map[string]string{"conf.txt": "two"})
	got := objectChanges(t, runOffline(t, "history", "deploy/web", "--at", "HEAD", "-o", "json"))
	if len(got) != 2 || !strings.HasPrefix(got[0], "Bob: spec.template.spec.containers") {
		t.Errorf("%q", got)
	}
}

func TestGetAtCommit(t *testing.T) {
	repo := emptyRepository(t)
	commitAs(t, repo, 1, "Ada", map[string]string{"web.yaml": webV1, "key.yaml": secret})
	commitAs(t, repo, 2, "Bob", map[string]string{"web.yaml": webV2, "cm.yaml": configMap("a", "b")})
	for args, want := range map[string]string{
		"deploy":                "NAME   READY   UP-TO-DATE   AVAILABLE   AGE\nweb\n",
		"deploy,secret -o name": "deployment.apps/web\nsecret/key\n",
		"cm":                    "",
		"deploy web -o yaml":    "image: web:1\n",
		"secret key -o yaml":    "metadata:\n  name: key\n  namespace: default\n",
		"deploy -A -o wide":     "web:1",
		"deploy -l app=x":       "",
	} {
		got := runOffline(t, append([]string{"get", "--at", "HEAD~1"}, strings.Fields(args)...)...)
		if got.code != 0 || !strings.Contains(got.out, want) || want == "" && got.out != "" {
			t.Errorf("%s: code %d, %q %q, want %q", args, got.code, got.out, got.err, want)
		}
		if strings.Contains(got.out, "hunter") || strings.Contains(got.out, "aHVudGVy") {
			t.Errorf("%s shows the value of a Secret:\n%s", args, got.out)
		}
	}
	for _, form := range []string{"", "yaml", "name"} {
		got := runOffline(t, "get", "cm", "a", "--at", "HEAD~1", "-o", form)
		if got.code != 1 || !strings.Contains(got.err, "does not declare configmap/a in namespace default") {
			t.Errorf("-o %s of what is not there yet: %+v", form, got)
		}
	}
}

func TestBlameAndHistoryDefaultToActiveCommit(t *testing.T) {
	repo := emptyRepository(t)
	first := commitAs(t, repo, 1, "Ada", map[string]string{"deploy/web.yaml": webV1})
	commitAs(t, repo, 2, "Bob", map[string]string{"deploy/web.yaml": webV2})
	cluster := clitest.ClusterAt(first, first[:12])
	cluster.Status.Path = "deploy"
	c := startCluster(t, cluster, clitest.Revision(first, 1, object.RevisionConverged), clitest.Deployment("web", 1, 1))
	const image = "spec.template.spec.containers[0].image"
	blamed := blameByField(t, c.run(t, "blame", "deploy/web", image, "-o", "json"))
	if blamed[image] != "Ada@deploy/web.yaml:12" {
		t.Errorf("blame: %v", blamed)
	}
	if got := objectChanges(t, c.run(t, "history", "deploy/web", "-o", "json")); len(got) != 1 {
		t.Errorf("history: %q", got)
	}
	t.Chdir(t.TempDir())
	const noClone = "not in a Git repository: run this command in a clone of the cluster's repository"
	if got := c.run(t, "blame", "deploy/web"); got.code != 2 || !strings.Contains(got.err, noClone) {
		t.Errorf("outside of a repository: %+v", got)
	}
}
