package source

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

// pendingLink is a symbolic link that a walk has yet to follow.
type pendingLink struct {
	filetree.Entry
	rules IgnoreRules
	depth int
}

// realPath returns an entry's own path in the repository.
func (w *walker) realPath(e filetree.Entry) string {
	if e.Target != "" {
		return e.Real().Path
	}
	return path.Join(w.repository.Subdir(), e.Path)
}

// followLinks visits what the links lead to, unless the walk has been there.
func (w *walker) followLinks(ctx context.Context) error {
	if len(w.links) == 0 {
		return nil
	}
	for i := 0; i < len(w.links); i++ { // a linked directory may add more
		if err := w.followLink(ctx, w.links[i]); err != nil {
			return err
		}
	}
	for _, files := range [][]filetree.Entry{w.listing.Files, w.listing.Kustomizations, w.listing.IgnoreFiles} {
		slices.SortStableFunc(files, filetree.Entry.Compare)
		for _, e := range files {
			if e.Target != "" {
				w.listing.Linked = append(w.listing.Linked, e.Real())
			}
		}
	}
	return nil
}

func (w *walker) followLink(ctx context.Context, link pendingLink) error {
	links := w.repository.Fork()
	target, err := links.Follow(ctx, w.realPath(link.Entry))
	broken, isBroken := errors.AsType[*PathError](err)
	switch {
	case isBroken:
		w.reportBrokenLink(ctx, link, broken)
		return nil
	case err != nil:
		return err
	case target.Mode == filetree.ModeFile && !IsManifest(link.Path) && !IsKustomization(link.Path):
		return nil
	}
	w.listing.Linked = append(w.listing.Linked, links.Used()...)
	if target.Mode == filetree.ModeFile && w.visited[target.Target] {
		w.listing.FileLinks = append(w.listing.FileLinks, link.Entry)
	}
	target.Path = link.Path
	return w.visit(ctx, target, link.rules, link.depth)
}

// reportBrokenLink adds a problem if a link is named like a manifest, or may have led to a directory of them.
func (w *walker) reportBrokenLink(ctx context.Context, link pendingLink, why *PathError) {
	message := why.Message
	switch {
	case IsManifest(link.Path):
		w.listing.FileLinks = append(w.listing.FileLinks, link.Entry)
	case !mayBeDirectory(link.Path), why.NotExist && w.wouldWalkTarget(ctx, link):
		return
	default:
		message += "; if it leads to no manifests, list it in " + IgnoreFile
	}
	w.listing.addProblem(object.CodeInvalidFile, link.Path, "%s", message)
}

// wouldWalkTarget reports whether the walk would have found a link's missing target without the link.
func (w *walker) wouldWalkTarget(ctx context.Context, link pendingLink) bool {
	subdir := w.repository.Subdir()
	target, err := w.repository.RealPath(ctx, w.realPath(link.Entry))
	if err != nil || !isInside(target, subdir) {
		return false
	}
	name := strings.TrimPrefix(target, subdir+"/")
	isHidden := strings.Contains("/"+name, "/.")
	return !isHidden && !link.rules.Matches(filetree.Entry{Path: name, Mode: filetree.ModeDir})
}

// ReadFile reads a file of a Listing of tree. If the file is larger than limit, the error is a *filetree.TooLargeError.
func ReadFile(ctx context.Context, tree filetree.Tree, file filetree.Entry, limit int64) ([]byte, error) {
	if file.Target != "" {
		tree, _ = tree.Whole()
	}
	return tree.Read(ctx, file.Real(), limit)
}
