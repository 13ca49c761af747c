package load

import (
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
	"github.com/mainstay-cluster/mainstay/manifest/skip"
)

// definitions are the CustomResourceDefinitions that charts see in one round. The zero value has none.
type definitions struct {
	declared []*decode.Declaration
	all      []string // the API versions of declared
	// rendered holds the names of the definitions that each release has rendered, in this round or an earlier one.
	rendered map[string][]string
}

// next returns the definitions of the next round.
func (d definitions) next(declared []decode.Located, cluster object.ClusterSpec) definitions {
	next := definitions{rendered: map[string][]string{}}
	maps.Copy(next.rendered, d.rendered)
	for _, crd := range declared {
		if isSkipped(crd, cluster) {
			continue
		}
		next.declared = append(next.declared, crd.Declaration)
		if names := next.rendered[crd.Release]; crd.Release != "" && !slices.Contains(names, crd.ID.Name) {
			next.rendered[crd.Release] = append(slices.Clip(names), crd.ID.Name)
		}
	}
	next.all = apiVersionsOf(next.declared)
	return next
}

// isSkipped reports whether package resolve will skip a definition.
func isSkipped(crd decode.Located, cluster object.ClusterSpec) bool {
	spec := &crd.Object.(*object.Definition).Spec
	if c := skip.ByDefinition(spec.Group, spec.Names.Kind, cluster); c != nil && (c.Tool || crd.Application != nil) {
		return true
	}
	return slices.ContainsFunc(cluster.Skip, func(r object.SkipRule) bool { return skip.Matches(r, crd.Header().ID) })
}

// visibleTo returns the API versions that a release sees. Once it has rendered a definition, it does not see that of
// any chart. Otherwise a chart that defines a kind only if it is missing would add and remove it in turns.
func (d definitions) visibleTo(release string) []string {
	own := d.rendered[release]
	if own == nil {
		return d.all
	}
	return apiVersionsOf(slices.DeleteFunc(slices.Clone(d.declared), func(crd *decode.Declaration) bool {
		return crd.Release != "" && slices.Contains(own, crd.ID.Name)
	}))
}

// apiVersionsOf returns group/version and group/version/Kind for each served version, sorted.
func apiVersionsOf(declared []*decode.Declaration) (all []string) {
	for _, crd := range declared {
		for _, kind := range object.CustomKinds(crd.Object.(*object.Definition)) {
			version := kind.GroupVersion().String()
			all = append(all, version, version+"/"+kind.Kind)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
