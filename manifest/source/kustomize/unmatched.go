package kustomize

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Kustomize is silent about a target or an image name that matches nothing, and does not report what has matched. So
// this file retraces the build. If a patch or a plugin makes the result uncertain, a match is assumed.

// builtObject is what is kept of a built object for retracing its build.
type builtObject struct {
	kind, apiVersion, name, namespace string
	labels, annotations               map[string]string
	images                            []string
}

func builtObjectOf(v *yamltree.Value) *builtObject {
	meta := v.Get("metadata")
	return &builtObject{
		kind:        yamltree.StringOf(v.Get("kind")),
		apiVersion:  yamltree.StringOf(v.Get("apiVersion")),
		name:        yamltree.StringOf(meta.Get("name")),
		namespace:   yamltree.StringOf(meta.Get("namespace")),
		labels:      stringMapOf(meta.Get("labels")),
		annotations: stringMapOf(meta.Get("annotations")),
		images:      imagesIn(nil, v, "image", "reference"),
	}
}

// record stores a built object as the outcome of its origin. from is nil if the origin is unknown.
func (o *origins) record(v *yamltree.Value, from *origin) {
	if from == nil || from.outcome != nil {
		o.unmatched = append(o.unmatched, builtObjectOf(v))
		return
	}
	from.outcome = builtObjectOf(v)
}

func stringMapOf(v *yamltree.Value) map[string]string {
	if v == nil || v.Type != yamltree.Object {
		return nil
	}
	texts := make(map[string]string, len(v.Keys))
	for i, k := range v.Keys {
		texts[k.Name] = v.Items[i].Text
	}
	return texts
}

// imagesIn appends the string values of the given keys in v, at any depth.
func imagesIn(images []string, v *yamltree.Value, keys ...string) []string {
	for i, item := range v.Items {
		if v.Type == yamltree.Object && item.Type == yamltree.String && slices.Contains(keys, v.Keys[i].Name) {
			images = append(images, item.Text)
		}
		images = imagesIn(images, item, keys...)
	}
	return images
}

// target is a field of a kustomization that selects objects.
type target struct {
	*library.Target
	field  string
	isLate bool // the target is matched after the kustomization's own namespace, prefix and suffix
}

func (l *layer) targets() (all []target) {
	for i, p := range l.Patches {
		all = append(all, target{p.Target, fmt.Sprintf("patches[%d].target", i), false})
	}
	for i, p := range l.PatchesJson6902 {
		all = append(all, target{p.Target, fmt.Sprintf("patchesJson6902[%d].target", i), true})
	}
	for i, r := range l.Replacements {
		for j, t := range r.Targets {
			if t != nil {
				all = append(all, target{t.Select, fmt.Sprintf("replacements[%d].targets[%d].select", i, j), true})
			}
		}
	}
	return slices.DeleteFunc(all, func(t target) bool { return t.Target == nil })
}

// targetFindings returns a finding for each target of a layer.
func (o *origins) targetFindings(l *layer) (all []source.Note) {
	candidates := map[bool][]library.Candidate{} // keyed by target.isLate
	for _, t := range l.targets() {
		if candidates[t.isLate] == nil {
			candidates[t.isLate] = o.candidates(l, t)
		}
		message := ""
		optional := l.isComponent() && t.Name == "" // a component often patches all objects of a kind, if there are any
		if !optional && !slices.ContainsFunc(candidates[t.isLate], library.Matcher(t.Target)) {
			message = "matches no object, so nothing is changed: " + targetAdvice(*t.Target, candidates[t.isLate])
		}
		all = append(all, o.build.finding(l, t.field, message))
	}
	return all
}

// candidates returns the objects that a layer's target can select from.
func (o *origins) candidates(l *layer, t target) (all []library.Candidate) {
	for _, from := range o.list {
		if i := slices.Index(from.changedBy, l); i >= 0 {
			if t.isLate {
				i++
			}
			all = append(all, from.candidate(from.changedBy[:i]))
		}
	}
	for _, built := range o.unmatched {
		all = append(all, library.Candidate{Kind: built.kind, APIVersions: []string{built.apiVersion}})
	}
	return all
}

