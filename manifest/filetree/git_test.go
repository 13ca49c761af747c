package filetree_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	"github.com/go-git/go-git/v5/storage/memory"
	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/loadtest"
)

func TestGitTreeBelowPath(t *testing.T) {
	r := loadtest.NewRepo(t)
	root := r.Files(map[string]string{
		"prod/east/a.yaml": loadtest.ConfigMap("a"),
		"prod/west/b.yaml": "kind: [",
		"c.yaml":           "kind: [",
	})
	var l load.Loader
	set, problems, err := l.Load(t.Context(), r.At(root, "/prod/east/"))
	if err != nil || len(problems) > 0 || len(set.Objects) != 1 || set.Objects[0].Path != "prod/east/a.yaml" {
		t.Errorf("set %+v, problems %v, err %v", set, problems, err)
	}
	for _, dir := range []string{"nowhere", "prod/east/a.yaml", "prod/../nowhere", "c.yaml/x"} {
		if _, err := load.Git(r.Store, r.Commit(root), dir); !errors.Is(err, load.ErrNoPath) {
			t.Errorf("path %s: %v", dir, err)
		}
	}
}

// P3: if an object of a commit is missing, the commit must not look like one with fewer files.
func TestGitMissingObjectIsAnError(t *testing.T) {
	gone := plumbing.NewHash("00000000000000000000000000000000000000aa")
	for name, entry := range map[string]loadtest.TreeEntry{
		"blob":   loadtest.NewEntry("b.yaml", filemode.Regular, gone),
		"tree":   loadtest.NewEntry("b", filemode.Dir, gone),
		"ignore": loadtest.NewEntry(".mainstayignore", filemode.Regular, gone),
	} {
		r := loadtest.NewRepo(t)
		good := loadtest.NewEntry("c.yaml", filemode.Regular, r.Blob(loadtest.ConfigMap("c")))
		var l load.Loader
		_, problems, err := l.Load(t.Context(), r.At(r.Tree(entry, good), ""))
		if err == nil || !errors.Is(err, plumbing.ErrObjectNotFound) {
			t.Errorf("%s: problems %v, err %v", name, problems, err)
		}
	}
	r := loadtest.NewRepo(t)
	if _, err := load.Git(r.Store, gone, ""); !errors.Is(err, plumbing.ErrObjectNotFound) {
		t.Errorf("commit: %v", err)
	}
}

