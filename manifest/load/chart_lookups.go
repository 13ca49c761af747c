package load

import (
	"context"
	"slices"

	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// maxLookupRounds limits how often one object that a chart has looked up may lead it to another.
const maxLookupRounds = 8

// renderApplication builds and renders the units of an application. Only a rendering shows what a chart looks up. So it
// renders the chart again, with the objects that it has asked for, until it asks for no others.
func (p *pass) renderApplication(ctx context.Context, l *lookups, app *builtApplication) error {
	if p.decryption != nil {
		app.lookups = slices.Clone(p.decryption.lookups[app.ID])
	}
	app.Found = l.answer(app)
	for range maxLookupRounds {
		units, err := metered(ctx, app.Build)
		if err == nil {
			app.units, err = p.renderUnits(ctx, app.ID, units)
		}
		if err != nil {
			app.units = nil // some have no manifest
			return err
		}
		app.addLookups()
		found := l.answer(app)
		if len(found) == len(app.Found) {
			break
		}
		app.Found = found
	}
	return nil
}

// addLookups adds the new lookups of a HelmRelease's last rendering.
func (app *builtApplication) addLookups() {
	if app.Kind != "HelmRelease" {
		return
	}
	for _, unit := range app.units {
		for _, lookup := range unit.Lookups {
			if !slices.ContainsFunc(app.lookups, func(l source.Lookup) bool { return l.Query == lookup.Query }) {
				app.lookups = append(app.lookups, lookup)
			}
		}
	}
}

// answer returns the results of an application's lookups, without those that find nothing.
func (l *lookups) answer(app *builtApplication) (all []source.Found) {
	for _, lookup := range app.lookups {
		q := chartQuery{Lookup: lookup, application: app.ID, isTenant: app.IsRestricted()}
		matches := l.index.match(q)
		l.mu.Lock()
		l.matches[q] = matches
		l.mu.Unlock()
		found := source.Found{Query: lookup.Query}
		for _, d := range matches {
			found.Objects = append(found.Objects, d.SourceObject())
		}
		if len(matches) > 0 {
			all = append(all, found)
		}
	}
	return all
}

// chartQuery is a lookup with the application that makes it.
type chartQuery struct {
	source.Lookup
	application source.ID
	isTenant    bool
}

// match returns the objects that a chart finds, sorted by namespace and name.
func (x *index) match(q chartQuery) (matches []indexed) {
	x.allOnce.Do(x.fillAll)
	for _, d := range x.all[schema.FromAPIVersionAndKind(q.APIVersion, q.Kind).GroupKind()] {
		if q.selects(d.Located) {
			matches = append(matches, d)
		}
	}
	slices.SortStableFunc(matches, func(a, b indexed) int { return a.SourceID().Compare(b.SourceID()) })
	return slices.CompactFunc(matches, func(a, b indexed) bool { return a.SourceID() == b.SourceID() })
}

func (q chartQuery) selects(d decode.Located) bool {
	namespace := d.Object.GetNamespace()
	switch {
	case q.Name != "" && q.Name != d.Object.GetName():
		return false
	case q.Namespace != "" && namespace != "" && q.Namespace != namespace:
		return false
	case q.isTenant && namespace != q.application.Namespace:
		return false
	case q.IsOwn: // Two charts that each render an object unless it exists would otherwise take turns forever.
		return d.Release == ""
	}
	return d.Application == nil || d.Application.ID != q.application
}

func (x *index) fillAll() {
	x.all = map[schema.GroupKind][]indexed{}
	for _, added := range x.manifests {
		for _, d := range x.locate(added.manifest, added.Located) {
			if id := d.SourceID(); d.Value() != nil || len(d.Declared) > 0 {
				kind := schema.GroupKind{Group: id.Group, Kind: id.Kind}
				x.all[kind] = append(x.all[kind], indexed{d, added.manifest})
			}
		}
	}
}
