package check

import (
	"maps"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/load/decode"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// UseComposeTerms makes the problems and notes about the objects of Compose projects name keys and services instead of
// fields and objects. It must be the last step, because the others find a problem's object by its title.
func (r *Result) UseComposeTerms() {
	if len(r.Problems)+len(r.Notes) == 0 {
		return
	}
	generated := map[string][]decode.Located{} // by title, which two projects may share
	for _, d := range r.Objects {
		if d.IsFromCompose() && composeview.PartOf(d.Object) != nil {
			generated[d.Title()] = append(generated[d.Title()], d)
		}
	}
	if len(generated) == 0 {
		return
	}
	var pairs []string
	for _, title := range slices.Backward(slices.Sorted(maps.Keys(generated))) { // shop/web2 before shop/web
		pairs = append(pairs, title, composeview.PartOf(generated[title][0].Object).String())
	}
	titles := strings.NewReplacer(pairs...)
	for _, list := range [][]object.Problem{r.Problems, r.Notes} {
		for i := range list {
			p := &list[i]
			isSubject := func(d decode.Located) bool { return d.FieldProblem(p.Code, p.Field, "").Path == p.Path }
			if j := slices.IndexFunc(generated[p.Object], isSubject); j >= 0 {
				p.Field = generated[p.Object][j].ComposeKey(p.Field)
				p.Object, p.Message = titles.Replace(p.Object), titles.Replace(p.Message)
			}
		}
	}
	r.Problems, r.Notes = slices.Compact(r.Problems), slices.Compact(r.Notes) // a key may lead to several objects
}
