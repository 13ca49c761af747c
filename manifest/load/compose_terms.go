package load

import (
	"slices"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// useComposeTerms makes problems and notes name the keys and services of Compose projects instead of the fields and
// objects that these generate. It must be the last step, because the others find a problem's object by its title.
func (r *result) useComposeTerms() {
	if len(r.Problems)+len(r.Notes) == 0 {
		return
	}
	g := r.generatedObjects()
	if len(g.parts) == 0 {
		return
	}
	for _, list := range [][]object.Problem{r.Problems, r.Notes} {
		for i := range list {
			p := &list[i]
			if key, ok := g.keyOf(p); ok {
				p.Object, p.Field = g.parts[p.Object].String(), key
			}
		}
	}
	r.Problems, r.Notes = slices.Compact(r.Problems), slices.Compact(r.Notes) // a key may lead to several objects
}

// generated holds the objects of Compose projects by their titles, which two projects may share.
type generated struct {
	parts    map[string]*composeview.Part
	valid    map[string][]decode.Located
	rejected map[string]map[string]string // see decode.Rejected.ComposeKeys
}

func (r *result) generatedObjects() generated {
	g := generated{map[string]*composeview.Part{}, map[string][]decode.Located{}, map[string]map[string]string{}}
	for _, o := range r.resolved.Rejected {
		if part := composeview.PartOf(&metav1.ObjectMeta{Labels: o.Labels}); part != nil && o.ComposeKeys != nil {
			g.parts[o.Title], g.rejected[o.Title] = part, o.ComposeKeys
		}
	}
	for _, d := range slices.Concat(r.Objects, r.resolved.DroppedBuilds) {
		if d.IsFromCompose() && composeview.PartOf(d.Object) != nil {
			g.parts[d.Title()], g.valid[d.Title()] = composeview.PartOf(d.Object), append(g.valid[d.Title()], d)
		}
	}
	return g
}

// keyOf returns the key that a problem is about. ok is false unless its object is generated.
func (g generated) keyOf(p *object.Problem) (key string, ok bool) {
	for _, d := range g.valid[p.Object] {
		if d.ID.Kind == "ImageBuild" && p.Field == "" { // it names its key itself, or is in a Dockerfile
			return "", true
		}
		if d.FieldProblem(p.Code, p.Field, "").Path == p.Path {
			return d.ComposeKey(p.Field), true
		}
	}
	if key, ok = g.rejected[p.Object][p.Field]; ok {
		return key, true
	}
	isOwn := p.Code == object.CodeUnencryptedSecret // it points to the file with the value
	return "", isOwn && len(g.valid[p.Object]) > 0
}
