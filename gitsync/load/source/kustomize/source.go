// Package kustomize is the source for kustomizations. It resolves their references within the repository, bounds the
// cost of each build before running it, and traces every field of the output back to the line that sets it. It never
// fetches or runs anything. Start at Source.Units.
package kustomize

import (
	"context"

	"github.com/mainstay-cluster/mainstay/gitsync/load/filetree"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
)

// Source finds the kustomizations of trees. It caches their parsed files. The zero value is ready to use, and it is
// safe for concurrent use.
type Source struct{ cache kustomizationCache }

// Units returns the kustomizations to build. It moves the files that they use from listing.Files to listing.Inputs, and
// drops all other files in their directories. It records the files in scope.Repository, too.
func (s *Source) Units(ctx context.Context, scope *source.Scope, listing *source.Listing) ([]source.Unit, error) {
	if !hasKustomizations(listing) {
		return nil, nil
	}
	r := s.newRepository(scope.Repository)
	roots, err := r.roots(ctx, listing)
	if err != nil {
		return nil, err
	}
	units := make([]source.Unit, len(roots))
	inputs := make(map[string]filetree.Entry)
	for i, root := range roots {
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		b := r.newBuild(root)
		b.program = scope.Program
		for _, use := range b.files {
			inputs[use.file.Path] = use.file
		}
		if err := r.setCacheKey(ctx, b); err != nil {
			return nil, err
		}
		units[i] = unit{b, r}
	}
	r.claimInputs(listing, inputs)
	return units, nil
}

// DropKustomized removes the files in and below the directories of kustomizations from listing.Files. Unlike Units, it
// reads only the kustomizations and their plugin configurations.
func (s *Source) DropKustomized(ctx context.Context, files *source.Repository, listing *source.Listing) error {
	if !hasKustomizations(listing) {
		return nil
	}
	_, err := s.newRepository(files).roots(ctx, listing)
	return err
}

// unit implements source.Unit. Decoded objects refer only to the embedded build, so they do not keep the repository in
// memory.
type unit struct {
	*build
	repository *repository
}

func (u unit) CacheKey() string { return u.cacheKey }

func (u unit) Read(ctx context.Context) error { return u.repository.readAll(ctx, u.build) }
