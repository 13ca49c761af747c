package filetree_test

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

// writeFiles writes files into a new directory.
func writeFiles(t *testing.T, files map[string]string) string {
	t.Helper()
	dir := t.TempDir()
	for name, text := range files {
		file := filepath.Join(dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// describeDir returns the problems and objects of a directory on disk.
func describeDir(t *testing.T, dir string) string {
	t.Helper()
	tree, err := load.Dir(dir, "given/dir")
	if err != nil {
		t.Fatal(err)
	}
	return loadtest.Describe(t, &load.Loader{}, tree)
}

// P8: lint reads a directory as a server reads the same files in a commit.
func TestDirIsReadLikeCommit(t *testing.T) {
	files := map[string]string{
		"b.yaml":               loadtest.ConfigMap("b"),
		"apps/deep/a.yaml":     loadtest.ConfigMap("a"),
		"apps/deep/c/c.yaml":   loadtest.ConfigMap("c"),
		"apps/deep/README.md":  "text",
		"apps/skipped.yaml":    "kind: [",
		"apps/.mainstayignore": "skipped.yaml\n",
		".hidden/broken.yaml":  "kind: [",
	}
	committed := map[string]string{}
	for name, text := range files {
		committed["given/dir/"+name] = text
	}
	r := loadtest.NewRepo(t)
	want := loadtest.Describe(t, &load.Loader{}, r.At(r.Files(committed), "given/dir"))
	got := describeDir(t, writeFiles(t, files))
	if diff := cmp.Diff(want, got); diff != "" || strings.Count(got, "\n") != 3 {
		t.Errorf("-commit +directory:\n%s", diff)
	}
}

func TestDirWithSpecialFiles(t *testing.T) {
	dir := writeFiles(t, map[string]string{
		"a.yaml":          loadtest.ConfigMap("a"),
		"clone/.git/HEAD": "",
		"large.yaml":      "#" + strings.Repeat("x", limits.FileBytes),
	})
	for link, target := range map[string]string{"link.yaml": "a.yaml", "linked": ".", "up": "../x", "text": "README"} {
		if err := os.Symlink(target, filepath.Join(dir, link)); err != nil {
			t.Fatal(err)
		}
	}
	for _, pipe := range []string{"pipe", "pipe.yaml"} {
		if err := syscall.Mkfifo(filepath.Join(dir, pipe), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want := []string{
		"given/dir/clone/.git: is a repository of its own, and Git does not store nested repositories: " +
			"lint it separately",
		"given/dir/large.yaml:1:1: is 8388609 bytes; the limit for a file is 8388608: split it",
		"given/dir/pipe.yaml: is neither a file nor a directory",
		"given/dir/up: the symbolic link given/dir/up leaves the repository: " +
			"point it at a relative path in Git, or name its target instead; " +
			"if it leads to no manifests, list it in .mainstayignore",
	}
	got := strings.Split(strings.TrimSpace(describeDir(t, dir)), "\n")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestDirRejectsFile(t *testing.T) {
	dir := writeFiles(t, map[string]string{"a.yaml": loadtest.ConfigMap("a")})
	_, err := load.Dir(filepath.Join(dir, "a.yaml"), "")
	if err == nil || !strings.Contains(err.Error(), "a.yaml is a file") {
		t.Errorf("a file: %v", err)
	}
	if _, err := load.Dir(filepath.Join(dir, "gone"), ""); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing directory: %v", err)
	}
}

func TestHasManifests(t *testing.T) {
	for name, want := range map[string]bool{
		"a.yaml":           true,
		"deep/er/b.JSON":   true,
		"README.md":        false,
		".hidden/a.yaml":   false,
		"ignored/a.yaml":   false,
		"bad\\name/README": true, // a problem, which Load reports
	} {
		tree := load.Files(map[string][]byte{name: nil, ".mainstayignore": []byte("ignored/\n")}, "")
		if got, err := load.HasManifests(t.Context(), tree); got != want || err != nil {
			t.Errorf("%s: %t, %v", name, got, err)
		}
	}
}

func TestIgnoreFileSizeIsLimited(t *testing.T) {
	rules := func(n int) []string {
		text := "b.yaml\n" + strings.Repeat("#", n-len("b.yaml\n"))
		_, problems := loadtest.Load(t, map[string]string{".mainstayignore": text,
			"a.yaml": loadtest.ConfigMap("a"), "b.yaml": "x"})
		return problems
	}
	if problems := rules(limits.IgnoreBytes); len(problems) > 0 {
		t.Errorf("the largest file: %q", problems)
	}
	want := ".mainstayignore: is 65537 bytes; at most 65536 are read"
	if problems := rules(limits.IgnoreBytes + 1); len(problems) != 2 || problems[0] != want {
		t.Errorf("one byte more: %q", problems)
	}
}
