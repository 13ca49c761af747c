// Package worktree reads the user's clone as Git would: its history, and the files of its next commit. Start at Read.
package worktree

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// Read returns a directory as a cluster would read it after `git add --all` and a commit. Paths in problems start
// with prefix.
func Read(dir, prefix string) (load.Tree, error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("directory %s not found", dir)
	}
	tree, err := load.Dir(dir, prefix)
	if err != nil {
		return nil, err
	}
	c, err := OpenClone(dir)
	if errors.Is(err, git.ErrRepositoryNotExists) {
		return treeOutsideRepository(tree, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("open the Git repository of %s: %w", dir, err)
	}
	if link := symlinkWithin(c.root, dir); link != "" {
		const text = "%s is a symbolic link, which a cluster does not follow: specify the target directory"
		return nil, fmt.Errorf(text, link)
	}
	rel, err := RelativePath(c.root, dir)
	if err != nil {
		return nil, err
	}
	next, err := newNextCommit(c)
	if err != nil {
		return nil, err
	}
	if next.skips(rel, true) {
		return nil, fmt.Errorf("%s is ignored by Git, so it would not be committed", dir)
	}
	return &commitSubtree{next, rel, filepath.ToSlash(prefix)}, nil
}

// symlinkWithin returns the part of dir that is a symbolic link inside the worktree at root, or "".
func symlinkWithin(root, dir string) string {
	for dir = filepath.Clean(dir); filepath.Dir(dir) != dir; dir = filepath.Dir(dir) {
		if info, err := os.Lstat(dir); err != nil || info.Mode()&fs.ModeSymlink == 0 {
			continue
		}
		if rel, err := RelativePath(root, filepath.Dir(dir)); err == nil && !escapesRoot(rel) {
			return dir
		}
	}
	return ""
}

func escapesRoot(name string) bool { return name == ".." || strings.HasPrefix(name, "../") }

// nextCommit holds the files that a clone's next commit would have. Its paths are relative to the root of the worktree.
type nextCommit struct {
	*clone
	disk            load.Tree
	objects         load.Tree // reads entries by their ID
	index           *gitIndex
	ignore          *gitIgnore
	eol             *lineEndings
	symlinksAsFiles bool // Git checks out symbolic links as plain files
	ignoresModes    bool // Git does not trust the executable bit on disk
	hasLFS          bool // Git LFS is installed
}

func newNextCommit(c *clone) (*nextCommit, error) {
	disk, err := load.Dir(c.root, "")
	if err != nil {
		return nil, err
	}
	tracked, err := readIndex(c)
	if err != nil {
		return nil, err
	}
	settings := c.coreSettings()
	return &nextCommit{
		clone:           c,
		disk:            disk,
		objects:         filetree.GitObjects(c.Storer),
		index:           tracked,
		ignore:          newGitIgnore(c, settings),
		eol:             newLineEndings(c, settings),
		symlinksAsFiles: settings["symlinks"] == "false",
		ignoresModes:    settings["filemode"] == "false",
		hasLFS:          settings[lfsSetting] != "",
	}, nil
}

// skips reports whether Git ignores a path. Git never ignores tracked files.
func (n *nextCommit) skips(name string, isDir bool) bool {
	return !n.index.has(name) && n.ignore.ignores(name, isDir)
}

func (n *nextCommit) file(name string) string { return filepath.Join(n.root, filepath.FromSlash(name)) }

