package load

import (
	"crypto/sha256"
	"fmt"
	"strings"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/filemode"
	gitobject "github.com/go-git/go-git/v5/plumbing/object"
	"github.com/go-git/go-git/v5/plumbing/storer"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose"
)

// Layout is a digest of a commit's ignore files, kustomizations and Compose files, which decide which files are
// manifests. If two commits have the same Layout, an unchanged plain manifest declares the same objects in both.
type Layout [sha256.Size]byte

// Layouts computes the Layout of commits. It caches results, so it reads each directory only once.
type Layouts struct {
	store storer.EncodedObjectStorer
	known map[plumbing.Hash]Layout
}

// NewLayouts returns the Layouts of commits in store.
func NewLayouts(store storer.EncodedObjectStorer) *Layouts {
	return &Layouts{store, make(map[plumbing.Hash]Layout)}
}

// Of returns the Layout of the Git tree with this hash, usually a commit's root tree.
func (l *Layouts) Of(tree plumbing.Hash) (layout Layout, err error) {
	defer filetree.RecoverCorruption(&err)
	if layout, ok := l.known[tree]; ok {
		return layout, nil
	}
	dir, err := gitobject.GetTree(l.store, tree)
	if err != nil {
		return Layout{}, fmt.Errorf("read tree %s: %w", tree, err)
	}
	var rules strings.Builder
	for _, e := range dir.Entries {
		switch {
		case e.Mode == filemode.Dir && !strings.HasPrefix(e.Name, "."):
			sublayout, err := l.Of(e.Hash)
			if err != nil {
				return Layout{}, err
			}
			if sublayout != (Layout{}) {
				fmt.Fprintf(&rules, "%q %x\n", e.Name, sublayout)
			}
		case e.Name == source.IgnoreFile || e.Name == source.ChartFile || source.IsKustomization(e.Name) ||
			compose.IsFileName(e.Name):
			fmt.Fprintf(&rules, "%q %s %s\n", e.Name, e.Mode, e.Hash)
		}
	}
	if rules.Len() > 0 {
		layout = sha256.Sum256([]byte(rules.String()))
	}
	l.known[tree] = layout
	return layout, nil
}
