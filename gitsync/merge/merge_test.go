package merge_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/object"

	"github.com/mainstay-cluster/mainstay/gitsync/merge"
	"github.com/mainstay-cluster/mainstay/test/tier"
)

// repo is a repository with the branches main and change.
type repo struct {
	t   testing.TB
	dir string
}

func (r repo) git(args ...string) (string, error) {
	cmd := exec.Command("git", args...)
	cmd.Dir = r.dir
	cmd.Env = append(os.Environ(), "GIT_CONFIG_GLOBAL=/dev/null", "GIT_CONFIG_SYSTEM=/dev/null",
		"GIT_TEMPLATE_DIR=", "GIT_CONFIG_PARAMETERS='maintenance.auto=false' 'core.fsync=none'",
		"GIT_AUTHOR_NAME=Ada", "GIT_AUTHOR_EMAIL=a@example.com",
		"GIT_COMMITTER_NAME=Ada", "GIT_COMMITTER_EMAIL=a@example.com")
	out, err := cmd.CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (r repo) must(args ...string) string {
	r.t.Helper()
	out, err := r.git(args...)
	if err != nil {
		r.t.Fatalf("git %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return out
}

// files are the contents of a commit by path.
type files map[string]string

// commit replaces everything in the worktree.
func (r repo) commit(content files) string {
	r.t.Helper()
	r.must("rm", "-rfq", "--ignore-unmatch", ".")
	for name, text := range content {
		file := filepath.Join(r.dir, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			r.t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			r.t.Fatal(err)
		}
	}
	r.must("add", "-A")
	r.must("commit", "-q", "--allow-empty", "-m", "change")
	return r.must("rev-parse", "HEAD")
}

// newDivergedRepo returns a repository whose branches main and change fork from a common commit, and the heads of both.
func newDivergedRepo(t testing.TB, base, ours, theirs files) (r repo, main, change string) {
	r = repo{t, t.TempDir()}
	r.must("init", "-q", "-b", "main")
	r.commit(base)
	r.must("switch", "-q", "-c", "change")
	change = r.commit(theirs)
	r.must("switch", "-q", "main")
	return r, r.commit(ours), change
}

func (r repo) merge(ours, theirs string) (merge.Result, error) {
	r.t.Helper()
	opened, err := git.PlainOpen(r.dir)
	if err != nil {
		r.t.Fatal(err)
	}
	return merge.Commits(r.t.Context(), opened.Storer, plumbing.NewHash(ours), plumbing.NewHash(theirs))
}

// treeOf returns the hash of a merge's tree.
func treeOf(t testing.TB, m merge.Result) string {
	t.Helper()
	c, err := object.GetCommit(m.Objects, m.Commit)
	if err != nil {
		t.Fatal(err)
	}
	return c.TreeHash.String()
}

const ten = "1\n2\n3\n4\n5\n6\n7\n8\n9\n10\n"

func changed(line, to string) string { return strings.Replace(ten, line+"\n", to, 1) }

func TestMergeConflictsMatchGit(t *testing.T) {
	both := func(text string) files { return files{"a": text, "dir/b": "b\n"} }
	for name, tc := range map[string]struct {
		base, ours, theirs files
		conflict           string // the path of the conflicting file
	}{
		"other lines":     {both(ten), both(changed("2", "two\n")), both(changed("8", "eight\n")), ""},
		"the same line":   {both(ten), both(changed("2", "two\n")), both(changed("2", "zwei\n")), "a"},
		"in the same way": {both(ten), both(changed("2", "two\n")), both(changed("2", "two\n")), ""},
		"deleted there":   {both(ten), both(changed("2", "two\n")), files{"dir/b": "b\n"}, "a"},
		"deleted here":    {both(ten), files{"dir/b": "b\n"}, both(changed("2", "two\n")), "a"},
		"a file in a new directory": {both(ten), both(changed("2", "")),
			files{"a": ten, "dir/b": "b\n", "dir/new/c": "c\n"}, ""},
		"added twice":             {files{"a": ten}, files{"a": ten, "x": "1\n"}, files{"a": ten, "x": "2\n"}, "x"},
		"the last directory goes": {both(ten), both(changed("2", "")), files{"a": ten}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r, ours, theirs := newDivergedRepo(t, tc.base, tc.ours, tc.theirs)
			got, err := r.merge(ours, theirs)
			if err != nil {
				t.Fatal(err)
			}
			if tc.conflict != "" {
				if len(got.Conflicts) != 1 || got.Conflicts[0].Path != tc.conflict {
					t.Errorf("conflicts: %v, want one in %s", got.Conflicts, tc.conflict)
				}
				return
			}
			want := r.must("merge-tree", "--write-tree", ours, theirs)
			if len(got.Conflicts) > 0 || treeOf(t, got) != want {
				t.Errorf("conflicts: %v; the tree is not the one that Git makes", got.Conflicts)
			}
		})
	}
}

// Whatever Git merges, Mainstay merges to the same tree, and where Git finds a conflict, so does Mainstay.
func TestRandomMergesMatchGit(t *testing.T) {
	random := rand.New(rand.NewPCG(7, 0))
	edit := func(text string) string {
		lines := strings.SplitAfter(text, "\n")
		for range 1 + random.IntN(3) {
			at := random.IntN(len(lines) - 1)
			switch random.IntN(3) {
			case 0:
				lines[at] = fmt.Sprintf("new %d\n", random.IntN(3))
			case 1:
				lines[at] = ""
			default:
				lines[at] += fmt.Sprintf("more %d\n", random.IntN(3))
			}
		}
		return strings.Join(lines, "")
	}
	merged := 0
	rounds := tier.Size(8, 30)
	for range rounds {
		base := files{"a": ten + ten[2:], "d/b": "x\n" + ten}
		ours := files{"a": edit(base["a"]), "d/b": edit(base["d/b"])}
		theirs := files{"a": edit(base["a"]), "d/b": base["d/b"]}
		r, here, there := newDivergedRepo(t, base, ours, theirs)
		got, err := r.merge(here, there)
		if err != nil {
			t.Fatal(err)
		}
		want, gitErr := r.git("merge-tree", "--write-tree", here, there)
		switch {
		case gitErr != nil && len(got.Conflicts) == 0:
			t.Errorf("Git finds a conflict, Mainstay none:\n%s", r.must("diff", here, there))
		case gitErr == nil && len(got.Conflicts) > 0:
			t.Errorf("Git merges this, Mainstay does not: %v\n%s", got.Conflicts, r.must("diff", here, there))
		case gitErr == nil && treeOf(t, got) != want:
			t.Errorf("the tree is not Git's:\n%s", r.must("diff", want, here))
		case gitErr == nil:
			merged++
		}
	}
	if merged < rounds/6 {
		t.Errorf("only %d of the merges had no conflict", merged)
	}
}

func TestMergeEnforcesLimits(t *testing.T) {
	large := strings.Repeat("0123456789abcdef", merge.MaxBytes/16)
	for name, theirs := range map[string]files{
		"bytes": {"a": ten, "b": large, "c": "c"},
		"depth": {"a": ten, strings.Repeat("d/", 40) + "x": "x"},
	} {
		t.Run(name, func(t *testing.T) {
			r, ours, change := newDivergedRepo(t, files{"a": ten}, files{"a": changed("1", "one\n")}, theirs)
			_, err := r.merge(ours, change)
			if limit := new(merge.LimitError); !errors.As(err, &limit) {
				t.Errorf("error: %v", err)
			}
		})
	}
}

func TestMergeNeedsCommonAncestor(t *testing.T) {
	r, ours, _ := newDivergedRepo(t, files{"a": ten}, files{"a": ten}, files{"a": ten})
	r.must("switch", "-q", "--orphan", "other")
	if _, err := r.merge(ours, r.commit(files{"other": ten})); !errors.Is(err, merge.ErrUnrelated) {
		t.Errorf("error: %v", err)
	}
}
