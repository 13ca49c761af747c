package remote

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

// unknownCommit stands for the commit of a submodule that has none. Older versions wrote it into every archive.
const unknownCommit = "1"

// Checkouts is a working tree, which may have its submodules on disk.
type Checkouts interface {
	// Checkout returns a commit of the submodule at a path in the repository.
	Checkout(ctx context.Context, name, commit string) (Download, error)
	// Worktree returns the files of a submodule as they are now, or nil if it is not checked out.
	Worktree(name string) filetree.Tree
}

// WithSubmodules returns the loaded tree with each submodule as a directory. A submodule is a remote input, and is
// fetched when its directory is first listed. url is the address of the repository, or "" if it has none.
func (r *Resolver) WithSubmodules(tree filetree.Tree, url string) filetree.Tree {
	whole, subdir := tree.Whole()
	s := &submodules{resolver: r, whole: whole, isLoaded: true}
	s.parent.URL = url
	return &submoduleTree{Tree: tree, subdir: subdir, submodules: s}
}

// Follow names the submodules whose recorded commit does not matter. They are read from the tree's Mounts, or else from
// their working trees, if possible. Call it before one is listed.
func (r *Resolver) Follow(submodules []string) { r.followed = submodules }

// IsMissing reports whether a followed submodule, which has been listed, is a MissingProject.
func (r *Resolver) IsMissing(submodule string) bool {
	_, isMissing := r.missing.Load(submodule)
	return isMissing
}

func (r *Resolver) mount(ctx context.Context, name string) (tree filetree.Tree, err error) {
	if r.mounts != nil {
		tree, err = r.mounts(ctx, name)
	}
	if tree == MissingProject {
		r.missing.Store(name, true)
	}
	if tree == nil && err == nil && r.checkouts != nil {
		tree = r.checkouts.Worktree(name)
	}
	return tree, err
}

// submodules holds the submodules of one repository.
type submodules struct {
	resolver *Resolver
	whole    filetree.Tree // the repository, without its submodules
	parent   Request       // how the repository was fetched
	commit   string        // the repository's commit, unless it is the loaded one
	isLoaded bool          // it is the loaded repository, and parent has only a URL
	trees    sync.Map      // the filetree.Tree of each submodule that was listed, by path
}

// submoduleTree is a directory of a repository, with its submodules.
type submoduleTree struct {
	filetree.Tree
	*submodules
	subdir string
}

// Whole implements filetree.Tree.
func (t *submoduleTree) Whole() (filetree.Tree, string) {
	return &submoduleTree{Tree: t.whole, submodules: t.submodules}, t.subdir
}

// List implements filetree.Tree.
func (t *submoduleTree) List(ctx context.Context, dir filetree.Entry) ([]filetree.Entry, error) {
	tree, inner, ok := t.locate(dir)
	if !ok && dir.Submodule != "" {
		if err := t.open(ctx, path.Join(t.subdir, dir.Path), dir.Submodule); err != nil {
			return nil, t.explain(dir, err)
		}
		tree, inner, ok = t.locate(dir)
	}
	entries, err := tree.List(ctx, inner)
	entries = slices.Clone(entries)
	for i := range entries {
		e := &entries[i]
		if ok {
			e.Path = dir.Path + "/" + strings.TrimPrefix(e.Path, inner.Path+"/")
		}
		if e.Mode == filetree.ModeSubmodule {
			// Without an ID, no cache answers for the directory, so each load resolves the submodule.
			*e = filetree.Entry{Path: e.Path, Mode: filetree.ModeDir, Submodule: cmp.Or(e.ID, unknownCommit)}
		}
	}
	return entries, err
}

// Read implements filetree.Tree.
func (t *submoduleTree) Read(ctx context.Context, file filetree.Entry, limit int64) ([]byte, error) {
	tree, inner, _ := t.locate(file)
	return tree.Read(ctx, inner, limit)
}

// Stat implements filetree.Stater.
func (t *submoduleTree) Stat(ctx context.Context, file filetree.Entry, limit int64) (filetree.Blob, error) {
	tree, inner, _ := t.locate(file)
	return filetree.Stat(ctx, tree, inner, limit)
}

// Copy implements filetree.Copier.
func (t *submoduleTree) Copy(ctx context.Context, w io.Writer, file filetree.Entry, limit int64) error {
	tree, inner, _ := t.locate(file)
	return filetree.Copy(ctx, w, tree, inner, limit)
}

