package volume

import (
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// tree has the content of files by path. A link's content is "@TARGET".
type tree map[string]string

func (files tree) writeTo(t *testing.T, dir string) {
	t.Helper()
	for name, text := range files {
		path := filepath.Join(dir, name)
		check(t, os.MkdirAll(filepath.Dir(path), 0o755))
		check(t, os.RemoveAll(path))
		if target, isLink := strings.CutPrefix(text, "@"); isLink {
			check(t, os.Symlink(target, path))
		} else {
			check(t, os.WriteFile(path, []byte(text), 0o644))
		}
	}
}

// treeOf returns the files in a directory, without the index. Saved ones are below "saved".
func treeOf(t *testing.T, dir string) tree {
	t.Helper()
	files := tree{}
	check(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || name == indexFile {
			return err
		}
		text, _ := os.ReadFile(filepath.Join(dir, name))
		if target, err := os.Readlink(filepath.Join(dir, name)); err == nil {
			text = []byte("@" + target)
		}
		if parts := strings.SplitN(name, "/", 3); parts[0] == savedFiles {
			name = "saved/" + parts[2]
		}
		files[name] = string(text)
		return nil
	}))
	return files
}

// checkOut updates a directory to a commit.
func checkOut(t *testing.T, dir string, commit tree, except ...string) {
	t.Helper()
	from := ""
	if commit != nil {
		from = t.TempDir()
		commit.writeTo(t, from)
	}
	c, err := OpenCheckout(dir)
	check(t, err)
	defer c.Close()
	check(t, c.Update(from, except, time.Now()))
}

func TestP13CheckoutFollowsGitAndKeepsData(t *testing.T) {
	for name, tc := range map[string]struct{ first, written, second, want tree }{
		"added, changed and removed": {
			first:   tree{"a": "1", "d/b": "1", "link": "@a"},
			written: tree{"db": "rows"},
			second:  tree{"a": "2", "e/c": "2", "link": "@e/c"},
			want:    tree{"a": "2", "e/c": "2", "link": "@e/c", "db": "rows"},
		},
		"the service's edit stays": {
			first:   tree{"a": "1"},
			written: tree{"a": "own"},
			second:  tree{"a": "1", "b": "2"},
			want:    tree{"a": "own", "b": "2"},
		},
		"both change a file": {
			first:   tree{"a": "1"},
			written: tree{"a": "x"},
			second:  tree{"a": "2"},
			want:    tree{"a": "2", "saved/a": "x"},
		},
		"Git removes an edited file": {
			first:   tree{"a": "1"},
			written: tree{"a": "x"},
			want:    tree{"a": "x"},
		},
		"Git adds what the service has written": {
			written: tree{"a": "same", "b": "own", "dir/db": "rows", "file": "own"},
			second:  tree{"a": "same", "b": "2", "dir": "2", "file/c": "2"},
			want: tree{
				"a": "same", "b": "2", "dir": "2", "file/c": "2",
				"saved/b": "own", "saved/dir/db": "rows", "saved/file": "own",
			},
		},
		"a file and a directory swap": {
			first:  tree{"a": "1", "b/c": "1"},
			second: tree{"a/c": "2", "b": "2"},
			want:   tree{"a/c": "2", "b": "2"},
		},
		"a damaged index": {
			first:   tree{"a": "1", "b": "1"},
			written: tree{indexFile: "{"},
			second:  tree{"a": "2"},
			want:    tree{"a": "2", "b": "1", "saved/a": "1"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			checkOut(t, dir, tc.first)
			tc.written.writeTo(t, dir)
			for range 2 {
				checkOut(t, dir, tc.second)
				if diff := cmp.Diff(tc.want, treeOf(t, dir)); diff != "" {
					t.Errorf("files (-want +got):\n%s", diff)
				}
			}
		})
	}
}

func TestP13CheckoutOfRevertBringsBackCoveredData(t *testing.T) {
	dir, data := t.TempDir(), tree{"d/settings": "own"}
	data.writeTo(t, dir)
	for _, commit := range []tree{{"d/settings": "1", "e/x": "1"}, {"d/settings": "2"}, nil} {
		checkOut(t, dir, commit)
	}
	entries, _ := os.ReadDir(dir)
	if diff := cmp.Diff(data, treeOf(t, dir)); diff != "" || len(entries) != 1 {
		t.Errorf("the directory has %v (-want +got):\n%s", entries, diff)
	}
}

func TestCheckoutRestoresDeletedFileAndSkipsExceptions(t *testing.T) {
	dir, commit := t.TempDir(), tree{"a": "1", "d/.env": "secret"}
	checkOut(t, dir, commit, "d/.env")
	check(t, os.Remove(filepath.Join(dir, "a")))
	checkOut(t, dir, commit, "d/.env")
	if diff := cmp.Diff(tree{"a": "1"}, treeOf(t, dir)); diff != "" {
		t.Errorf("files (-want +got):\n%s", diff)
	}
}

func TestCheckoutStaysInsideItsDirectory(t *testing.T) {
	dir, outside := t.TempDir(), t.TempDir()
	others := tree{"a": "1", "b": "1"}
	others.writeTo(t, outside)
	checkOut(t, dir, tree{"d/a": "1", "d/b": "1"})
	tree{"d": "@" + outside, savedFiles: "@" + outside, "c": "@" + outside + "/a"}.writeTo(t, dir)
	check(t, syscall.Mkfifo(filepath.Join(dir, "pipe"), 0o600))
	checkOut(t, dir, tree{"d/a": "2", "c": "2", "pipe": "2"})
	if diff := cmp.Diff(others, treeOf(t, outside)); diff != "" {
		t.Errorf("files outside (-want +got):\n%s", diff)
	}
	if got, err := os.ReadFile(filepath.Join(dir, "d/a")); string(got) != "2" {
		t.Errorf("d/a has %q, %v", got, err)
	}
}

func TestFoldersOfAContainerArePreparedOnce(t *testing.T) {
	v, calls := ForPod(nil, t.TempDir()), 0
	for _, result := range []error{fs.ErrInvalid, nil, nil} {
		_ = v.PrepareFoldersOnce("app", func() error {
			calls++
			return result
		})
	}
	if calls != 2 {
		t.Errorf("%d calls, want one that fails and one that succeeds", calls)
	}
}
