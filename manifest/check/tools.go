package check

import (
	"iter"
	"slices"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// toolFeature is a set of annotations or labels that request a feature of another tool. Mainstay does not provide the
// feature.
type toolFeature struct {
	keys   string // space-separated keys; a key that ends in / . or - is a prefix
	effect string // what does not happen, and what to do instead
	// applies reports whether one of the keys requests the feature. If applies is nil, any value that is not in
	// offValues requests the feature.
	applies func(m metadataEntry) bool
}

// metadataEntry is one annotation or label of an object.
type metadataEntry struct {
	decode.Located
	key, value string
	tree       *toolFacts
}

// toolFacts records which features a tree provides in another way.
type toolFacts struct {
	*manifest.Objects
	hasExternalDNS bool // external-dns runs in the cluster. It only reads the API, so it works

	stagedNamespaces map[string]bool // the namespaces that have a Job with a hook or a sync wave
}

func toolFactsOf(c *manifest.Compilation) *toolFacts {
	tree := &toolFacts{Objects: &c.Objects, stagedNamespaces: map[string]bool{}}
	for _, d := range c.All {
		tree.hasExternalDNS = tree.hasExternalDNS || runsExternalDNS(d)
		if d.ID.Kind == "Job" && object.OrderOf(d.Object).Staged {
			tree.stagedNamespaces[d.ID.Namespace] = true
		}
	}
	return tree
}

// offValues turn a tool off, so they request nothing.
var offValues = []string{"false", "disabled", "disable", "off", "no", "never", "privileged"}

// featuresByDomain indexes toolFeatures by the part of their keys before the slash.
var featuresByDomain = sync.OnceValue(func() map[string][]*toolFeature {
	index := map[string][]*toolFeature{}
	for i := range toolFeatures {
		for key := range strings.FieldsSeq(toolFeatures[i].keys) {
			domain, _, _ := strings.Cut(key, "/")
			index[domain] = append(index[domain], &toolFeatures[i])
		}
	}
	return index
})

// matches reports whether an entry requests the feature.
func (f *toolFeature) matches(m metadataEntry) bool {
	for key := range strings.FieldsSeq(f.keys) {
		isPrefix := strings.ContainsAny(key[len(key)-1:], "/.-")
		if key == m.key || isPrefix && strings.HasPrefix(m.key, key) {
			if f.applies != nil {
				return f.applies(m)
			}
			return m.isEnabled()
		}
	}
	return false
}

func (m metadataEntry) isEnabled() bool { return !slices.Contains(offValues, strings.ToLower(m.value)) }

// requestedFeature returns the unsupported feature that an entry requests, or nil.
func requestedFeature(m metadataEntry) *toolFeature {
	domain, _, _ := strings.Cut(m.key, "/")
	for _, feature := range featuresByDomain()[domain] {
		if feature.matches(m) {
			return feature
		}
	}
	return nil
}

// toolNotes returns a note for each unsupported feature that annotations or labels request.
func toolNotes(c *manifest.Compilation) []object.Problem {
	tree := toolFactsOf(c)
	var found manifest.NoteGroups
	for _, d := range c.All {
		var noted []*toolFeature
		for fieldPath, entries := range metadataMaps(d) {
			for _, key := range toolKeys(entries) {
				feature := requestedFeature(metadataEntry{d, key, entries[key], tree})
				hasRemark := slices.ContainsFunc(d.Notes, func(r decode.Note) bool {
					return r.IsNotPublic && r.Field == fieldPath+"["+key+"]"
				})
				if feature != nil && !hasRemark && !slices.Contains(noted, feature) {
					noted = append(noted, feature)
					found.Add(feature.effect, func() object.Problem { return featureNote(d, fieldPath, key, feature) })
				}
			}
		}
	}
	return found.Notes()
}

// featureNote returns the note on a key of the map at fieldPath. It names the key even in a Secret, since the key is
// known to be a tool's.
func featureNote(d decode.Located, fieldPath, key string, feature *toolFeature) object.Problem {
	note := d.RawFieldProblem(object.CodeNoEffect, fieldPath+"["+key+"]", "has no effect: %s", feature.effect)
	note.Field = fieldPath + "[" + display.Shorten(key) + "]"
	return note
}

// toolKeys returns the sorted keys that belong to a known tool.
func toolKeys(entries map[string]string) (keys []string) {
	for key := range entries {
		if domain, _, _ := strings.Cut(key, "/"); featuresByDomain()[domain] != nil {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// metadataMaps returns the annotations and labels of an object and of its Pod template, by the path of their field.
func metadataMaps(d decode.Located) iter.Seq2[string, map[string]string] {
	return func(yield func(string, map[string]string) bool) {
		yieldBoth := func(fieldPath string, meta metav1.Object) bool {
			return yield(fieldPath+".annotations", meta.GetAnnotations()) &&
				yield(fieldPath+".labels", meta.GetLabels())
		}
		if w := d.Kind.Workload; yieldBoth("metadata", d.Object) && w != nil {
			yieldBoth(strings.TrimSuffix(w.PodSpec, "spec")+"metadata", w.Template(d.Object))
		}
	}
}

func runsExternalDNS(d decode.Located) bool {
	spec, _ := object.PodSpec(d.Object)
	return spec != nil && slices.ContainsFunc(spec.Containers, func(c corev1.Container) bool {
		return strings.Contains(c.Image, "external-dns")
	})
}
