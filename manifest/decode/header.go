package decode

import (
	"cmp"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Header is what is known about any object, even about one that is invalid or has an unknown kind.
type Header struct {
	source.ID // Namespace is "" for a kind that is known to be cluster-scoped
	Labels    map[string]string
}

// GroupKind returns the group and the kind.
func (h Header) GroupKind() schema.GroupKind { return schema.GroupKind{Group: h.Group, Kind: h.Kind} }

// Rejected is an object for which the decoder has reported problems.
type Rejected struct {
	Header
	Title   string // the Object of its problems
	Release string // see source.Document
	// ComposeKeys has the key for each field with a problem. It is nil unless a Compose file generates the object.
	ComposeKeys map[string]string
}

// Header returns the object's header.
func (d *Declaration) Header() Header {
	id := source.ID{Group: d.Kind.Group, Kind: d.Kind.Kind, Namespace: d.ID.Namespace, Name: d.Object.GetName()}
	if d.candidate != nil {
		id.Group, id.Kind = d.candidate.gvk.Group, d.candidate.gvk.Kind
		id.Namespace = cmp.Or(d.Object.GetNamespace(), corev1.NamespaceDefault)
	}
	return Header{ID: id, Labels: d.Object.GetLabels()}
}

// Titles returns each name that the Object of a problem may have for this object.
func (d Located) Titles() []string {
	if d.candidate == nil {
		return []string{d.Title()}
	}
	h := d.Header()
	titles := []string{d.CandidateTitle()}
	for _, p := range d.candidate.problemsIfUndefined {
		titles = append(titles, p.Object)
	}
	return append(titles, h.Kind+" "+Identity{Name: h.Name}.String())
}

// recordRejected records an object that has problems.
func (d *Decoder) recordRejected(v *yamltree.Value, firstProblem int) {
	meta := v.Get("metadata")
	gvk := source.KindOf(v)
	r := Rejected{Title: source.TitleOf(v)}
	if firstProblem < len(d.Problems.List) {
		r.Title = cmp.Or(d.Problems.List[firstProblem].Object, r.Title)
	}
	r.ID = source.ID{Group: gvk.Group, Kind: gvk.Kind, Name: yamltree.StringOf(meta.Get("name"))}
	if kind, known := object.ByGVK(gvk); !known || kind.Namespaced {
		r.Namespace = cmp.Or(yamltree.StringOf(meta.Get("namespace")), corev1.NamespaceDefault)
	}
	if labels := meta.Get("labels"); labels != nil {
		r.Labels = map[string]string{}
		for _, key := range labels.Keys {
			r.Labels[key.Name] = yamltree.StringOf(labels.Get(key.Name))
		}
	}
	r.ComposeKeys = d.composeKeys(v, d.Problems.List[min(firstProblem, len(d.Problems.List)):])
	d.rejected = append(d.rejected, r)
}
