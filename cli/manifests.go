package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/go-git/go-billy/v5/osfs"
	"github.com/go-git/go-git/v5"
	"github.com/go-git/go-git/v5/plumbing/format/gitignore"

	"github.com/mainstay-cluster/mainstay/gitsync/load"
)

// worktree returns the current files in a directory, except those that Git ignores. Paths in problems start with
// prefix.
func worktree(dir, prefix string) (load.Tree, error) {
	if _, err := os.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("there is no directory %s", dir)
	}
	tree, err := load.Dir(dir, prefix)
	if err != nil {
		return nil, err
	}
	root, err := worktreeRoot(dir)
	if err != nil {
		return nil, err
	}
	if root == "" {
		return withoutRepository(tree, dir)
	}
	below, err := pathBelow(root, dir)
	if err != nil {
		return nil, err
	}
	whole, err := load.Dir(root, "")
	if err != nil {
		return nil, err
	}
	patterns, err := gitignore.ReadPatterns(osfs.New(root), nil)
	if err != nil {
		return nil, fmt.Errorf("read what Git ignores in %s: %w", root, err)
	}
	t := &unignored{subtree: subtree{tree, whole, below}, ignored: gitignore.NewMatcher(patterns)}
	if t.ignored.Match(splitPath(below), true) {
		return nil, fmt.Errorf("%s is ignored by Git: what Git ignores is in no commit, and is left out", dir)
	}
	return t, nil
}

// withoutRepository returns the tree of a directory outside any repository. For its kustomizations, the current
// directory stands in for the repository's root.
func withoutRepository(tree load.Tree, dir string) (load.Tree, error) {
	below, err := pathBelow(".", dir)
	if err != nil || below == ".." || strings.HasPrefix(below, "../") {
		return tree, nil
	}
	whole, err := load.Dir(".", "")
	return &subtree{tree, whole, below}, err
}

// pathBelow returns the slash-separated path of dir relative to root, or "" for root itself.
func pathBelow(root, dir string) (string, error) {
	from, err := realPath(root)
	if err != nil {
		return "", err
	}
	to, err := realPath(dir)
	if err != nil {
		return "", err
	}
	below, err := filepath.Rel(from, to)
	if err != nil {
		return "", fmt.Errorf("find %s in its repository %s: %w", dir, root, err)
	}
	if below == "." {
		return "", nil
	}
	return filepath.ToSlash(below), nil
}

// subtree is a Tree for the directory below within the Tree whole.
type subtree struct {
	load.Tree
	whole load.Tree
	below string
}

// Whole implements load.Tree.
func (t *subtree) Whole() (load.Tree, string) { return t.whole, t.below }

// worktreeRoot returns the top directory of the Git worktree that contains dir, "" if there is none.
func worktreeRoot(dir string) (string, error) {
	repo, err := git.PlainOpenWithOptions(dir, &git.PlainOpenOptions{DetectDotGit: true, EnableDotGitCommonDir: true})
	if errors.Is(err, git.ErrRepositoryNotExists) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("open the Git repository of %s: %w", dir, err)
	}
	tree, err := repo.Worktree()
	if errors.Is(err, git.ErrIsBareRepository) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("open the Git worktree of %s: %w", dir, err)
	}
	return realPath(tree.Filesystem.Root())
}

func realPath(dir string) (string, error) {
	absolute, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}
	return filepath.EvalSymlinks(absolute)
}

func splitPath(p string) []string {
	if p = filepath.ToSlash(filepath.Clean(p)); p == "." {
		return nil
	}
	return strings.Split(p, "/")
}

// unignored is a Tree without the files that Git ignores and without .git.
type unignored struct {
	subtree
	ignored gitignore.Matcher
}

// Whole implements load.Tree.
func (t *unignored) Whole() (load.Tree, string) {
	return &unignored{subtree: subtree{t.whole, t.whole, ""}, ignored: t.ignored}, t.below
}

// List implements load.Tree.
func (t *unignored) List(ctx context.Context, dir load.Entry) ([]load.Entry, error) {
	entries, err := t.Tree.List(ctx, dir)
	return slices.DeleteFunc(entries, func(e load.Entry) bool {
		inRepository := slices.Concat(splitPath(t.below), strings.Split(e.Path, "/"))
		return path.Base(e.Path) == git.GitDirName || t.ignored.Match(inRepository, e.Mode == load.ModeDir)
	}), err
}

// maxDepth limits how deep directories are nested. The loader has already rejected trees that go deeper.
const maxDepth = 32

// collectSources returns the files that kustomizations use, by their path in the repository.
func collectSources(ctx context.Context, tree load.Tree, sources []load.Entry) (map[string][]byte, error) {
	if len(sources) == 0 {
		return nil, nil
	}
	whole, _ := tree.Whole()
	files := make(map[string][]byte, len(sources))
	for _, e := range sources {
		text, err := whole.Read(ctx, e, load.MaxFileBytes)
		if err != nil {
			return nil, fmt.Errorf("read %s: %w", e.Path, err)
		}
		files[e.Path] = text
	}
	return files, nil
}

// collect returns the files that a server needs for a plan, by their path in the tree: manifests and ignore files.
func collect(ctx context.Context, tree load.Tree) (map[string][]byte, error) {
	files := map[string][]byte{}
	var walk func(dir load.Entry, depth int) error
	walk = func(dir load.Entry, depth int) error {
		entries, err := tree.List(ctx, dir)
		if err != nil || depth > maxDepth {
			return err
		}
		for _, e := range entries {
			switch {
			case e.Mode == load.ModeDir && !strings.HasPrefix(path.Base(e.Path), "."):
				err = walk(e, depth+1)
			case e.Mode == load.ModeFile && isManifest(e.Path):
				files[e.Path], err = tree.Read(ctx, e, load.MaxFileBytes)
			}
			var large *load.TooLargeError
			// The loader has accepted the tree, so a file that is too large is one that an ignore file skips.
			if err != nil && !errors.As(err, &large) {
				return err
			}
		}
		return nil
	}
	if err := walk(load.Entry{Mode: load.ModeDir}, 0); err != nil {
		return nil, fmt.Errorf("collect the manifests: %w", err)
	}
	return files, nil
}

func isManifest(name string) bool {
	base := path.Base(name)
	if base == ".mainstayignore" {
		return true
	}
	return !strings.HasPrefix(base, ".") && load.IsManifest(base)
}

// isDirectory reports whether name is a local directory.
func isDirectory(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}
