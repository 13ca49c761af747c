// Package loadtest holds the manifests, repositories and assertions that the tests of load and its packages share.
package loadtest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// Load loads files with a new Loader, and returns the problems as text.
func Load(t *testing.T, files map[string]string) (load.Set, []string) {
	t.Helper()
	tree := make(map[string][]byte)
	for name, text := range files {
		tree[name] = []byte(text)
	}
	var l load.Loader
	set, problems, err := l.Load(t.Context(), load.Files(tree, ""))
	if err != nil {
		t.Fatal(err)
	}
	var lines []string
	for _, p := range problems {
		lines = append(lines, p.String())
	}
	return set, lines
}

// ProblemsOf returns the problems of a tree, one per line.
func ProblemsOf(t *testing.T, files map[string]string) string {
	t.Helper()
	_, problems := Load(t, files)
	return strings.Join(append(problems, ""), "\n")
}

// Describe returns the problems and objects that Load finds in a tree, as text.
func Describe(t testing.TB, l *load.Loader, tree load.Tree) string {
	set, problems, err := l.Load(t.Context(), tree)
	if err != nil {
		t.Fatal(err)
	}
	var b strings.Builder
	for _, p := range problems {
		fmt.Fprintln(&b, p)
	}
	for _, o := range set.Objects {
		fmt.Fprintf(&b, "%s:%d: %s\n", o.Path, o.Line, o.Declared)
	}
	return b.String()
}

// LoadCommit loads a commit, which must declare want objects.
func LoadCommit(b *testing.B, l *load.Loader, r *Repo, commit plumbing.Hash, want int) {
	b.Helper()
	tree, err := load.Git(r.Store, commit, "")
	if err != nil {
		b.Fatal(err)
	}
	set, problems, err := l.Load(b.Context(), tree)
	if err != nil || len(problems) > 0 || len(set.Objects) != want {
		b.Fatalf("%d objects, %v, %v", len(set.Objects), problems, err)
	}
}