// locate returns the tree that holds an entry, and the entry in that tree. ok is false if that is t's own tree.
func (t *submoduleTree) locate(e filetree.Entry) (_ filetree.Tree, inner filetree.Entry, ok bool) {
	name := path.Join(t.subdir, e.Path)
	for root := name; root != ""; root = filetree.Parent(root) {
		tree, found := t.trees.Load(root)
		switch {
		case found && root == name:
			return tree.(filetree.Tree), filetree.Entry{Mode: filetree.ModeDir}, true
		case found:
			e.Path = name[len(root)+1:]
			return tree.(filetree.Tree), e, true
		}
	}
	return t.Tree, e, false
}

// explain names the submodule in an Error.
func (t *submoduleTree) explain(dir filetree.Entry, err error) error {
	failure, ok := AsError(err)
	if !ok {
		return err
	}
	explained := *failure
	explained.Path = display.Printable(path.Join(t.Prefix(), dir.Path))
	explained.Message = fmt.Sprintf("submodule %s: %s", display.Printable(dir.Path), failure.Message)
	return &explained
}

// open resolves the submodule at a path.
func (s *submodules) open(ctx context.Context, name, commit string) error {
	if s.isLoaded && slices.Contains(s.resolver.followed, name) {
		tree, err := s.resolver.mount(ctx, name)
		if err != nil {
			return err
		}
		if tree != nil {
			s.trees.LoadOrStore(name, filetree.Locked(tree))
			return nil
		}
	}
	if commit == unknownCommit && !s.isLoaded {
		return s.openFromNewArchive(ctx, name)
	}
	url, err := s.urlOf(ctx, name, commit)
	if err != nil {
		return err
	}
	if commit == unknownCommit {
		return Errorf(object.CodeInvalidFile, "it has no commit: commit something in it")
	}
	request := Request{Ref: Ref{Type: Git, URL: url, Revision: commit}}
	if s.isLoaded || s.parent.Submodule != "" {
		request.Submodule = path.Join(s.parent.Submodule, name)
	}
	if sameOrigin(url, s.parent.URL) {
		request.Secrets = s.parent.Secrets
	}
	content, err := s.resolver.Get(ctx, request)
	if err == nil {
		s.trees.Store(name, content.Tree())
	}
	return err
}

// openFromNewArchive opens a submodule of an archive that an older version has written without the submodule's commit.
// It fetches the same commit of the repository again, as an input of its own.
func (s *submodules) openFromNewArchive(ctx context.Context, name string) error {
	again := Request{Ref: Ref{Type: Git, URL: s.parent.URL, Revision: s.commit}, Secrets: s.parent.Secrets}
	if again.Key() == s.parent.Key() {
		const text = "an older version of Mainstay has not recorded its commit: run `mainstay lock --update %s`"
		return Errorf(object.CodeUndeclaredReference, text, s.parent.ShortName())
	}
	content, err := s.resolver.Get(ctx, again)
	if err != nil {
		return err
	}
	entries, err := content.archive.List(ctx, filetree.Entry{Path: filetree.Parent(name)})
	i := slices.IndexFunc(entries, func(e filetree.Entry) bool { return e.Path == name })
	if err != nil || i < 0 {
		return cmp.Or(err, Errorf(object.CodeInvalidFile, "commit %s of %s lacks it", s.commit, s.parent.Ref))
	}
	fresh := &submodules{resolver: s.resolver, whole: content.archive, parent: again, commit: s.commit}
	if err := fresh.open(ctx, name, entries[i].ID); err != nil {
		return err
	}
	tree, _ := fresh.trees.Load(name)
	s.trees.Store(name, tree)
	return nil
}

// sameOrigin reports whether two addresses have the same protocol, host and port.
func sameOrigin(a, b string) bool {
	ua, ub := ParseURL(a), ParseURL(b)
	return ua != nil && ub != nil && ua.Scheme == ub.Scheme && HostOf(a) == HostOf(b)
}

// fromCheckout reads a submodule from the working tree, if err says that its host is unavailable. The host is asked
// first, because a commit that only the working tree has would be missing on the servers.
func (r *Resolver) fromCheckout(ctx context.Context, request Request, err error) (Download, bool) {
	failure, ok := AsError(err)
	isUnavailable := ok && failure.Code == object.CodeUnavailable
	if !isUnavailable || request.Submodule == "" || r.checkouts == nil {
		return Download{}, false
	}
	download, err := r.checkouts.Checkout(ctx, request.Submodule, request.Revision)
	return download, err == nil
}

// FetchCommit returns the files of a commit, without those of its submodules.
func FetchCommit(ctx context.Context, fetcher Fetcher, url, commit string) (filetree.Tree, error) {
	request := Request{Ref: Ref{Type: Git, URL: url, Revision: commit}}
	if err := request.check(); err != nil {
		return nil, err
	}
	download, err := fetcher.Fetch(ctx, request)
	return &archiveTree{name: request.displayName(commit), download: download, cache: new(Cache)}, err
}
