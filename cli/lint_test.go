package cli

import (
	"encoding/json"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/go-git/go-git/v5"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"

	"github.com/mainstay-cluster/mainstay/cli/lint"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestLint(t *testing.T) {
	for name, want := range map[string]int{"good": 0, "bad": 1} {
		t.Run(name, func(t *testing.T) {
			got := run(t, "lint", filepath.Join("testdata", "lint", name))
			if got.code != want {
				t.Errorf("code %d, want %d", got.code, want)
			}
			golden(t, "lint-"+name, got.out+got.err)
		})
	}
}

func TestLintStructuredOutput(t *testing.T) {
	got := run(t, "lint", "testdata/lint/good", "-o", "json")
	var report lint.Report
	if err := json.Unmarshal([]byte(got.out), &report); err != nil {
		t.Fatalf("%v: %s", err, got.out)
	}
	if want := (lint.Report{Files: 2, Objects: 3, Problems: []object.Problem{}}); !reflect.DeepEqual(report, want) {
		t.Errorf("got %+v, want %+v", report, want)
	}
	got = run(t, "lint", "testdata/lint/bad", "-o", "yaml")
	if got.code != 1 || !strings.Contains(got.out, "path: testdata/lint/bad/apps/web.yaml") {
		t.Errorf("code %d: %s", got.code, got.out)
	}
	if strings.Contains(got.out, "objects: 0") || strings.Contains(got.out, "topsecret") {
		t.Errorf("it counts objects of a bad tree, or shows a Secret: %s", got.out)
	}
}

func TestLintErrors(t *testing.T) {
	for command, want := range map[string]string{
		"lint testdata/none":               "directory testdata/none not found",
		"lint testdata/lint/good/web.yaml": "testdata/lint/good/web.yaml is a file",
		"lint a b": "`mainstay lint` accepts at most one argument, " +
			"the directory to check; got 2",
	} {
		got := run(t, strings.Fields(command)...)
		if got.code != 2 || !strings.Contains(got.err, want) {
			t.Errorf("%s: code %d, stderr %q, want %q", command, got.code, got.err, want)
		}
	}
}

// repository creates a Git repository, commits files in it and changes to its directory.
func repository(t *testing.T, files map[string]string) *git.Repository {
	t.Helper()
	dir := t.TempDir()
	repo, err := git.PlainInit(dir, false)
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(dir)
	commitFiles(t, repo, files)
	return repo
}

func commitFiles(t *testing.T, repo *git.Repository, files map[string]string) {
	t.Helper()
	tree, err := repo.Worktree()
	if err != nil {
		t.Fatal(err)
	}
	for name, text := range files {
		writeFile(t, name, text)
		if _, err := tree.Add(name); err != nil {
			t.Fatal(err)
		}
	}
	who := &gitobject.Signature{Name: "Ada", Email: "ada@example.org", When: time.Now()}
	if _, err := tree.Commit("Change things\n\nfor a reason", &git.CommitOptions{Author: who}); err != nil {
		t.Fatal(err)
	}
}

func writeFile(t *testing.T, name, text string) {
	t.Helper()
	if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
}

func configMap(name, value string) string {
	return "apiVersion: v1\nkind: ConfigMap\nmetadata: {name: " + name + "}\ndata: {k: " + value + "}\n"
}

func TestLintSkipsFilesThatGitIgnores(t *testing.T) {
	repository(t, map[string]string{"deploy/a.yaml": configMap("a", "b"), ".gitignore": "local.yaml\n/deploy/tmp/\n"})
	writeFile(t, "deploy/local.yaml", "kind: Nonsense\n")
	writeFile(t, "deploy/tmp/x.yaml", "kind: Nonsense\n")
	for _, dir := range []string{".", "deploy"} {
		if got := run(t, "lint", dir); got.code != 0 {
			t.Errorf("lint %s: code %d: %s%s", dir, got.code, got.out, got.err)
		}
	}
	writeFile(t, "deploy/tmp/below/y.yaml", "kind: Nonsense\n")
	for _, dir := range []string{"deploy/tmp", "deploy/tmp/below"} {
		if got := run(t, "lint", dir); got.code != 2 || !strings.Contains(got.err, dir+" is ignored by Git") {
			t.Errorf("lint %s: code %d: %s%s", dir, got.code, got.out, got.err)
		}
	}
	writeFile(t, "deploy/seen.yaml", "kind: Nonsense\n")
	if got := run(t, "lint"); got.code != 1 || !strings.HasPrefix(got.out, "deploy/seen.yaml:1:") {
		t.Errorf("code %d: %s%s", got.code, got.out, got.err)
	}
}

func TestLintReportsACloneInsideTheDirectory(t *testing.T) {
	repository(t, map[string]string{"a.yaml": configMap("a", "b")})
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	above, clone := filepath.Split(dir)
	t.Chdir(above)
	if got := run(t, "lint"); got.code != 1 || !strings.Contains(got.out, clone+"/.git: is a repository of its own") {
		t.Errorf("code %d: %s%s", got.code, got.out, got.err)
	}
}

func TestLintNotesFilesThatItSkips(t *testing.T) {
	repository(t, map[string]string{"a.yaml": configMap("a", "b"), "web.yaml.txt": configMap("b", "c")})
	got := run(t, "lint")
	if got.code != 0 || got.out != "" || !strings.HasPrefix(got.err, "web.yaml.txt: note: is skipped") {
		t.Errorf("code %d: %s%s", got.code, got.out, got.err)
	}
	got = run(t, "lint", "-o", "json")
	var report lint.Report
	if err := json.Unmarshal([]byte(got.out), &report); err != nil {
		t.Fatalf("%v: %s", err, got.out)
	}
	if len(report.Notes) != 1 || len(report.Problems) != 0 {
		t.Errorf("code %d: %s%s", got.code, got.out, got.err)
	}
}

func TestLintKustomizationWithBaseInParent(t *testing.T) {
	files := map[string]string{
		"base/kustomization.yaml":      "resources: [a.yaml]\n",
		"base/a.yaml":                  configMap("A", "b"),
		"apps/prod/kustomization.yaml": "resources: [../../base]\n",
	}
	const problem = "base/a.yaml:3:18: metadata.name: "
	repository(t, files)
	if got := run(t, "lint", "apps/prod"); got.code != 1 || !strings.HasPrefix(got.out, problem) {
		t.Errorf("code %d: %s%s", got.code, got.out, got.err)
	}
	t.Chdir(t.TempDir()) // where there is no repository
	for name, text := range files {
		writeFile(t, name, text)
	}
	if got := run(t, "lint", "apps/prod"); got.code != 1 || !strings.HasPrefix(got.out, problem) {
		t.Errorf("without a repository: code %d: %s%s", got.code, got.out, got.err)
	}
	t.Chdir("apps")
	const outside = "prod/kustomization.yaml:1:13: resources[0]: points outside the repository"
	if got := run(t, "lint", "prod"); got.code != 1 || !strings.HasPrefix(got.out, outside) {
		t.Errorf("beside the base: code %d: %s%s", got.code, got.out, got.err)
	}
}
