package loadtest

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/storage/memory"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// Repo is an object database in memory. It accepts objects that Git itself would not write.
type Repo struct {
	t     testing.TB
	Store *memory.Storage
}

// NewRepo returns an empty Repo.
func NewRepo(t testing.TB) *Repo { return &Repo{t: t, Store: memory.NewStorage()} }

// Put stores an object.
func (r *Repo) Put(kind plumbing.ObjectType, data []byte) plumbing.Hash {
	r.t.Helper()
	o := r.Store.NewEncodedObject()
	o.SetType(kind)
	w, err := o.Writer()
	if err == nil {
		_, err = w.Write(data)
	}
	if err != nil {
		r.t.Fatal(err)
	}
	hash, err := r.Store.SetEncodedObject(o)
	if err != nil {
		r.t.Fatal(err)
	}
	return hash
}

// Blob stores the content of a file.
func (r *Repo) Blob(text string) plumbing.Hash { return r.Put(plumbing.BlobObject, []byte(text)) }

// TreeEntry is an entry of a Git tree.
type TreeEntry struct {
	name string
	mode filemode.FileMode
	hash plumbing.Hash
}

// NewEntry returns a TreeEntry.
func NewEntry(name string, mode filemode.FileMode, hash plumbing.Hash) TreeEntry {
	return TreeEntry{name, mode, hash}
}

// Tree stores a tree with exactly these entries, in this order.
func (r *Repo) Tree(entries ...TreeEntry) plumbing.Hash {
	var b bytes.Buffer
	for _, e := range entries {
		fmt.Fprintf(&b, "%o %s\x00", uint32(e.mode), e.name)
		b.Write(e.hash[:])
	}
	return r.Put(plumbing.TreeObject, b.Bytes())
}

// Files stores regular files with their directories, and returns the hash of the root.
func (r *Repo) Files(files map[string]string) plumbing.Hash {
	here := map[string]TreeEntry{}
	below := map[string]map[string]string{}
	for name, text := range files {
		dir, rest, nested := strings.Cut(name, "/")
		if !nested {
			here[name] = NewEntry(name, filemode.Regular, r.Blob(text))
			continue
		}
		if below[dir] == nil {
			below[dir] = map[string]string{}
		}
		below[dir][rest] = text
	}
	for dir, files := range below {
		here[dir] = NewEntry(dir, filemode.Dir, r.Files(files))
	}
	var entries []TreeEntry
	for _, e := range here {
		entries = append(entries, e)
	}
	slices.SortFunc(entries, func(a, b TreeEntry) int { return strings.Compare(a.name, b.name) })
	return r.Tree(entries...)
}

// Commit stores a commit of a tree.
func (r *Repo) Commit(tree plumbing.Hash) plumbing.Hash {
	r.t.Helper()
	who := gitobject.Signature{Name: "Ada", Email: "ada@example.com", When: time.Unix(1, 0)}
	o := r.Store.NewEncodedObject()
	if err := (&gitobject.Commit{TreeHash: tree, Author: who, Committer: who}).Encode(o); err != nil {
		r.t.Fatal(err)
	}
	hash, err := r.Store.SetEncodedObject(o)
	if err != nil {
		r.t.Fatal(err)
	}
	return hash
}

// At commits a tree, and returns the part below dir.
func (r *Repo) At(tree plumbing.Hash, dir string) load.Tree {
	r.t.Helper()
	t, err := load.Git(r.Store, r.Commit(tree), dir)
	if err != nil {
		r.t.Fatal(err)
	}
	return t
}
