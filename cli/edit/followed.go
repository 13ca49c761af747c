package edit

import (
	"context"
	"fmt"
	"io/fs"
	"path"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/lookup"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// ownSubmodule returns the path of the followed submodule that the working tree is, or "".
func (e *Editor) ownSubmodule() string {
	if e.app == nil {
		return ""
	}
	return e.app.Spec.Pin(e.app.Name).Path
}

func (e *Editor) readFollowed() (followed source.Followed) {
	if settings := e.settings(); settings != nil {
		for _, dir := range specOf(settings).Follow {
			followed = append(followed, path.Join(e.tree.Prefix(), dir))
		}
	}
	return followed
}

// isForeign reports whether a file is in another of the cluster's repositories. A commit here would not deploy an edit.
func (e *Editor) isForeign(name string) bool { return e.followed.Owner(name) != e.ownSubmodule() }

// inClone returns the path of a file from the root of the working tree.
func (e *Editor) inClone(name string) string { return strings.TrimPrefix(name, e.ownSubmodule()+"/") }

// whereToEdit returns the advice for a foreign file.
func (e *Editor) whereToEdit(name string) string {
	if submodule := e.followed.Owner(name); submodule != "" {
		return "Run this command in a clone of the followed repository " + path.Base(submodule)
	}
	return "Run this command in a clone of " + output.OneLine(e.app.Status.Repo)
}

// foreignFile returns the last file of the candidates that is in another repository, or "".
func (e *Editor) foreignFile(candidates []candidate) (name string) {
	for _, c := range candidates {
		if e.isForeign(c.file) {
			name = c.file
		}
	}
	return name
}

// checkDeclaresNodes returns an error in a followed repository, whose manifests the cluster does not read.
func (e *Editor) checkDeclaresNodes() error {
	if e.app == nil {
		return nil
	}
	return fmt.Errorf("a followed repository cannot change a node\n%s", e.whereToEdit(source.ClusterFile))
}

func (e *Editor) workingProject() string {
	if e.app == nil {
		return lookup.WorkingProject()
	}
	return e.app.Name
}

// treeWith returns the tree with other content in some files.
func (e *Editor) treeWith(edited map[string][]byte) load.Tree {
	if e.app == nil {
		return editedTree{e.tree, edited}
	}
	own := map[string][]byte{}
	for name, text := range edited {
		own[e.inClone(name)] = text
	}
	return e.app.Replace(e.tree, e.app.Name, editedTree{e.app.Own, own})
}

// Checkout implements remote.Checkouts. The commits of submodules are among the loadedInputs.
func (editedTree) Checkout(context.Context, string, string) (remote.Download, error) {
	return remote.Download{}, fs.ErrNotExist
}

// Worktree implements remote.Checkouts.
func (t editedTree) Worktree(name string) load.Tree {
	if checkouts, ok := t.Tree.(remote.Checkouts); ok {
		return checkouts.Worktree(name)
	}
	return nil
}
