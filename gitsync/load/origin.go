package load

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"bytes"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/load/kustomize"
)

// origin is the manifest or generator entry from which kustomize built an object. A manifest has one origin for each
// time kustomize reads it, since two overlays may use the same base.
type origin struct {
	index     int    // the index in origins.list
	v         *value // the object in its file, or the entry of a generator
	file      int    // the index of that file in build.shown
	kind      string
	name      string   // the name in the manifest
	built     string   // the name after all prefixes and suffixes
	names     []string // every name it has during the build; an overlay may refer to any of them
	changedBy []*layer // the layers that may change it, in the order in which they apply
	generated bool     // it comes from a generator, which may append a hash to its name
	size      int      // in bytes, including what patches and layers may add
}

// origins holds the origins of all objects in a build.
type origins struct {
	build       *build
	list        []*origin
	named       map[[2]string][]*origin // by kind and name, under both the original and the built name
	kinds       map[string][]*origin
	taken       map[*origin]bool // already matched to a built object
	patched     map[*layer][]patch
	visits      int // how many objects and kustomizations were seen
	comparisons int // how often a patch was compared with an object
	bytes       int // the total size of the objects, including what patches may add
	tooBig      bool
}

func originsOf(b *build) *origins {
	o := &origins{
		build:   b,
		named:   make(map[[2]string][]*origin),
		kinds:   make(map[string][]*origin),
		taken:   make(map[*origin]bool),
		patched: make(map[*layer][]patch),
	}
	o.walk(b.root, nil)
	return o
}

// walk adds the origins in a layer. outer lists the layers that change its objects afterwards.
func (o *origins) walk(l *layer, outer []*layer) {
	own := append(o.changing(l), outer...)
	o.add(l, own)
}

// changing returns the layers that change the objects of l: first its components, then l itself.
func (o *origins) changing(l *layer) (all []*layer) {
	if o.visits++; o.visits > maxObjects {
		o.tooBig = true
		return nil
	}
	for _, use := range l.uses {
		if use.As == kustomize.Component {
			all = append(all, o.changing(use.layer)...)
		}
	}
	return append(all, l)
}

func (o *origins) add(l *layer, changedBy []*layer) {
	for _, use := range l.uses {
		if o.tooBig {
			return
		}
		switch {
		case use.As == kustomize.Plugin:
		case use.As == kustomize.Component:
			o.add(use.layer, changedBy)
		case use.layer != nil:
			o.walk(use.layer, changedBy)
		case use.As == kustomize.Resource:
			o.manifests(use.file.Path, changedBy)
		}
	}
	o.generated(l, changedBy)
}

func (o *origins) manifests(file string, changedBy []*layer) {
	for _, v := range o.build.values(file) {
		for _, object := range append([]*value{v}, itemsOf(v)...) {
			o.put(&origin{v: object, file: o.build.index(file), changedBy: changedBy}, object)
		}
	}
}

// generated adds an origin for each generator entry of a layer.
func (o *origins) generated(l *layer, changedBy []*layer) {
	for _, generator := range [][2]string{{"configMapGenerator", "ConfigMap"}, {"secretGenerator", "Secret"}} {
		entries := l.value.get(generator[0])
		if entries == nil {
			continue
		}
		for _, entry := range entries.items {
			o.put(&origin{
				v:         entry,
				file:      o.build.index(l.file),
				kind:      generator[1],
				name:      textOf(entry.get("name")),
				changedBy: changedBy,
				generated: true,
			}, entry)
		}
	}
}

func (o *origins) put(from *origin, v *value) {
	if !from.generated {
		from.kind, from.name = textOf(v.get("kind")), textOf(v.get("metadata").get("name"))
	}
	from.built = from.name
	from.names = []string{from.name}
	for _, l := range from.changedBy {
		from.built = l.NamePrefix + from.built + l.NameSuffix
		if l.NamePrefix+l.NameSuffix != "" && len(from.built) <= maxNameBytes { // bounds the memory for names
			from.names = append(from.names, from.built)
		}
	}
	from.names = slices.Compact(append(from.names, from.built))
	from.index = len(o.list)
	o.list = append(o.list, from)
	o.kinds[from.kind] = append(o.kinds[from.kind], from)
	o.named[[2]string{from.kind, from.built}] = append(o.named[[2]string{from.kind, from.built}], from)
	if from.name != from.built {
		o.named[[2]string{from.kind, from.name}] = append(o.named[[2]string{from.kind, from.name}], from)
	}
	o.visits++
	from.size = v.size
	for _, p := range o.patchesOf(from) {
		from.size += p.size
	}
	for _, l := range from.changedBy {
		from.size += l.added()
		o.comparisons += len(o.patches(l))
	}
	o.bytes += from.size
	o.tooBig = o.tooBig || o.visits > maxObjects || o.bytes > maxTreeBytes || o.tooSlow() || o.build.late(0)
}

// nameHash matches what kustomize appends to the names of generated objects.
var nameHash = regexp.MustCompile(`-[a-z0-9]{10}$`)