// list returns the entries of a directory. Entries that have an ID are read from the object database.
func (n *nextCommit) list(ctx context.Context, dir load.Entry) ([]load.Entry, error) {
	if dir.ID != "" {
		return n.objects.List(ctx, dir)
	}
	onDisk, err := n.disk.List(ctx, dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	entries := map[string]load.Entry{}
	for _, e := range onDisk {
		if path.Base(e.Path) != git.GitDirName && e.Mode != load.ModeOther {
			entries[e.Path] = n.asCommitted(e)
		}
	}
	for _, name := range n.index.children[dir.Path] {
		if e := n.index.entries[name]; e != nil && e.SkipWorktree {
			entry := load.Entry{Path: name, Mode: filetree.ModeOf(e.Mode), ID: e.Hash.String()}
			entry.Executable = e.Mode == filemode.Executable
			entries[name] = entry
		} else if _, exists := entries[name]; !exists && n.index.skipsWorktree(name) {
			entries[name] = load.Entry{Path: name, Mode: load.ModeDir}
		}
	}
	byPath := func(a, b load.Entry) int { return cmp.Compare(a.Path, b.Path) }
	return slices.SortedFunc(maps.Values(entries), byPath), nil
}

// asCommitted returns an entry on disk with the mode that Git would give it.
func (n *nextCommit) asCommitted(e load.Entry) load.Entry {
	tracked := n.index.entries[e.Path]
	if n.ignoresModes {
		e.Executable = tracked != nil && tracked.Mode == filemode.Executable
	}
	switch {
	case n.skips(e.Path, e.Mode == load.ModeDir):
		e.Mode = load.ModeIgnored
	case e.Mode == load.ModeDir && tracked != nil && tracked.Mode == filemode.Submodule,
		e.Mode == load.ModeDir && !n.index.has(e.Path) && hasGitDir(n.file(e.Path)):
		e.Mode, e.ID = load.ModeSubmodule, n.submoduleCommit(e.Path)
	case e.Mode == load.ModeFile && tracked != nil && tracked.Mode == filemode.Symlink && n.symlinksAsFiles:
		e.Mode, e.ID = load.ModeSymlink, tracked.Hash.String()
	}
	return e
}

// read returns the content of a file. For an unchanged file it returns the staged blob, because a cluster reads blobs.
// The file on disk may differ, because Git converts line endings, and filters expand Git LFS pointers or decrypt files.
// In a new or modified file, only line endings are converted, and a file that Git LFS tracks becomes a pointer.
func (n *nextCommit) read(ctx context.Context, file load.Entry, limit int64) ([]byte, error) {
	if file.ID != "" {
		return n.objects.Read(ctx, file, limit)
	}
	text, err := n.disk.Read(ctx, file, limit)
	if err != nil {
		return nil, err
	}
	tracked := n.index.entries[file.Path]
	if tracked == nil || tracked.IntentToAdd {
		return n.clean(file, text, func() []byte { return nil }), nil
	}
	blob := file
	blob.ID = tracked.Hash.String()
	switch {
	case !n.index.isUnchanged(tracked, n.file(file.Path)):
		return n.clean(file, text, func() []byte {
			staged, _ := n.objects.Read(ctx, blob, limit) // an unreadable blob counts as empty
			return staged
		}), nil
	case plumbing.ComputeHash(plumbing.BlobObject, text) == tracked.Hash:
		return text, nil
	}
	return n.objects.Read(ctx, blob, limit)
}

// clean returns what Git would store for a new or modified file. staged returns the file's content in the index.
func (n *nextCommit) clean(file load.Entry, text []byte, staged func() []byte) []byte {
	mayBePointer := n.hasLFS && file.Mode == load.ModeFile && len(text) > 0
	if mayBePointer && n.eol.filter(file.Path) == "lfs" {
		return fmt.Appendf(nil, "%soid sha256:%s\nsize %d\n", filetree.LFSHeader, filetree.ContentID(text), len(text))
	}
	return n.eol.normalize(file, text, staged)
}

// commitSubtree is a directory of a nextCommit as a load.Tree.
type commitSubtree struct {
	commit      *nextCommit
	dir, prefix string
}

// Prefix implements load.Tree.
func (t *commitSubtree) Prefix() string { return t.prefix }

// Whole implements load.Tree.
func (t *commitSubtree) Whole() (load.Tree, string) { return &commitSubtree{commit: t.commit}, t.dir }

// List implements load.Tree.
func (t *commitSubtree) List(ctx context.Context, dir load.Entry) ([]load.Entry, error) {
	dir.Path = path.Join(t.dir, dir.Path)
	entries, err := t.commit.list(ctx, dir)
	for i := range entries {
		entries[i].Path = strings.TrimPrefix(entries[i].Path, t.dir+"/")
	}
	return entries, err
}

// Read implements load.Tree.
func (t *commitSubtree) Read(ctx context.Context, file load.Entry, limit int64) ([]byte, error) {
	file.Path = path.Join(t.dir, file.Path)
	return t.commit.read(ctx, file, limit)
}

// Stat implements filetree.Stater. Like Git, it reads only the files that have changed since they were staged.
func (t *commitSubtree) Stat(ctx context.Context, file load.Entry, limit int64) (filetree.Blob, error) {
	n := t.commit
	file.Path = path.Join(t.dir, file.Path)
	tracked := n.index.entries[file.Path]
	if file.ID == "" && tracked != nil && !tracked.IntentToAdd && n.index.isUnchanged(tracked, n.file(file.Path)) {
		file.ID = tracked.Hash.String()
	}
	if file.ID != "" {
		return filetree.Stat(ctx, n.objects, file, limit)
	}
	return filetree.BlobOf(n.read(ctx, file, limit))
}

// treeOutsideRepository returns the tree of a directory outside any repository. Kustomizations in that tree treat the
// current directory as the repository's root.
func treeOutsideRepository(tree load.Tree, dir string) (load.Tree, error) {
	rel, err := RelativePath(".", dir)
	if err != nil || escapesRoot(rel) {
		return tree, nil
	}
	whole, err := load.Dir(".", "")
	return &subtree{tree, whole, rel}, err
}

// RelativePath returns the slash-separated path of dir relative to root, or "" for root itself.
func RelativePath(root, dir string) (string, error) {
	from, err := realPath(root)
	if err != nil {
		return "", err
	}
	to, err := realPath(dir)
	if err != nil {
		return "", err
	}
	rel, err := filepath.Rel(from, to)
	if err != nil {
		return "", fmt.Errorf("find %s in its repository %s: %w", dir, root, err)
	}
	if rel == "." {
		return "", nil
	}
	return filepath.ToSlash(rel), nil
}

// subtree is the Tree of a subdirectory of another Tree.
type subtree struct {
	load.Tree
	whole load.Tree
	dir   string // the subdirectory's path in whole
}

// Whole implements load.Tree.
func (t *subtree) Whole() (load.Tree, string) { return t.whole, t.dir }

// IsDirectory reports whether name is a local directory.
func IsDirectory(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}

// CleanDir normalizes a repository directory to the form that load.Git expects: "" for the root.
func CleanDir(dir string) string { return strings.Trim(path.Clean("/"+filepath.ToSlash(dir)), "/") }
