package check

import (
	"maps"
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// UseComposeTerms makes problems and notes name the keys and services of Compose projects instead of the fields and
// objects that these generate. It must be the last step, because the others find a problem's object by its title.
func (r *Result) UseComposeTerms() {
	if len(r.Problems)+len(r.Notes) == 0 {
		return
	}
	g := r.generatedObjects()
	if len(g.parts) == 0 {
		return
	}
	titles := g.replacer()
	for _, list := range [][]object.Problem{r.Problems, r.Notes} {
		for i := range list {
			p := &list[i]
			if key, ok := g.keyOf(p); ok {
				p.Object, p.Field = g.parts[p.Object].String(), key
			}
			p.Message = titles.Replace(p.Message)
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

func (r *Result) generatedObjects() generated {
	g := generated{map[string]*composeview.Part{}, map[string][]decode.Located{}, map[string]map[string]string{}}
	for _, o := range r.rejected {
		if part := composeview.PartOf(&metav1.ObjectMeta{Labels: o.Labels}); part != nil && o.ComposeKeys != nil {
			g.parts[o.Title], g.rejected[o.Title] = part, o.ComposeKeys
		}
	}
	for _, d := range r.Objects {
		if d.IsFromCompose() && composeview.PartOf(d.Object) != nil {
			g.parts[d.Title()], g.valid[d.Title()] = composeview.PartOf(d.Object), append(g.valid[d.Title()], d)
		}
	}
	return g
}

// replacer replaces the title of an object, if a space follows it, with its part.
func (g generated) replacer() *strings.Replacer {
	var pairs []string
	for _, title := range slices.Sorted(maps.Keys(g.parts)) {
		pairs = append(pairs, title+" ", g.parts[title].String()+" ")
	}
	return strings.NewReplacer(pairs...)
}

// keyOf returns the key that a problem is about. ok is false unless its object is generated.
func (g generated) keyOf(p *object.Problem) (key string, ok bool) {
	for _, d := range g.valid[p.Object] {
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

// adviceFor returns the advice that suits the file in which an object is written.
func adviceFor(d decode.Located, manifest, compose string) string {
	if d.IsFromCompose() {
		return compose
	}
	return manifest
}