// candidate returns the object as it is after some layers have changed it.
func (from *origin) candidate(applied []*layer) library.Candidate {
	written := builtObjectOf(from.v)
	if from.generated {
		written = &builtObject{apiVersion: "v1", namespace: yamltree.StringOf(from.v.Get("namespace"))}
	}
	c := library.Candidate{
		Kind:        from.kind,
		APIVersions: []string{written.apiVersion},
		Names:       []string{from.name},
		Namespaces:  []string{cmp.Or(written.namespace, corev1.NamespaceDefault)},
	}
	for _, l := range applied {
		c.Names = append(c.Names, l.NamePrefix+c.Names[len(c.Names)-1]+l.NameSuffix)
		if l.Namespace != "" {
			c.Namespaces = append(c.Namespaces, l.Namespace)
		}
	}
	built := from.outcome
	if built == nil { // a patch has deleted or renamed the object
		return c
	}
	c.APIVersions = append(c.APIVersions, built.apiVersion)
	if !from.generated {
		c.Labels = []map[string]string{written.labels, built.labels, labels.Merge(built.labels, written.labels)}
		c.Annotations = []map[string]string{written.annotations, built.annotations}
	}
	if !slices.Contains([]string{from.name, from.builtName}, from.withoutHash(built.name)) {
		c.Names = nil
	}
	if built.namespace != from.finalNamespace(written.namespace) {
		c.Namespaces = nil
	}
	return c
}

// withoutHash returns the name of a built object without the hash that a generator appends.
func (from *origin) withoutHash(name string) string {
	if from.generated && name != from.builtName {
		return nameHash.ReplaceAllString(name, "")
	}
	return name
}

// finalNamespace returns the namespace that the layers give to an object.
func (from *origin) finalNamespace(written string) string {
	for _, l := range from.changedBy {
		written = cmp.Or(l.Namespace, written)
	}
	return written
}

// targetAdvice says what is probably wrong with a target that matches none of the candidates.
func targetAdvice(t library.Target, candidates []library.Candidate) string {
	matchesWithout := func(clear func(t *library.Target)) (library.Candidate, bool) {
		wider := t
		clear(&wider)
		if i := slices.IndexFunc(candidates, library.Matcher(&wider)); i >= 0 {
			return candidates[i], true
		}
		return library.Candidate{}, false
	}
	if _, ok := matchesWithout(func(t *library.Target) { t.Namespace = "" }); ok {
		return "remove its namespace, which the object does not have at this point"
	}
	if c, ok := matchesWithout(func(t *library.Target) { t.Group, t.Version = "", "" }); ok {
		return "correct its group and version: the object has apiVersion " + display.Shorten(c.APIVersions[0])
	}
	if _, ok := matchesWithout(func(t *library.Target) { t.LabelSelector, t.AnnotationSelector = "", "" }); ok {
		return "no object has the labels or annotations that it selects"
	}
	if suggestion := suggestName(t.Name, namesOfKind(t, candidates)); suggestion != "" {
		return fmt.Sprintf("did you mean the name %s?", display.Shorten(suggestion))
	}
	c, ok := matchesWithout(func(t *library.Target) { t.Gvk = library.Target{}.Gvk })
	if ok && t.Name != "" {
		return fmt.Sprintf("did you mean the kind %s?", display.Shorten(c.Kind))
	}
	return "correct its kind or name, or remove it"
}

// namesOfKind returns the names of the candidates that a target would select by their kind alone.
func namesOfKind(t library.Target, candidates []library.Candidate) (names []string) {
	var byKind library.Target
	byKind.Kind = t.Kind
	matches := library.Matcher(&byKind)
	for _, c := range candidates {
		if matches(c) && len(c.Names) > 0 {
			names = append(names, c.Names[0])
		}
	}
	return names
}

// suggestName returns the entry of names that differs from name only by a typo, a prefix or a suffix, or "" if there is
// none.
func suggestName(name string, names []string) string {
	const limit = 1000 // the maximum number of names to compare
	names = names[:min(len(names), limit)]
	if name == "" || slices.Contains(names, name) {
		return ""
	}
	if suggestion := display.Closest(name, names); suggestion != "" {
		return suggestion
	}
	suggestion := ""
	for _, other := range names {
		if len(other) > len(suggestion) && (strings.Contains(name, other) || strings.Contains(other, name)) {
			suggestion = other
		}
	}
	return suggestion
}
