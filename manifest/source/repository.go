package source

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// Repository reads any file of a repository, also outside --path. Paths are relative to its root, which is "". It
// records the files that are used. It is safe for concurrent use if its tree is.
type Repository struct {
	*contents
	boundary boundary

	mu      sync.Mutex
	used    map[string]filetree.Entry // guarded by mu, like lookups
	lookups Lookups                   // nil unless it is tracing
}

// contents is what the forks of a Repository share.
type contents struct {
	tree           filetree.Tree
	prefix, subdir string
	dirs           *filetree.DirCache
	lists          sync.Map // the entries of directories, by path
	texts          sync.Map // the content of files without an ID, by path
}

// NewRepository returns the repository that tree is a part of.
func NewRepository(tree filetree.Tree, dirs *filetree.DirCache) *Repository {
	whole, subdir := tree.Whole()
	return &Repository{contents: &contents{tree: whole, prefix: tree.Prefix(), subdir: subdir, dirs: dirs}}
}

// Fork returns the same repository with an empty record of used files.
func (r *Repository) Fork() *Repository {
	return &Repository{contents: r.contents, boundary: r.boundary}
}

// Tree returns the files themselves, for reading those that are not parsed. Their use is not recorded.
func (r *Repository) Tree() filetree.Tree { return r.tree }

// Subdir returns the path of the loaded tree.
func (r *Repository) Subdir() string { return r.subdir }

// DisplayPath returns the path that problems show for a file.
func (r *Repository) DisplayPath(name string) string {
	if rest, ok := strings.CutPrefix(name, r.subdir+"/"); ok || r.subdir == "" {
		return path.Join(r.prefix, rest)
	}
	return path.Join(r.prefix, strings.Repeat("../", 1+strings.Count(r.subdir, "/")), name)
}

// PathError means that a path does not exist or may not be used. It is a mistake in the repository, so the caller
// reports it as a problem where the path is written.
type PathError struct {
	Message  string // fits after the name of a field
	NotExist bool
	// IsUnknown is set with NotExist if nothing is known about the path, so that Message has no advice.
	IsUnknown bool
	// IsLFSPointer means that Git has only a pointer to the file's content.
	IsLFSPointer bool
}

// CodeOfUnreadable returns the code for a file that Read refuses. Unless it is a pointer, it is too large.
func CodeOfUnreadable(err error) object.ProblemCode {
	if refusal, ok := errors.AsType[*PathError](err); ok && refusal.IsLFSPointer {
		return object.CodeInvalidFile
	}
	return object.CodeLimitExceeded
}

func (e *PathError) Error() string { return e.Message }

// Join returns the path of name, which is relative to dir. The error is a *PathError.
func Join(dir, name string) (string, error) {
	switch joined := path.Join(dir, "./"+name); {
	case joined == ".." || strings.HasPrefix(joined, "../"):
		return "", &PathError{Message: "points outside the repository: copy what you need into it"}
	case joined == ".":
		return "", nil
	default:
		return joined, nil
	}
}

// List returns the entries of a directory, sorted by name. The error may be a *PathError.
func (r *Repository) List(ctx context.Context, dir filetree.Entry) ([]filetree.Entry, error) {
	own := dir.Real()
	r.trace(own.Path, lookupEntries)
	entries, err := r.list(ctx, own)
	entries = r.boundary.filter(entries)
	if dir.Target == "" {
		return entries, err
	}
	entries = slices.Clone(entries)
	for i, e := range entries {
		name := strings.TrimPrefix(e.Path, own.Path+"/")
		entries[i].Path, entries[i].Target = dir.Path+"/"+name, e.Path
	}
	return entries, err
}

func (r *Repository) list(ctx context.Context, dir filetree.Entry) ([]filetree.Entry, error) {
	if entries, ok := r.lists.Load(dir.Path); ok {
		return entries.([]filetree.Entry), nil
	}
	entries, ok := r.dirs.Get(dir)
	if !ok {
		var err error
		if entries, err = r.listTree(ctx, dir); err != nil {
			return nil, err
		}
		r.dirs.Put(dir, entries)
	}
	// Git sorts directories differently.
	entries = slices.SortedStableFunc(slices.Values(entries), filetree.Entry.Compare)
	r.lists.Store(dir.Path, entries)
	return entries, nil
}

// ListUncached is like List for a directory without symbolic links in its path, but keeps nothing in memory. Its use is
// not recorded.
func (r *Repository) ListUncached(ctx context.Context, dir filetree.Entry) ([]filetree.Entry, error) {
	entries, err := r.listTree(ctx, dir)
	entries = r.boundary.filter(entries)
	return slices.SortedStableFunc(slices.Values(entries), filetree.Entry.Compare), err
}

func (r *Repository) listTree(ctx context.Context, dir filetree.Entry) ([]filetree.Entry, error) {
	if err := r.boundary.checkNested(dir); err != nil {
		return nil, err
	}
	entries, err := r.tree.List(ctx, dir)
	if _, ok := errors.AsType[*filetree.TooLargeError](err); ok {
		return nil, &PathError{Message: "is in a directory with too many entries"}
	}
	if err != nil {
		return nil, fmt.Errorf("list %s: %w", filetree.OrDot(r.DisplayPath(dir.Path)), err)
	}
	return entries, nil
}

