package source

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
)

// Lookups are the paths that a Repository was asked about, whether or not they exist.
type Lookups map[string]lookup

// lookup is a set of questions about a path.
type lookup uint8

const (
	lookupMode lookup = 1 << iota
	lookupEntries
	lookupContent
)

// Tracing is like Fork, but the result also records its Lookups.
func (r *Repository) Tracing() *Repository {
	return &Repository{contents: r.contents, boundary: r.boundary, lookups: Lookups{}}
}

func (r *Repository) trace(name string, question lookup) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.lookups != nil {
		r.lookups[name] |= question
	}
}

// Lookups returns what has been looked up since Tracing.
func (r *Repository) Lookups() Lookups {
	r.mu.Lock()
	defer r.mu.Unlock()
	return maps.Clone(r.lookups)
}

// Digest repeats lookups, and returns a digest of the answers. It records the files that were read as used.
func (r *Repository) Digest(ctx context.Context, lookups Lookups) (string, error) {
	hash := sha256.New()
	for _, name := range slices.Sorted(maps.Keys(lookups)) {
		var entries []filetree.Entry
		var id string
		found, err := r.Find(ctx, name)
		switch {
		case err != nil && found.Mode != filetree.ModeSymlink || found.Path != name:
		case found.Mode == filetree.ModeDir && lookups[name]&lookupEntries != 0:
			entries, err = r.List(ctx, found)
		case found.Mode != filetree.ModeDir && lookups[name]&lookupContent != 0:
			id, err = r.ID(ctx, found)
		}
		if _, isAnswer := errors.AsType[*PathError](err); err != nil && !isAnswer {
			return "", err
		}
		fmt.Fprintf(hash, "%q %s %v\n", name, id, err)
		for _, e := range append([]filetree.Entry{found}, entries...) {
			fmt.Fprintf(hash, "%q %d %t\n", e.Path, e.Mode, e.Executable)
		}
	}
	return fmt.Sprintf("%x", hash.Sum(nil)), nil
}
