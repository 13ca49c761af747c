package kustomize

import (
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// origin is the manifest or generator entry from which kustomize built an object. A manifest has one origin for each
// time kustomize reads it, since two overlays may use the same base.
type origin struct {
	variant       // the object in its file, or the entry of a generator
	index     int // the index in origins.list
	kind      string
	name      string       // the name in the manifest
	builtName string       // the name after all prefixes and suffixes
	names     []string     // every name of the object during the build; overlays may use any of them
	changedBy []*layer     // the layers that may change the object, in the order in which they apply
	generated bool         // the object comes from a generator, so its name may get a hash suffix
	size      int          // the size in bytes, including what patches and layers may add
	outcome   *builtObject // the resulting object; nil if there is none, or until the output is parsed
}

// origins holds the origins of all objects in a build.
type origins struct {
	build       *build
	list        []*origin
	byName      map[[2]string][]*origin // keyed by kind and name; has both the original and the built name
	byKind      map[string][]*origin
	matched     map[*origin]bool // the origins already matched to a built object
	patched     map[*layer][]patch
	unmatched   []*builtObject // built objects without an origin
	visits      int            // how many objects and kustomizations were seen
	comparisons int            // how often a patch was compared with an object
	bytes       int            // the total size of the objects, including what patches may add
	tooLarge    bool
}

func originsOf(b *build) *origins {
	o := &origins{
		build:   b,
		byName:  make(map[[2]string][]*origin),
		byKind:  make(map[string][]*origin),
		matched: make(map[*origin]bool),
		patched: make(map[*layer][]patch),
	}
	o.add(b.root, o.appliedLayers(b.root))
	return o
}

// appliedLayers returns the layers that change the objects of l: first its components, then l itself.
func (o *origins) appliedLayers(l *layer) (all []*layer) {
	o.visits++
	if o.visits > limits.Objects {
		o.tooLarge = true
		return nil
	}
	for _, use := range l.uses {
		if use.As == library.Component {
			all = append(all, o.appliedLayers(use.layer)...)
		}
	}
	return append(all, l)
}

// add adds the origins in a layer. changedBy lists the layers that change its objects.
func (o *origins) add(l *layer, changedBy []*layer) {
	for _, use := range l.uses {
		if o.tooLarge {
			return
		}
		switch {
		case use.As == library.Plugin:
		case use.As == library.Component:
			o.add(use.layer, changedBy)
		case use.layer != nil:
			o.add(use.layer, append(o.appliedLayers(use.layer), changedBy...))
		case use.As == library.Resource:
			o.addManifests(use.file.Path, changedBy)
		}
	}
	o.addGenerators(l, changedBy)
}

// addGenerators adds an origin for each generator entry of a layer.
func (o *origins) addGenerators(l *layer, changedBy []*layer) {
	for _, kind := range []string{"ConfigMap", "Secret"} {
		for _, entry := range yamltree.ListField(l.value, generators[kind]) {
			o.addOrigin(&origin{
				variant:   variant{v: entry, file: o.build.index(l.file)},
				kind:      kind,
				name:      yamltree.StringOf(entry.Get("name")),
				changedBy: changedBy,
				generated: true,
				size:      o.build.dataBytes(l, entry),
			})
		}
	}
}

func (o *origins) addManifests(file string, changedBy []*layer) {
	for _, document := range o.build.documents(file) {
		for _, v := range append([]*yamltree.Value{document}, source.ListItems(document)...) {
			o.addOrigin(&origin{
				variant:   variant{v: v, file: o.build.index(file)},
				kind:      yamltree.StringOf(v.Get("kind")),
				name:      yamltree.StringOf(v.Get("metadata").Get("name")),
				changedBy: changedBy,
			})
		}
	}
}

func (o *origins) addOrigin(from *origin) {
	from.builtName = from.name
	from.names = []string{from.name}
	for _, l := range from.changedBy {
		from.builtName = l.NamePrefix + from.builtName + l.NameSuffix
		if l.NamePrefix+l.NameSuffix != "" && len(from.builtName) <= limits.NameBytes { // bounds the memory for names
			from.names = append(from.names, from.builtName)
		}
	}
	from.names = slices.Compact(append(from.names, from.builtName))
	from.index = len(o.list)
	o.list = append(o.list, from)
	o.byKind[from.kind] = append(o.byKind[from.kind], from)
	o.byName[[2]string{from.kind, from.builtName}] = append(o.byName[[2]string{from.kind, from.builtName}], from)
	if from.name != from.builtName {
		o.byName[[2]string{from.kind, from.name}] = append(o.byName[[2]string{from.kind, from.name}], from)
	}
	o.visits++
	from.size += from.v.Size
	for _, p := range o.patchesOf(from) {
		from.size += p.v.Size
	}
	for _, l := range from.changedBy {
		from.size += l.addedBytes()
		o.comparisons += len(o.patches(l))
	}
	o.bytes += from.size
	o.tooLarge = o.tooLarge || o.visits > limits.Objects || o.bytes > limits.TreeBytes || o.isTooSlow() ||
		o.build.missesDeadline(0)
}

// nameHash matches what kustomize appends to the names of generated objects.
var nameHash = regexp.MustCompile(`-[a-z0-9]{10}$`)

// match returns the most likely origin of a built object, or nil if none matches.
func (o *origins) match(v *yamltree.Value) *origin {
	kind, name := yamltree.StringOf(v.Get("kind")), yamltree.StringOf(v.Get("metadata").Get("name"))
	candidates := o.byName[[2]string{kind, name}]
	if len(candidates) == 0 {
		candidates = o.byName[[2]string{kind, nameHash.ReplaceAllString(name, "")}]
	}
	if len(candidates) == 0 { // a patch or a plugin has changed its name
		for _, from := range o.byKind[kind] {
			if strings.Contains(name, from.name) {
				candidates = append(candidates, from)
			}
		}
	}
	if len(candidates) == 0 { // the object of a chart must not lose its release, whatever its new name
		for _, from := range o.byKind[kind] {
			if o.build.rendered[from.file] != nil && slices.ContainsFunc(o.patchesOf(from), patch.mayRename) {
				candidates = append(candidates, from)
			}
		}
	}
	var best *origin
	bestScore := -1
	namespace := yamltree.StringOf(v.Get("metadata").Get("namespace"))
	for _, from := range candidates {
		score := 0
		if !o.matched[from] {
			score += 2
		}
		if yamltree.StringOf(from.v.Get("metadata").Get("namespace")) == namespace {
			score++
		}
		if score > bestScore {
			best, bestScore = from, score
		}
	}
	o.matched[best] = true
	return best
}

// files returns the files that contribute to an object, with their paths as shown in problems.
func (o *origins) files(from *origin) []string {
	if from == nil {
		return slices.Clone(o.build.displayPaths)
	}
	all := []int{from.file}
	for _, p := range o.patchesOf(from) {
		all = append(all, p.file)
	}
	for _, l := range from.changedBy {
		all = append(all, o.build.index(l.file))
		if !from.generated {
			continue
		}
		for _, use := range l.uses {
			if use.As == library.Data {
				all = append(all, o.build.index(use.file.Path))
			}
		}
	}
	slices.Sort(all)
	var names []string
	for _, file := range slices.Compact(all) {
		if o.build.rendered[file] == nil {
			names = append(names, o.build.displayPaths[file])
		}
	}
	if overlay := o.build.root.overlay; overlay != nil {
		names = lists.AppendNew(names, overlay.madeOf...)
	}
	return names
}
