package source

import (
	"cmp"
	"sort"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// TitleOf returns the display name of an object of any kind, from whatever kind and name its manifest has. It returns
// "" for a list.
func TitleOf(v *yamltree.Value) string {
	name := yamltree.StringOf(v.Get("kind"))
	if kind, known := object.ByGVK(KindOf(v)); known {
		return ObjectTitle(kind, v)
	}
	if _, isList := ListKind(v); isList || !IsKindName(yamltree.StringOf(v.Get("apiVersion")), name) {
		return ""
	}
	return ForeignTitle(name, v)
}

// ForeignTitle names an object whose kind Mainstay does not support.
func ForeignTitle(kind string, v *yamltree.Value) string {
	meta := v.Get("metadata")
	return strings.TrimSpace(title(kind, yamltree.StringOf(meta.Get("namespace")), yamltree.StringOf(meta.Get("name"))))
}

func title(kind, namespace, name string) string {
	if namespace == "" {
		return kind + " " + display.Shorten(name)
	}
	return kind + " " + display.Shorten(namespace) + "/" + display.Shorten(name)
}

// ObjectTitle returns the display name of an object of a supported kind, or just the kind if the object has no name.
func ObjectTitle(kind object.Kind, v *yamltree.Value) string {
	meta := v.Get("metadata")
	name, namespace := yamltree.StringOf(meta.Get("name")), yamltree.StringOf(meta.Get("namespace"))
	switch {
	case name == "":
		return kind.Kind
	case kind.Namespaced:
		return title(kind.Kind, cmp.Or(namespace, corev1.NamespaceDefault), name)
	}
	return title(kind.Kind, "", name)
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