// Find returns the file or directory at a path without symbolic links; see Follow. The error may be a *PathError.
func (r *Repository) Find(ctx context.Context, name string) (filetree.Entry, error) {
	r.trace(name, lookupMode)
	if err := r.boundary.check(name); err != nil {
		return filetree.Entry{}, err
	}
	found := filetree.Entry{Mode: filetree.ModeDir}
	if name == "" {
		return found, nil
	}
	for step := range strings.SplitSeq(name, "/") {
		if found.Mode != filetree.ModeDir {
			return found, checkMode(filetree.ModeOther)
		}
		entries, err := r.list(ctx, found)
		if err != nil {
			return found, err
		}
		found = filetree.Entry{Path: path.Join(found.Path, step)}
		if i, ok := slices.BinarySearchFunc(entries, found, filetree.Entry.Compare); ok {
			found = entries[i]
		}
		if err := checkMode(found.Mode); err != nil {
			return found, err
		}
	}
	return found, nil
}

// checkMode returns a *PathError unless an entry is a file or a directory.
func checkMode(mode filetree.Mode) error {
	switch mode {
	case filetree.ModeOther:
		return &PathError{Message: "there is no such file or directory", NotExist: true, IsUnknown: true}
	case filetree.ModeIgnored:
		const text = "is ignored by Git, so no commit has it: use a copy that Git does not ignore, " +
			"and encrypt that with `mainstay secret encrypt` if it has secrets"
		return &PathError{Message: text, NotExist: true}
	case filetree.ModeSymlink:
		return &PathError{Message: "goes through a symbolic link: use the file's real path"}
	case filetree.ModeSubmodule:
		return &PathError{Message: "is inside a submodule"}
	}
	return nil
}

// Walk returns the files and links below a directory, in the order of a depth-first walk by name. It omits the entries
// for which skip returns true, with everything below them. The error may be a *PathError.
func (r *Repository) Walk(
	ctx context.Context, dir filetree.Entry, skip func(filetree.Entry) bool,
) ([]filetree.Entry, error) {
	return r.walk(ctx, dir, r.List, skip)
}

func (r *Repository) walk(
	ctx context.Context, dir filetree.Entry,
	list func(context.Context, filetree.Entry) ([]filetree.Entry, error), skip func(filetree.Entry) bool,
) (files []filetree.Entry, err error) {
	pending := []filetree.Entry{dir}
	for seen := 0; len(pending) > 0; seen++ {
		e := pending[len(pending)-1]
		pending = pending[:len(pending)-1]
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case seen > limits.Entries || strings.Count(e.Path, "/") > limits.DirDepth:
			const text = "has more than %d files and directories, or more than %d levels of them"
			return nil, &PathError{Message: fmt.Sprintf(text, limits.Entries, limits.DirDepth)}
		case seen > 0 && (e.Mode == filetree.ModeIgnored || unsafeName(path.Base(e.Path), e.Path) != "" || skip(e)):
		case e.Mode != filetree.ModeDir:
			files = append(files, e)
		default:
			entries, err := list(ctx, e)
			if err != nil {
				return nil, err
			}
			for _, entry := range slices.Backward(entries) {
				pending = append(pending, entry)
			}
		}
	}
	return files, nil
}

// Read returns the content of a file, and records that the file is used. The error may be a *PathError.
func (r *Repository) Read(ctx context.Context, file filetree.Entry) ([]byte, error) {
	file = file.Real()
	r.use(file)
	if text, ok := r.texts.Load(file.Path); ok {
		return text.([]byte), nil
	}
	text, err := r.tree.Read(ctx, file, limits.FileBytes)
	if tooLarge, ok := errors.AsType[*filetree.TooLargeError](err); ok {
		return nil, &PathError{Message: tooLarge.Error()}
	}
	if err != nil {
		return nil, fmt.Errorf("read %s: %w", r.DisplayPath(file.Path), err)
	}
	if filetree.IsLFSPointer(text) {
		const message = "is a Git LFS pointer: store the file in Git itself, or do not use it"
		return nil, &PathError{Message: message, IsLFSPointer: true}
	}
	if file.ID == "" { // its ID is computed from this text, so it must not be read twice
		r.texts.Store(file.Path, text)
	}
	return text, nil
}

// ID returns a file's content id, for a cache key. It records that the file is used. The error may be a *PathError.
func (r *Repository) ID(ctx context.Context, file filetree.Entry) (string, error) {
	if file.ID != "" {
		r.use(file.Real())
		return file.ID, nil
	}
	text, err := r.Read(ctx, file)
	return filetree.BlobID(text), err
}

func (r *Repository) use(file filetree.Entry) {
	r.trace(file.Path, lookupContent)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.used == nil {
		r.used = map[string]filetree.Entry{}
	}
	r.used[file.Path] = file
}

// Used returns the files that were passed to Read or ID, sorted by path.
func (r *Repository) Used() []filetree.Entry {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedFunc(maps.Values(r.used), filetree.Entry.Compare)
}
