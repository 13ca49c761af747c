package simulation

import (
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/cache"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/storage/filesystem"
)

// variables describe one version of the repository in testdata/lives: they fill the ${placeholders} of its files.
// If "NAME.removed" is set, the file or directory NAME is missing.
type variables map[string]string

// firstVariables describes the first commit of every life.
func firstVariables() variables {
	return variables{
		"rollback": "false", "level": "1", "banner": "1", "password": "1", "greeting": "1",
		"migrate.image": "1",
		"web.image":     "1", "web.replicas": "2", "web.minReady": "0",
		"api.image": "1", "api.replicas": "1", "api.cpu": "1",
		"db.image": "1", "db.replicas": "1", "db.size": "1",
		"files.image": "1", "files.claim": "1",
		"logs.image":    "1",
		"tool.image":    "1",
		"notes.image":   "1",
		"site.image":    "1",
		"gallery.image": "1", "gallery.shared": "true",
		"backup.image": "1", "backup.minutes": "5",
		"cache.image": "1", "cache.version": "1", "cache.host": "1", "cache.ca": "1",
	}
}

// restartsFor lists the long-running applications, with the variables that may restart their Pods.
var restartsFor = map[string][]string{
	"web":     {"web.image", "greeting"},
	"api":     {"api.image", "level", "password"},
	"db":      {"db.image", "password"},
	"files":   {"files.image", "files.claim", "files.volume"},
	"logs":    {"logs.image", "level"},
	"tool":    {"tool.image"},
	"notes":   {"notes.image", "level", "password", "banner", "notes.restart"},
	"site":    {"site.image"}, // its source code; the build fails for a broken tag
	"cache":   {"cache.image", "cache.version"},
	"gallery": {"gallery.image"},
}

// The tags of broken images. Working images have numeric tags.
const (
	tagMissing = "missing" // no registry has it
	tagCrash   = "crash"   // prints the password and exits
	tagUnready = "unready" // its readiness probe prints the password and fails
	tagRefused = "refused" // the engine cannot start it, and repeats the password
)

var brokenTags = []string{tagMissing, tagCrash, tagUnready, tagRefused}

func isBrokenImage(image string) bool {
	return slices.Contains(brokenTags, strings.TrimPrefix(image, "app:"))
}

// with returns a copy in which one variable is set.
func (v variables) with(name, value string) variables {
	changed := maps.Clone(v)
	changed[name] = value
	return changed
}

func (v variables) has(app string) bool { return v[app+".removed"] == "" }

func (v variables) drains(node string) bool { return v[node] != "" }

// replicas returns how many Pods an application has when all is well.
func (v variables) replicas(app string) int {
	switch n, err := strconv.Atoi(v[app+".replicas"]); {
	case !v.has(app):
		return 0
	case err == nil:
		return n
	case app == "logs":
		return len(slices.DeleteFunc(slices.Clone(lifeNodes), v.drains))
	}
	return 1
}

// isBroken reports whether any image does not work.
func (v variables) isBroken() bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(v)), isBrokenImage)
}

// files returns the repository's files by path.
func (v variables) files(t *testing.T) map[string][]byte {
	templates, files := os.DirFS("testdata/lives"), map[string][]byte{}
	v = v.with("site.exit", "0")
	if isBrokenImage(v["site.image"]) {
		v["site.exit"] = "1"
	}
	must(t, fs.WalkDir(templates, ".", func(name string, entry fs.DirEntry, err error) error {
		app, _, _ := strings.Cut(strings.TrimSuffix(name, ".yaml"), "/")
		if err != nil || entry.IsDir() || !v.has(app) {
			return err
		}
		text, err := fs.ReadFile(templates, name)
		files[name] = []byte(os.Expand(string(text), func(name string) string { return v[name] }))
		return err
	}))
	return files
}

// lifeRepo is a bare repository with the branch main.
//
// It has no directory refs, so servers poll it. A watch would wait for the kernel, which stops virtual time.
type lifeRepo struct {
	t       *testing.T
	dir     string
	storage *filesystem.Storage
	head    plumbing.Hash
	others  map[string]plumbing.Hash // further refs, by name
}

func newLifeRepo(t *testing.T) *lifeRepo {
	dir := t.TempDir()
	must(t, os.WriteFile(filepath.Join(dir, "HEAD"), []byte("ref: refs/heads/main\n"), 0o600))
	return &lifeRepo{t: t, dir: dir, storage: filesystem.NewStorage(osfs.New(dir), cache.NewObjectLRU(0))}
}

// commit adds a commit of files to the branch.
func (r *lifeRepo) commit(files map[string][]byte, message string) {
	r.head = r.newCommit(r.head, files, message)
	r.writeRefs()
}

func (r *lifeRepo) newCommit(parent plumbing.Hash, files map[string][]byte, message string) plumbing.Hash {
	author := gitobject.Signature{Name: "Ada", Email: "ada@example.com", When: time.Now()}
	commit := &gitobject.Commit{
		Author:    author,
		Committer: author,
		Message:   message,
		TreeHash:  r.tree(files, ""),
	}
	if !parent.IsZero() {
		commit.ParentHashes = []plumbing.Hash{parent}
	}
	return r.store(commit.Encode)
}

func (r *lifeRepo) writeRefs() {
	text := fmt.Appendln(nil, r.head, "refs/heads/main")
	for name, hash := range r.others {
		text = fmt.Appendln(text, hash, name)
	}
	next := filepath.Join(r.dir, "packed-refs.new")
	must(r.t, os.WriteFile(next, text, 0o600))
	must(r.t, os.Rename(next, filepath.Join(r.dir, "packed-refs")))
}

// gitlink begins the content of a file that stands for a submodule. Its commit follows.
const gitlink = "Subproject commit "

// tree stores the files whose paths begin with prefix, which is "" or ends with a slash.
func (r *lifeRepo) tree(files map[string][]byte, prefix string) plumbing.Hash {
	tree := &gitobject.Tree{}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		rest, isBelow := strings.CutPrefix(name, prefix)
		first, _, isDir := strings.Cut(rest, "/")
		if !isBelow || slices.ContainsFunc(tree.Entries, func(e gitobject.TreeEntry) bool { return e.Name == first }) {
			continue
		}
		entry := gitobject.TreeEntry{Name: first, Mode: filemode.Dir}
		if isDir {
			entry.Hash = r.tree(files, prefix+first+"/")
		} else if commit, isSubmodule := strings.CutPrefix(string(files[name]), gitlink); isSubmodule {
			entry.Mode, entry.Hash = filemode.Submodule, plumbing.NewHash(commit)
		} else {
			entry.Mode, entry.Hash = filemode.Regular, r.blob(files[name])
		}
		tree.Entries = append(tree.Entries, entry)
	}
	return r.store(tree.Encode)
}

func (r *lifeRepo) blob(content []byte) plumbing.Hash {
	return r.store(func(o plumbing.EncodedObject) error {
		o.SetType(plumbing.BlobObject)
		_, err := o.(*plumbing.MemoryObject).Write(content)
		return err
	})
}

func (r *lifeRepo) store(encode func(plumbing.EncodedObject) error) plumbing.Hash {
	encoded := &plumbing.MemoryObject{}
	must(r.t, encode(encoded))
	if r.storage.HasEncodedObject(encoded.Hash()) != nil {
		_, err := r.storage.SetEncodedObject(encoded)
		must(r.t, err)
	}
	return encoded.Hash()
}
