// Package secrets implements `key` and `secret`, and derives the passwords of backups. It writes files in the user's
// working tree, never contacts a cluster, and never prints a Secret's value, not even in an error. Start at Workspace.
package secrets

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// Workspace holds what the commands share. Its methods resolve relative paths against the current directory.
type Workspace struct {
	In  io.Reader
	Out io.Writer // gets only keys and other results, so that it can be redirected
	Err io.Writer // gets reports and advice

	KeyFile string // "" means the places where sops looks
	Path    string // the servers' --path, relative to the repository's root; "" means to look for mainstay.yaml

	Readable []string // the names of the values that Edit may turn readable

	OmitsAdvice bool // the caller says what to do next

	clusters map[string][]string // caches findClusters, by the repository's root
}

func (w *Workspace) printf(format string, args ...any) { fmt.Fprintf(w.Err, format+"\n", args...) }

// Manifests returns the top directory of the current repository, and the directory at the servers' --path. Outside a
// repository, the current directory stands for the top directory, unless a mainstay.yaml is above it.
func (w *Workspace) Manifests() (root, dir string, err error) {
	here := resolve(".")
	root = worktreeRoot(here)
	if w.Path != "" {
		root = cmp.Or(root, here)
		dir, err = w.explicitClusterDir(root)
		return root, dir, err
	}
	dir, err = w.clusterDir(here)
	return cmp.Or(root, dir, here), cmp.Or(dir, here), err
}

// clusterDir returns the directory at the servers' --path for the cluster that a file in dir belongs to. It returns ""
// if dir is neither in a repository nor below a mainstay.yaml.
func (w *Workspace) clusterDir(dir string) (string, error) {
	root := worktreeRoot(dir)
	nearest := findUpward(dir, source.ClusterFile)
	if root != "" && !isBelow(root, nearest) {
		nearest = ""
	}
	if w.Path != "" {
		// --path does not apply to another cluster's files. Otherwise rekey would encrypt them for the wrong key.
		if chosen, err := w.explicitClusterDir(root); err != nil || nearest == "" || isBelow(nearest, chosen) {
			return chosen, err
		}
	}
	if nearest != "" || root == "" {
		return nearest, nil
	}
	clusters := w.findClusters(root)
	for _, cluster := range clusters {
		if len(clusters) == 1 || cluster != root && isBelow(cluster, dir) {
			return cluster, nil
		}
	}
	if len(clusters) == 0 {
		return root, nil
	}
	names := make([]string, len(clusters))
	for i, cluster := range clusters {
		names[i] = relativeTo(root, cluster)
	}
	return "", fmt.Errorf("%w: choose one with --path %s", errSeveralClusters, strings.Join(names, " or --path "))
}

var errSeveralClusters = errors.New("the repository has several clusters")

func (w *Workspace) explicitClusterDir(root string) (string, error) {
	if root == "" {
		return "", errors.New("--path names a directory of a Git repository: run this command in a clone")
	}
	dir := filepath.Join(root, filepath.FromSlash(w.Path))
	if info, err := os.Stat(dir); err != nil || !info.IsDir() || !isBelow(root, dir) {
		return "", fmt.Errorf("--path %s is not a directory of the repository: use a path relative to %s", w.Path, root)
	}
	return dir, nil
}

// findClusters returns the directories of a repository that have a mainstay.yaml or, if there is none, a cluster key.
func (w *Workspace) findClusters(root string) []string {
	if found, ok := w.clusters[root]; ok {
		return found
	}
	var declared, keyed []string
	files, _ := listFiles(root) // a directory that cannot be read cannot be committed either
	for _, file := range files {
		if dir, ok := clusterKeyDir(file); ok {
			keyed = append(keyed, dir)
		}
		if filepath.Base(file) == source.ClusterFile && !strings.Contains("/"+relativeTo(root, file), "/.") {
			declared = append(declared, filepath.Dir(file))
		}
	}
	if len(declared) == 0 {
		declared = keyed
	}
	w.clusters = map[string][]string{root: declared}
	return declared
}

// clusterKeyDir returns the directory of the cluster, if file is its cluster key.
func clusterKeyDir(file string) (string, bool) {
	return strings.CutSuffix(file, filepath.FromSlash("/"+clusterkey.Path))
}

// listFiles returns the regular files in or at path, even after an error. It skips nested repositories and links.
func listFiles(path string) (files []string, err error) {
	var errs []error
	err = filepath.WalkDir(path, func(name string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			errs = append(errs, err)
		case entry.IsDir() && (entry.Name() == ".git" || name != path && exists(filepath.Join(name, ".git"))):
			return filepath.SkipDir
		case entry.Type().IsRegular():
			files = append(files, name)
		}
		return nil
	})
	return files, errors.Join(append(errs, err)...)
}

// worktreeRoot returns the top directory of the Git working tree that contains dir, or "".
func worktreeRoot(dir string) string { return findUpward(dir, ".git") }

// findUpward returns the nearest directory at or above dir that contains name, or "".
func findUpward(dir, name string) string {
	for !exists(filepath.Join(dir, name)) {
		if filepath.Dir(dir) == dir {
			return ""
		}
		dir = filepath.Dir(dir)
	}
	return dir
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// resolve returns path as an absolute path without symbolic links. The path need not exist.
func resolve(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if real, err := filepath.EvalSymlinks(path); err == nil {
		return real
	}
	if filepath.Dir(path) == path {
		return path
	}
	return filepath.Join(resolve(filepath.Dir(path)), filepath.Base(path))
}

// relativeTo returns path relative to dir, with slashes. It returns path itself if that is impossible.
func relativeTo(dir, path string) string {
	rel, err := filepath.Rel(dir, path)
	if err != nil {
		return path
	}
	return filepath.ToSlash(rel)
}

// isBelow reports whether path is dir or inside it.
func isBelow(dir, path string) bool { return filepath.IsLocal(relativeTo(dir, path)) }

// display returns a resolved path for messages: relative, if it is in the current directory or its repository.
func display(path string) string {
	here := resolve(".")
	if root := worktreeRoot(here); isBelow(here, path) || root != "" && isBelow(root, path) {
		return relativeTo(here, path)
	}
	return path
}
