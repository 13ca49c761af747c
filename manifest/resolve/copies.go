package resolve

import (
	"bytes"
	"slices"

	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// withoutCopies removes the objects that another application or release has already declared in the same way. Charts
// often bring the same CustomResourceDefinition, and applications the same Namespace. It modifies all.
func withoutCopies(all []decode.Located) []decode.Located {
	isShared := func(d decode.Located) bool { return d.Application != nil || d.Release != "" }
	if !slices.ContainsFunc(all, isShared) {
		return all
	}
	all = withoutOverridden(all)
	seen := make(map[source.ID]decode.Located, len(all))
	return slices.DeleteFunc(all, func(d decode.Located) bool {
		first, ok := seen[d.SourceID()]
		if !ok {
			seen[d.SourceID()] = d
		}
		isOther := first.Declaration != nil && (first.Application != d.Application || first.Release != d.Release)
		return isOther && bytes.Equal(first.Declared, d.Declared)
	})
}

// withoutOverridden keeps the last of the objects with one ID in an Application with several sources, as Argo CD does.
// Likewise, the manifest of a Namespace replaces managedNamespaceMetadata.
func withoutOverridden(all []decode.Located) []decode.Located {
	type key struct {
		app *source.Application
		id  source.ID
	}
	last := map[key]*decode.Declaration{}
	for _, d := range all {
		app := d.Application
		if app != nil && app.Kind == "Application" && (len(app.Artifacts) > 1 || d.ID.Kind == "Namespace") {
			last[key{app, d.SourceID()}] = d.Declaration
		}
	}
	return slices.DeleteFunc(all, func(d decode.Located) bool {
		winner := last[key{d.Application, d.SourceID()}]
		return winner != nil && winner != d.Declaration
	})
}
