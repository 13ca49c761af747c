package load

import (
	"cmp"
	"context"
	"maps"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// renderedUnit is the manifest of a unit.
type renderedUnit struct {
	*decode.Manifest
	root string // see source.Renderer
	key  string // see source.Unit.CacheKey
}

// renderUnits returns the manifest of each unit, in the same order. app is the zero ID for the units below --path.
func (p *pass) renderUnits(ctx context.Context, app source.ID, units []source.Unit) ([]renderedUnit, error) {
	rendered := make([]renderedUnit, len(units))
	errs := make([]error, len(units))
	inParallel(len(units), cap(p.slots), func(i int) {
		unit := units[i]
		ctx := chargedAt(ctx, source.StartOf(unit.Root()))
		rendered[i] = renderedUnit{root: unit.Root(), key: unit.CacheKey()}
		if p.decryption != nil {
			rendered[i].Manifest, errs[i] = p.decryptUnit(ctx, unitID{app, i}, unit)
		} else {
			rendered[i].Manifest, errs[i] = p.manifestOf(ctx, unit)
		}
		if errs[i] == nil {
			errs[i] = limits.Charge(ctx, referenceBytes*int64(1+rendered[i].Count()))
		}
	})
	return rendered, cmp.Or(errs...)
}

// manifestOf returns a unit's manifest with placeholders. It caches the manifest unless rendering has failed.
func (p *pass) manifestOf(ctx context.Context, unit source.Unit) (*decode.Manifest, error) {
	key := unit.CacheKey()
	if m, ok := p.rendered.Load(key); ok {
		return m.(*decode.Manifest), nil
	}
	m := p.cached(key)
	if m == nil {
		var err error
		if m, err = p.render(ctx, unit, nil); err != nil {
			return nil, err
		}
		if len(m.Problems) == 0 {
			p.cache.put(key, m)
		}
		m = withoutDoubtfulProblems(m)
	} else if limits.Charge(ctx, int64(m.Size)) != nil || chargeAliases(ctx, m.AliasBytes) != nil {
		return nil, context.Cause(ctx) // the verdict must not depend on the cache
	}
	if key == "" {
		return m, nil
	}
	first, _ := p.rendered.LoadOrStore(key, m)
	return first.(*decode.Manifest), nil
}

// render renders and decodes a unit. edit may replace each document's value before it is decoded.
func (p *pass) render(
	ctx context.Context, unit source.Unit, edit func(source.Document) *yamltree.Value,
) (m *decode.Manifest, err error) {
	p.slots <- struct{}{}
	defer func() { <-p.slots }()
	defer func() {
		if reason := recover(); reason != nil {
			problem := source.StartOf(unit.Root()).Problem(object.CodeInternalError, source.BugMessage, reason)
			m, err = decode.Failed(problem), nil
		}
	}()
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	defer meterPart(ctx)()
	d := newDecoder()
	out, err := renderCharged(ctx, unit, &d.Problems, func(doc source.Document) {
		if edit != nil {
			doc.Value = edit(doc)
		}
		d.Decode(doc)
	})
	problems, err := splitError(err)
	out.Problems = append(out.Problems, problems...)
	p.parsed.Add(1)
	return d.RenderedManifest(unit, out), err
}

// withoutDoubtfulProblems turns the problems of a chart with hidden values into notes. These values may solve them.
func withoutDoubtfulProblems(m *decode.Manifest) *decode.Manifest {
	if m.Hidden == "" || len(m.Problems) == 0 {
		return m
	}
	note := m.Problems[0]
	note.Code = object.CodeSkipped
	note.Message += "; the chart also has encrypted values, so it is checked only when the commit is activated"
	doubtful := decode.Noted(source.NoteOf(note))
	doubtful.Unparsed.All = true
	doubtful.Encrypted, doubtful.Releases = m.Encrypted, m.Releases
	doubtful.Hidden, doubtful.Lookups = m.Hidden, m.Lookups
	return doubtful
}

// countInputs returns the total size of the files that units use, each counted once. If the total exceeds
// limits.TreeBytes, it adds a problem to listing and clears listing.Files.
func countInputs(repository *source.Repository, listing *source.Listing, rendered []renderedUnit) (total int) {
	sizes := map[string]int{}
	for _, m := range rendered {
		maps.Copy(sizes, m.Inputs)
	}
	for _, input := range listing.Inputs {
		total += sizes[input.Path]
		if total > limits.TreeBytes {
			at := source.StartOf(repository.DisplayPath(input.Path))
			problem := at.Problem(object.CodeLimitExceeded, source.TreeTooLarge, limits.TreeBytes)
			listing.Problems = append(listing.Problems, problem)
			listing.Files, listing.Incomplete = nil, true
			break
		}
	}
	return total
}