// of returns the most likely origin of a built object, or nil if none matches.
func (o *origins) of(v *value) *origin {
	kind, name := textOf(v.get("kind")), textOf(v.get("metadata").get("name"))
	alike := o.named[[2]string{kind, name}]
	if len(alike) == 0 {
		alike = o.named[[2]string{kind, nameHash.ReplaceAllString(name, "")}]
	}
	if len(alike) == 0 { // a patch or a plugin has changed its name
		for _, from := range o.kinds[kind] {
			if strings.Contains(name, from.name) {
				alike = append(alike, from)
			}
		}
	}
	var best *origin
	most := -1
	for _, from := range alike {
		score := 0
		if !o.taken[from] {
			score += 2
		}
		if textOf(from.v.get("metadata").get("namespace")) == textOf(v.get("metadata").get("namespace")) {
			score++
		}
		if score > most {
			best, most = from, score
		}
	}
	o.taken[best] = true
	return best
}

// files returns the files that contribute to an object, with their paths as shown in problems.
func (o *origins) files(from *origin) []string {
	if from == nil {
		return o.build.shown
	}
	all := []int{from.file}
	for _, p := range o.patchesOf(from) {
		all = append(all, p.file)
	}
	for _, l := range from.changedBy {
		all = append(all, o.build.index(l.file))
		for _, use := range l.uses {
			if from.generated && use.As == kustomize.Data {
				all = append(all, o.build.index(use.file.Path))
			}
		}
	}
	slices.Sort(all)
	var names []string
	for _, file := range slices.Compact(all) {
		names = append(names, o.build.shown[file])
	}
	return names
}

// patch is a change that a layer makes to objects.
type patch struct {
	v        *value
	file     int
	size     int      // of its text
	copies   int      // how often it copies a part of the object
	offset   position // where the text begins in the file, for an inline patch
	selected func(kind string, names ...string) bool
}

// patchesOf returns the patches that may have changed an object, the last one first.
func (o *origins) patchesOf(from *origin) (all []patch) {
	for _, l := range slices.Backward(from.changedBy) {
		for _, p := range slices.Backward(o.patches(l)) {
			if p.selected(from.kind, from.names...) {
				all = append(all, p)
			}
		}
	}
	return all
}

// patches returns the patches of a layer in the order in which kustomize applies them.
func (o *origins) patches(l *layer) []patch {
	if known, ok := o.patched[l]; ok {
		return known
	}
	var all []patch
	for i, text := range l.PatchesStrategicMerge {
		all = append(all, o.patch(l, "patchesStrategicMerge", i, "", string(text), nil)...)
	}
	for i := range l.Patches {
		p := &l.Patches[i]
		all = append(all, o.patch(l, "patches", i, "patch", p.Patch+p.Path, p.Target)...)
	}
	for i := range l.PatchesJson6902 {
		p := &l.PatchesJson6902[i]
		all = append(all, o.patch(l, "patchesJson6902", i, "patch", p.Patch+p.Path, p.Target)...)
	}
	o.patched[l] = all
	return all
}

// patch returns the documents of one patch. text is the patch itself, or the path of its file.
func (o *origins) patch(l *layer, field string, i int, inner, text string, target *kustomize.Target) (all []patch) {
	b := o.build
	entry := l.value.get(field).items[i]
	file := b.index(l.file)
	var offset position
	var documents []*value
	if name := path.Join(l.dir, text); b.sources[name] != nil {
		file = b.index(name)
		documents = b.values(name)
	} else {
		var p problems
		documents = parseYAML([]byte(text), &p)
		inline := entry
		if inner != "" {
			inline = entry.get(inner)
		}
		offset = offsetOf(l, inline)
	}
	if !slices.ContainsFunc(documents, func(v *value) bool { return v.form == formObject || v.form == formList }) {
		b.problemAt(version{v: entry, file: b.index(l.file)}, "is neither a strategic merge patch nor a JSON patch")
	}
	for _, v := range documents {
		selected := func(kind string, names ...string) bool {
			return kind == textOf(v.get("kind")) && slices.Contains(names, textOf(v.get("metadata").get("name")))
		}
		if target != nil {
			selected = kustomize.Selector(target)
		}
		all = append(all, patch{
			v:        v,
			file:     file,
			size:     v.size,
			copies:   copiesIn(v),
			offset:   offset,
			selected: selected,
		})
	}
	return all
}

// offsetOf returns the offset of an inline patch's text within its kustomization file.
func offsetOf(l *layer, text *value) position {
	if !blockMark.Match(lineOf(l.text, text.line)) {
		return position{line: text.line - 1}
	}
	first := lineOf(l.text, text.line+1)
	return position{line: text.line, col: len(first) - len(bytes.TrimLeft(first, " "))}
}

// blockMark matches the first line of a YAML block, whose text begins on the next one.
var blockMark = regexp.MustCompile(`[|>][-+0-9]*\s*(#.*)?$`)
