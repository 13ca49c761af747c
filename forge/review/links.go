package review

import (
	"cmp"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// fileLinks links places in files to the forge. A nil *fileLinks links nothing.
type fileLinks struct {
	lineURL            func(commit, path string, line int) string
	prefix             string // the path of a followed submodule and a slash, or ""
	merged, head, base *snapshot
	active             *snapshot // nil if it is unknown
}

// snapshot is a commit with its files.
type snapshot struct {
	commit string
	tree   *gitobject.Tree
}

// readSnapshot returns nil if the commit cannot be read.
func readSnapshot(objects storer.EncodedObjectStorer, hash plumbing.Hash) *snapshot {
	commit, err := gitobject.GetCommit(objects, hash)
	if err != nil {
		return nil
	}
	tree, err := commit.Tree()
	if err != nil {
		return nil
	}
	return &snapshot{commit: hash.String(), tree: tree}
}

// treeHash returns the hash of all files, or "" if s is nil.
func (s *snapshot) treeHash() string {
	if s == nil {
		return ""
	}
	return s.tree.Hash.String()
}

// blob returns the hash of a file, or the zero hash if there is none. s may be nil.
func (s *snapshot) blob(path string) plumbing.Hash {
	if s == nil {
		return plumbing.ZeroHash
	}
	entry, err := s.tree.FindEntry(path)
	if err != nil {
		return plumbing.ZeroHash
	}
	return entry.Hash
}

// declared formats a place in the merged files. The forge does not have the merge, so the link goes to the side that
// has the same file. If both sides changed the file, it goes to the pull request, whose lines may be off.
func (l *fileLinks) declared(path string, line, column int) string {
	place := object.Problem{Path: path, Line: line, Column: column}
	switch {
	case l == nil:
		return codeSpan(place.String())
	case l.base.blob(l.own(path)) == l.merged.blob(l.own(path)):
		return l.link(l.base, place)
	}
	return l.link(l.head, place)
}

// deleted formats a place in the files of the active revision.
func (l *fileLinks) deleted(path string, line int) string {
	place := object.Problem{Path: path, Line: line}
	if l == nil {
		return codeSpan(place.String())
	}
	return l.link(l.active, place)
}

// own returns the path of a file in the repository of the pull request, or "" if it is in another.
func (l *fileLinks) own(path string) string {
	if rest, ok := strings.CutPrefix(path, l.prefix); ok {
		return rest
	}
	return ""
}

// link links a place, unless its file is not in the commit, as with a remote chart. Not all forges let a code span
// hide brackets from the link around it.
func (l *fileLinks) link(in *snapshot, place object.Problem) string {
	own := l.own(place.Path)
	place.Path = cmp.Or(own, place.Path)
	text := codeSpan(place.String())
	if strings.ContainsAny(own, "[]`") || in.blob(own).IsZero() {
		return text
	}
	return "[" + text + "](" + l.lineURL(in.commit, own, max(place.Line, 1)) + ")"
}