func TestGitUnusualTreeEntries(t *testing.T) {
	r := loadtest.NewRepo(t)
	file := r.Blob(loadtest.ConfigMap("a"))
	dir := r.Files(map[string]string{"d.yaml": loadtest.ConfigMap("d")})
	root := r.Tree(
		loadtest.NewEntry("a.yaml", filemode.Executable, file),
		loadtest.NewEntry("a.yaml", filemode.Regular, file),
		loadtest.NewEntry("..", filemode.Dir, dir),
		loadtest.NewEntry(".git", filemode.Dir, dir),
		loadtest.NewEntry("GIT~1", filemode.Dir, dir),
		loadtest.NewEntry("back\\slash.yaml", filemode.Regular, file),
		loadtest.NewEntry("dir", filemode.Dir, dir),
		loadtest.NewEntry("line\nend.yaml", filemode.Regular, file),
		loadtest.NewEntry(strings.Repeat("l", 300)+".yaml", filemode.Regular, file),
		loadtest.NewEntry("latin\xe9.yaml", filemode.Regular, file),
		loadtest.NewEntry("link-in", filemode.Symlink, r.Blob("dir")),
		loadtest.NewEntry("link-out", filemode.Symlink, r.Blob("../../etc")),
		loadtest.NewEntry("link-text", filemode.Symlink, r.Blob("docs/README.md")),
		loadtest.NewEntry("link.yaml", filemode.Symlink, r.Blob("/etc/shadow")),
	)
	const (
		forbidden = "is a name that Git forbids: the tree was not created by Git"
		outside   = " leaves the repository: point it at a relative path in Git, or name its target instead"
	)
	want := []string{
		"..: " + forbidden,
		".git: is a repository of its own, and Git does not store nested repositories: lint it separately",
		"GIT~1: " + forbidden,
		"a.yaml: is listed twice in its directory: the Git tree is corrupt",
		"a.yaml:1:1: ConfigMap default/a: is already declared at a.yaml:1",
		`back\slash.yaml: has a name with a slash or a backslash`,
		"latin�.yaml: has a name that is not UTF-8",
		"line·end.yaml: has a name with control characters",
		"link-out: the symbolic link link-out" + outside + "; if it leads to no manifests, list it in .mainstayignore",
		"link.yaml: the symbolic link link.yaml" + outside,
		strings.Repeat("l", 300) + ".yaml: has a name of more than 255 bytes",
	}
	got := strings.Split(strings.TrimSpace(loadtest.Describe(t, &load.Loader{}, r.At(root, ""))), "\n")
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

// Ten levels, each with the same tree ten times, make 10^10 paths in a kilobyte.
func TestTreeBomb(t *testing.T) {
	r := loadtest.NewRepo(t)
	dir := r.Tree(loadtest.NewEntry("a.txt", filemode.Regular, r.Blob("")))
	for range 10 {
		var entries []loadtest.TreeEntry
		for i := range 10 {
			entries = append(entries, loadtest.NewEntry(fmt.Sprint("d", i), filemode.Dir, dir))
		}
		dir = r.Tree(entries...)
	}
	start := loadtest.CPUTime(t)
	got := loadtest.Describe(t, &load.Loader{}, r.At(dir, ""))
	if !strings.HasPrefix(got, ".: the tree has more than 20000 files") {
		t.Errorf("got %s", got)
	}
	if took := loadtest.CPUTime(t) - start; took > loadtest.MaxCPUTime {
		t.Errorf("took %v", took)
	}
}

func TestDeepTree(t *testing.T) {
	r := loadtest.NewRepo(t)
	dir := r.Files(map[string]string{"a.yaml": loadtest.ConfigMap("a")})
	for range 40 {
		dir = r.Tree(loadtest.NewEntry("d", filemode.Dir, dir))
	}
	want := strings.Repeat("d/", 32) + "d: directories are nested more than 32 deep\n"
	if got := loadtest.Describe(t, &load.Loader{}, r.At(dir, "")); got != want {
		t.Errorf("got %s", got)
	}
}

// sizedStore claims that some objects are huge, and panics if one of them is unpacked.
type sizedStore struct {
	*memory.Storage
	sizes map[plumbing.Hash]int64
}

func (s sizedStore) EncodedObjectSize(h plumbing.Hash) (int64, error) {
	if size, ok := s.sizes[h]; ok {
		return size, nil
	}
	return s.Storage.EncodedObjectSize(h)
}

func (s sizedStore) EncodedObject(t plumbing.ObjectType, h plumbing.Hash) (plumbing.EncodedObject, error) {
	if _, huge := s.sizes[h]; huge {
		panic("a huge object was unpacked")
	}
	return s.Storage.EncodedObject(t, h)
}

func TestHugeObjectsAreNeverUnpacked(t *testing.T) {
	r := loadtest.NewRepo(t)
	blob := r.Blob("big")
	dir := r.Tree(loadtest.NewEntry("a.yaml", filemode.Regular, r.Blob(loadtest.ConfigMap("a"))))
	root := r.Tree(loadtest.NewEntry("big.yaml", filemode.Regular, blob), loadtest.NewEntry("dir", filemode.Dir, dir))
	sizes := map[plumbing.Hash]int64{blob: limits.FileBytes + 1, dir: 300 << 20}
	tree, err := load.Git(sizedStore{r.Store, sizes}, r.Commit(root), "")
	if err != nil {
		t.Fatal(err)
	}
	want := "big.yaml:1:1: is 8388609 bytes; the limit for a file is 8388608: split it\n" +
		"dir: the directory has too many entries: at most 20000 are read\n"
	if got := loadtest.Describe(t, &load.Loader{}, tree); got != want {
		t.Errorf("got %s", got)
	}
}

// countingStore counts the objects that are read.
type countingStore struct {
	*memory.Storage
	reads *int
}

func (s countingStore) EncodedObject(t plumbing.ObjectType, h plumbing.Hash) (plumbing.EncodedObject, error) {
	*s.reads++
	return s.Storage.EncodedObject(t, h)
}

func TestCommitDecodesOnlyChangedFiles(t *testing.T) {
	r := loadtest.NewRepo(t)
	files := map[string]string{}
	for i := range 2000 {
		files[fmt.Sprintf("apps/%02d/app-%d.yaml", i%50, i)] = loadtest.ConfigMap(fmt.Sprint("c", i))
	}
	reads := 0
	store := countingStore{r.Store, &reads}
	var l load.Loader
	load := func() load.Stats {
		before := l.Stats()
		reads = 0
		tree, err := load.Git(store, r.Commit(r.Files(files)), "")
		if err != nil {
			t.Fatal(err)
		}
		set, problems, err := l.Load(t.Context(), tree)
		if err != nil || len(problems) > 0 || len(set.Objects) != 2000 || set.Files != 2000 {
			t.Fatalf("%d objects, problems %v, err %v", len(set.Objects), problems, err)
		}
		return load.Stats{Parsed: l.Stats().Parsed - before.Parsed, Reused: l.Stats().Reused - before.Reused}
	}
	if got := load(); got.Parsed != 2000 {
		t.Errorf("cold: %+v", got)
	}
	for _, name := range []string{"apps/00/app-0.yaml", "apps/00/app-50.yaml", "apps/07/app-7.yaml"} {
		files[name] = strings.Replace(files[name], "a: b", "a: c", 1)
	}
	// The commit, the trees of /, apps, apps/00 and apps/07, three blobs, and / again for spec.follow and .env files.
	if got := load(); got.Parsed != 3 || got.Reused != 1997 || reads != 10 {
		t.Errorf("warm: %+v, %d objects read", got, reads)
	}
	files["apps/01/moved.yaml"] = files["apps/00/app-100.yaml"]
	delete(files, "apps/00/app-100.yaml")
	if got := load(); got.Parsed != 0 {
		t.Errorf("moved: %+v", got)
	}
}

// brokenStore panics when a blob is read, as go-git does on some corrupt packs.
type brokenStore struct{ *memory.Storage }

func (s brokenStore) EncodedObject(t plumbing.ObjectType, h plumbing.Hash) (plumbing.EncodedObject, error) {
	if t == plumbing.BlobObject {
		panic("index out of range")
	}
	return s.Storage.EncodedObject(t, h)
}

func TestGitCorruptRepositoryIsAnError(t *testing.T) {
	r := loadtest.NewRepo(t)
	tree, err := load.Git(brokenStore{r.Store}, r.Commit(r.Files(map[string]string{"a.yaml": loadtest.ConfigMap("a")})),
		"")
	if err != nil {
		t.Fatal(err)
	}
	_, problems, err := new(load.Loader).Load(t.Context(), tree)
	if err == nil || !strings.Contains(err.Error(), "corrupt") {
		t.Errorf("problems %v, err %v", problems, err)
	}
}

// go-git takes every unknown mode for a submodule, as Git does.
func TestGitSubmoduleMustBeDeclared(t *testing.T) {
	for _, mode := range []filemode.FileMode{filemode.Submodule, 0o10000} {
		r := loadtest.NewRepo(t)
		root := r.Tree(loadtest.NewEntry("sub", mode, plumbing.NewHash("01")))
		const want = "sub: submodule sub: .gitmodules does not list it"
		if got := loadtest.Describe(t, &load.Loader{}, r.At(root, "")); !strings.HasPrefix(got, want) {
			t.Errorf("mode %s: got %q, want %q", mode, got, want)
		}
	}
}
