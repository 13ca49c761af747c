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

// collectInputs returns the files that a server needs for a plan, keyed by their path in the tree. The files that
// kustomizations use come from collectSources instead.
func collectInputs(ctx context.Context, tree load.Tree) (map[string][]byte, error) {
	inputs, err := load.Inputs(ctx, tree)
	if err != nil {
		return nil, fmt.Errorf("collect the manifests: %w", err)
	}
	files := make(map[string][]byte, len(inputs))
	for _, e := range inputs {
		if files[e.Path], err = tree.Read(ctx, e, load.MaxFileBytes); err != nil {
			return nil, fmt.Errorf("read %s: %w", e.Path, err)
		}
	}
	return files, nil
}

// isDirectory reports whether name is a local directory.
func isDirectory(name string) bool {
	info, err := os.Stat(name)
	return err == nil && info.IsDir()
}
