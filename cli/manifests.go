package cli

import (
	"context"
	"fmt"
	"os"
	"path/filepath"

	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// treeOutsideRepository returns the tree of a directory outside any repository. Kustomizations in that tree treat the
// current directory as the repository's root.
func treeOutsideRepository(tree load.Tree, dir string) (load.Tree, error) {
	rel, err := relativePath(".", dir)
	if err != nil || escapesRoot(rel) {
		return tree, nil
	}
	whole, err := load.Dir(".", "")
	return &subtree{tree, whole, rel}, err
}

// relativePath returns the slash-separated path of dir relative to root, or "" for root itself.
func relativePath(root, dir string) (string, error) {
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

// readEntries returns the contents of files by their paths.
func readEntries(ctx context.Context, tree load.Tree, entries []load.Entry) (files map[string][]byte, err error) {
	files = make(map[string][]byte, len(entries))
	for _, e := range entries {
		if files[e.Path], err = tree.Read(ctx, e, load.MaxFileBytes); err != nil {
			return nil, fmt.Errorf("read %s: %w", e.Path, err)
		}
	}
	return files, nil
}

// collectInputs returns the files that a server needs for a plan, keyed by their path in the tree. The files that
// kustomizations use are sent separately.
func collectInputs(ctx context.Context, tree load.Tree) (map[string][]byte, error) {
	inputs, err := load.Inputs(ctx, tree)
	if err != nil {
		return nil, fmt.Errorf("collect the manifests: %w", err)
	}
	return readEntries(ctx, tree, inputs)
}

// isDirectory reports whether name is a local directory.
func isDirectory(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}
