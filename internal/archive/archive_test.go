package archive

import (
	"archive/tar"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/internal/agekey"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func newKey() (*agekey.Key, string) {
	key, secret, err := agekey.Generate()
	return must(key, err), secret
}

// directory creates a directory with empty files, except that a file called db holds a value.
func directory(t *testing.T, names ...string) string {
	t.Helper()
	files := fstest.MapFS{}
	for _, name := range names {
		files[name] = &fstest.MapFile{}
		if filepath.Base(name) == "db" {
			files[name].Data = []byte("value")
		}
	}
	dir := t.TempDir()
	return must(dir, os.CopyFS(dir, files))
}

// mustHoldOnlyArchive checks that parent holds only the archive of old/raft/db, and that key opens it.
func mustHoldOnlyArchive(t *testing.T, parent string, key *agekey.Key) {
	t.Helper()
	path := filepath.Join(parent, "old"+Suffix)
	if diff := cmp.Diff([]string{path}, must(filepath.Glob(parent+"/*"))); diff != "" {
		t.Fatal(diff)
	}
	file := must(os.Open(path))
	defer file.Close()
	files, got := tar.NewReader(must(key.NewFileReader(file))), map[string]string{}
	for header, err := files.Next(); !errors.Is(err, io.EOF); header, err = files.Next() {
		got[must(header, err).Name] = string(must(io.ReadAll(files)))
	}
	if diff := cmp.Diff(map[string]string{"raft/": "", "raft/db": "value"}, got); diff != "" {
		t.Error(diff)
	}
}

func TestEncryptAllContinuesAfterCrash(t *testing.T) {
	key, _ := newKey()
	for name, files := range map[string][]string{
		"not begun":          {"old/raft/db"},
		"archive unfinished": {"old/raft/db", "old.tar.age.tmp"},
	} {
		t.Run(name, func(t *testing.T) {
			parent := directory(t, files...)
			must(0, EncryptAll(parent, key))
			mustHoldOnlyArchive(t, parent, key)
			for _, left := range []string{"old/raft/db", "old.tmp/raft/rest"} { // not removed, or only partly
				must(0, os.CopyFS(parent, os.DirFS(directory(t, left))))
				must(0, EncryptAll(parent, key))
				mustHoldOnlyArchive(t, parent, key)
			}
		})
	}
}

func TestEncryptAllFollowsRotation(t *testing.T) {
	old, oldSecret := newKey()
	next, nextSecret := newKey()
	parent := directory(t, "old/raft/db")
	must(0, EncryptAll(parent, old))
	if err := EncryptAll(parent, next); !errors.Is(err, agekey.ErrWrongKey) {
		t.Errorf("without the old key: %v", err)
	}
	mustHoldOnlyArchive(t, parent, old)
	must(0, EncryptAll(parent, must(agekey.Parse([]byte(oldSecret+"\n"+nextSecret)))))
	must(0, EncryptAll(parent, next))
	mustHoldOnlyArchive(t, parent, next)
	if _, _, err := old.DecryptBytes(must(os.ReadFile(parent + "/old" + Suffix))); !errors.Is(err, agekey.ErrWrongKey) {
		t.Errorf("with the old key: %v", err)
	}
}
