// Package kustomize is the source for kustomizations. It resolves their references, bounds the cost of each build
// before running it, and traces every field of the output back to the line that sets it. The kustomize library never
// fetches or runs anything: it gets remote bases and rendered charts as files. Start at Source.Units.
package kustomize

import (
	"context"

	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/helm"
)

// Source finds the kustomizations of trees. It caches their parsed files. The zero value is ready to use, and it is
// safe for concurrent use.
type Source struct {
	Helm helm.Source // renders helmCharts; the other sources share it

	cache kustomizationCache
}

// Units returns the kustomizations to build. It moves the files that they use from listing.Files to listing.Inputs, and
// drops all other files in their directories. It records the files in scope.Repository, too.
func (s *Source) Units(ctx context.Context, scope *source.Scope, listing *source.Listing) ([]source.Unit, error) {
	if !hasKustomizations(listing) {
		return nil, nil
	}
	r := s.newRepository(scope, scope.Repository)
	roots, err := r.roots(ctx, listing)
	if err != nil {
		return nil, err
	}
	units := make([]source.Unit, len(roots))
	for i, root := range roots {
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case root.incomplete:
			units[i], err = s.completeUnit(ctx, scope, root.dir)
		default:
			units[i], err = r.newUnit(ctx, root)
		}
		if err != nil {
			return nil, err
		}
	}
	r.claimInputs(listing)
	return units, nil
}

// completeUnit resolves a kustomization again, now with remote references and charts. So nothing is fetched for the
// kustomizations that are not built.
func (s *Source) completeUnit(ctx context.Context, scope *source.Scope, name string) (source.Unit, error) {
	r := s.newRepository(scope, scope.Repository)
	r.fetches = true
	dir, err := r.find(ctx, "", name)
	if err != nil {
		return nil, err
	}
	root, err := r.layer(ctx, dir, "")
	if err != nil {
		return nil, err
	}
	return r.newUnit(ctx, root)
}

// DropKustomized removes the files in and below the directories of kustomizations from listing.Files. Unlike Units, it
// reads only the kustomizations and their plugin configurations.
func (s *Source) DropKustomized(ctx context.Context, files *source.Repository, listing *source.Listing) error {
	if !hasKustomizations(listing) {
		return nil
	}
	_, err := s.newRepository(&source.Scope{Repository: files}, files).roots(ctx, listing)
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
