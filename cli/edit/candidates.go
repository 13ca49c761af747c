package edit

import (
	"cmp"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// candidate is an edit that may set a field. edit returns false if it does not apply to the file.
type candidate struct {
	file string
	edit func(file) (file, bool)
}

// candidates returns the edits to try, in order: where the value is set now, the manifest, and then additions to the
// kustomizations, beginning with the one that is closest to the manifest.
func (e *Editor) candidates(a assignment) (all []candidate) {
	o := e.declared(a.target)
	current := a.field.valueIn(o)
	if o.IsFromCompose() {
		return composeCandidates(o, a, current)
	}
	kustomizations := slices.DeleteFunc(slices.Clone(o.MadeOf), func(name string) bool {
		return !source.IsKustomization(path.Base(name))
	})
	if a.container != "" {
		for _, name := range kustomizations { // the outermost one decides
			all = append(all, candidate{name, func(f file) (file, bool) { return f.changeImage(current, a.value) }})
		}
	}
	all = append(all, inPlace(o, a, current))
	names := e.namesBefore(kustomizations, a.target.Name)
	for i, name := range slices.Backward(kustomizations) {
		if !e.isInTree(name) {
			continue
		}
		if a.container != "" {
			all = append(all, candidate{name, func(f file) (file, bool) { return f.addImage(current, a.value) }})
		}
		for _, patch := range patchesFor(o, a, names[i]) {
			all = append(all, candidate{name, func(f file) (file, bool) {
				return f.appendTo(f.kustomization(), "patches", patch)
			}})
		}
	}
	return all
}

// inPlace returns the edit of the text that sets the field now, or else of the object's manifest.
func inPlace(o *load.Object, a assignment, current string) candidate {
	if current != "" {
		name, line, column := o.Position(a.field.String())
		at := yamltree.Position{Line: line, Column: column}
		return candidate{name, func(f file) (file, bool) { return f.replace(at, current, a.value) }}
	}
	name, line, column := o.Position("")
	at := yamltree.Position{Line: line, Column: column}
	return candidate{name, func(f file) (file, bool) { return f.set(f.objectAt(at), a.field, a.value) }}
}

// namesBefore returns the name that an object has when each kustomization applies its patches, which is before it adds
// its prefix and suffix. The outermost kustomization comes first.
func (e *Editor) namesBefore(kustomizations []string, name string) (names []string) {
	for _, kustomization := range kustomizations {
		f, _ := e.read(kustomization) // an edit of the file reports the error
		name = strings.TrimPrefix(name, yamltree.StringOf(f.kustomization().Get("namePrefix")))
		name = strings.TrimSuffix(name, yamltree.StringOf(f.kustomization().Get("nameSuffix")))
		names = append(names, name)
	}
	return names
}

// patchesFor returns entries for a kustomization's patches, the simplest first. name is the object's name there.
func patchesFor(o *load.Object, a assignment, name string) (entries []fields) {
	patches := []string{mergePatch(o, a, name)}
	if a.container != "" { // a strategic merge may reorder containers
		patches = append(patches, jsonPatch(a))
	}
	byName := fields{{"kind", a.target.Kind}, {"name", regexp.QuoteMeta(name)}}
	for _, target := range []fields{byName, append(byName, field{"namespace", a.target.Namespace})} {
		for _, patch := range patches {
			entries = append(entries, fields{{"target", target}, {"patch", patch}})
		}
	}
	return entries
}

// mergePatch returns a strategic merge patch for an assignment.
func mergePatch(o *load.Object, a assignment, name string) string {
	var value any = a.value
	for _, step := range slices.Backward(a.field) {
		if _, err := strconv.Atoi(step); err == nil {
			value = list{append(fields{{"name", a.container}}, value.(fields)...)}
		} else {
			value = fields{{step, value}}
		}
	}
	change, metadata := value.(fields), fields{{"name", name}}
	if change[0].key == "metadata" {
		metadata = append(metadata, change[0].value.(fields)...)
		change = nil
	}
	patch := fields{{"apiVersion", o.Kind.GroupVersion().String()}, {"kind", o.Kind.Kind}, {"metadata", metadata}}
	return strings.Join(append(patch, change...).blockLines(defaultIndent), "\n")
}

// jsonPatch returns a JSON patch for an image. It fails the build if the containers get another order later.
func jsonPatch(a assignment) string {
	container := "/" + strings.Join(a.field[:len(a.field)-1], "/")
	operations := list{
		{{"op", "test"}, {"path", container + "/name"}, {"value", a.container}},
		{{"op", "replace"}, {"path", container + "/image"}, {"value", a.value}},
	}
	return strings.Join(operations.blockLines(defaultIndent), "\n")
}

// kustomization returns the content of a kustomization. It returns nil for a component, which is meant to be shared.
func (f file) kustomization() *yamltree.Value {
	documents := f.documents()
	if len(documents) != 1 || yamltree.StringOf(documents[0].Get("kind")) == "Component" {
		return nil
	}
	return documents[0]
}

// imageRef is the parts of an image reference. Only the name is required.
type imageRef struct{ name, tag, digest string }

func parseImage(image string) (ref imageRef) {
	ref.name, ref.digest, _ = strings.Cut(image, "@")
	if colon := strings.LastIndexByte(ref.name, ':'); colon > strings.LastIndexByte(ref.name, '/') {
		ref.name, ref.tag = ref.name[:colon], ref.name[colon+1:]
	}
	return ref
}

// changeImage changes the entry in a kustomization's images that produces the current image.
func (f file) changeImage(current, image string) (file, bool) {
	index := -1
	for i, entry := range f.imageEntries() {
		name := cmp.Or(yamltree.StringOf(entry.Get("newName")), parseImage(yamltree.StringOf(entry.Get("name"))).name)
		if name == parseImage(current).name {
			index = i
		}
	}
	if index < 0 {
		return f, false
	}
	ref := parseImage(image)
	changes := [][2]string{{"newTag", ref.tag}, {"digest", ref.digest}}
	if ref.name != parseImage(current).name {
		changes = slices.Insert(changes, 0, [2]string{"newName", ref.name})
	}
	for _, change := range changes {
		entries, ok := f.imageEntries(), false // each change moves the text after it
		if index >= len(entries) {
			return f, false
		}
		if f, ok = f.setOrRemove(entries[index], change[0], change[1]); !ok {
			return f, false
		}
	}
	return f, true
}

func (f file) imageEntries() []*yamltree.Value {
	if documents := f.documents(); len(documents) == 1 && documents[0].Get("images") != nil {
		return documents[0].Get("images").Items
	}
	return nil
}

// addImage adds an entry to a kustomization's images that turns the current image into a new one.
func (f file) addImage(current, image string) (file, bool) {
	from, to := parseImage(current), parseImage(image)
	entry := fields{{"name", from.name}}
	if to.name != from.name {
		entry = append(entry, field{"newName", to.name})
	}
	if to.tag != "" {
		entry = append(entry, field{"newTag", to.tag})
	}
	if to.digest != "" {
		entry = append(entry, field{"digest", to.digest})
	}
	return f.appendTo(f.kustomization(), "images", entry)
}
