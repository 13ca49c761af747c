package decode

import (
	"sort"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Identity identifies an object: two declarations with the same identity declare the same object.
type Identity struct{ Kind, Namespace, Name string }

func identityOf(kind object.Kind, obj object.Object) Identity {
	id := Identity{Kind: kind.Kind, Name: obj.GetName()}
	if kind.Namespaced {
		id.Namespace = obj.GetNamespace()
	}
	return id
}

// String returns namespace/name, shortened for messages.
func (i Identity) String() string {
	if i.Namespace == "" {
		return display.Shorten(i.Name)
	}
	return display.Shorten(i.Namespace) + "/" + display.Shorten(i.Name)
}

// TitleOf returns the display name of an object of any kind, from whatever kind and name its manifest has. It returns
// "" for a list.
func TitleOf(v *yamltree.Value) string {
	name := yamltree.StringOf(v.Get("kind"))
	if kind, known := object.ByGVK(schema.FromAPIVersionAndKind(yamltree.StringOf(v.Get("apiVersion")), name)); known {
		return objectTitle(kind, v)
	}
	if _, isList := ListKind(v); isList || !isKindName(yamltree.StringOf(v.Get("apiVersion")), name) {
		return ""
	}
	return foreignTitle(name, v)
}

// foreignTitle names an object whose kind Mainstay does not support.
func foreignTitle(kind string, v *yamltree.Value) string {
	meta := v.Get("metadata")
	id := Identity{Namespace: yamltree.StringOf(meta.Get("namespace")), Name: yamltree.StringOf(meta.Get("name"))}
	return strings.TrimSpace(kind + " " + id.String())
}

// objectTitle returns the display name of an object of a supported kind, or just the kind if the object has no name.
func objectTitle(kind object.Kind, v *yamltree.Value) string {
	meta := v.Get("metadata")
	if yamltree.StringOf(meta.Get("name")) == "" {
		return kind.Kind
	}
	name, namespace := yamltree.StringOf(meta.Get("name")), yamltree.StringOf(meta.Get("namespace"))
	if kind.Namespaced && namespace == "" {
		namespace = corev1.NamespaceDefault
	}
	if kind.Namespaced {
		return kind.Kind + " " + display.Shorten(namespace) + "/" + display.Shorten(name)
	}
	return kind.Kind + " " + display.Shorten(name)
}

// AttributeProblems fills in the Object of the problems found so far, which were reported before the file was split
// into objects.
func AttributeProblems(p *yamltree.Problems, documents []*yamltree.Value) {
	if len(p.List) == 0 {
		return
	}
	var begin []int
	var titles []string
	for _, v := range documents {
		for _, o := range append([]*yamltree.Value{v}, ListItems(v)...) {
			begin = append(begin, o.Line)
			titles = append(titles, TitleOf(o))
		}
	}
	for i := range p.List {
		line := p.List[i].Line
		if after := sort.SearchInts(begin, line+1); after > 0 && !p.IsBroken(line) {
			p.List[i].Object = titles[after-1]
		}
	}
}
