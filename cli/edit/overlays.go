package edit

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// overlay is a place that takes the patches and images of a kustomization: such a file, a Kustomization of Flux, a
// post-renderer of a HelmRelease, or a source of an Application.
type overlay struct {
	file string
	find func(file) *yamltree.Value // returns the document in the file, or nil
	path fieldPath                  // leads from the document to the lists; it may not exist yet
	name string                     // the name that the object has there

	isInApplication bool
	isPostRenderer  bool // each entry becomes a post-renderer of its own
	hasOnlyPatches  bool // Argo CD writes images in another form
}

// overlaysOf returns the overlays that apply to an object, the closest first.
func (e *Editor) overlaysOf(o *load.Object) (all []overlay) {
	if o.IsFromCompose() {
		return nil
	}
	name := o.Object.GetName()
	if o.Application != nil {
		all, name = applicationOverlays(o)
	}
	for _, path := range o.MadeOf { // the outermost comes first
		if !source.IsKustomization(path) || isOfApplication(o, path) {
			continue
		}
		f, _ := e.read(path) // an edit of the file reports the error
		name = nameBefore(f.kustomization(), name)
		all = slices.Insert(all, 0, overlay{file: path, find: file.kustomization, name: name})
	}
	return all
}

// isOfApplication reports whether a kustomization builds the HelmRelease or Application of a chart, and so does not see
// the chart's objects.
func isOfApplication(o *load.Object, path string) bool {
	return o.Release != "" && o.Application != nil && slices.Contains(o.Application.Object.MadeOf, path)
}

// nameBefore returns the name that an object has when a kustomization applies its patches, which is before it adds its
// prefix and suffix.
func nameBefore(kustomization *yamltree.Value, name string) string {
	name = strings.TrimPrefix(name, yamltree.StringOf(kustomization.Get("namePrefix")))
	return strings.TrimSuffix(name, yamltree.StringOf(kustomization.Get("nameSuffix")))
}

// applicationOverlays returns the overlays in an object's application, and the name that the object has there.
func applicationOverlays(o *load.Object) (all []overlay, name string) {
	app := o.Application.Object
	at := app.Locate(app.Value.Position)
	v := overlay{file: at.Path, path: fieldPath{"spec"}, isInApplication: true}
	v.find = func(f file) *yamltree.Value { return f.objectAt(at.Position) }
	v.name = nameBefore(app.Value.Get("spec"), o.Object.GetName())
	if app.Kind == "HelmRelease" || app.Kind == "Kustomization" {
		v.isPostRenderer = app.Kind == "HelmRelease"
		return []overlay{v}, v.name
	}
	for _, path := range sourcePaths(app) {
		spec, _, _ := app.Value.Follow(path)
		if spec.Get("chart") == nil && spec.Get("helm") == nil {
			v.path, v.hasOnlyPatches = append(path, "kustomize"), true
			v.name = nameBefore(spec.Get("kustomize"), v.name)
			all = append(all, v)
		}
	}
	return all, v.name
}

// sourcePaths returns the paths of the sources in an Application or an ApplicationSet.
func sourcePaths(app *source.Object) (all []fieldPath) {
	path := fieldPath{"spec"}
	if app.Kind == "ApplicationSet" {
		path = fieldPath{"spec", "template", "spec"}
	}
	spec, _, _ := app.Value.Follow(path)
	for i := range yamltree.ListField(spec, "sources") {
		all = append(all, slices.Concat(path, fieldPath{"sources", strconv.Itoa(i)}))
	}
	if all == nil {
		all = append(all, slices.Concat(path, fieldPath{"source"}))
	}
	return all
}

// add returns the edit that adds an entry to the overlay's images or patches.
func (v overlay) add(key string, entry fields) candidate {
	if v.isPostRenderer {
		key, entry = "postRenderers", fields{{"kustomize", fields{{key, list{entry}}}}}
	}
	path := slices.Concat(v.path, fieldPath{key})
	edit := func(f file) (file, bool) { return f.appendBelow(v.find(f), path, entry) }
	return candidate{file: v.file, edit: edit, isGuess: true}
}

// addPatches returns the edits that add a patch for an assignment.
func (v overlay) addPatches(o *load.Object, a assignment) (all []candidate) {
	patches := []string{mergePatch(o, changeOf(a), v.name)}
	if a.container != "" { // a strategic merge may reorder containers
		patches = append(patches, jsonPatch(a))
	}
	return v.addEach(o, patches)
}

// addEach returns the edits that add one of the patches for an object, the simplest first.
func (v overlay) addEach(o *load.Object, patches []string) (all []candidate) {
	byName := fields{{"kind", o.Kind.Kind}, {"name", regexp.QuoteMeta(v.name)}}
	for _, target := range []fields{byName, append(byName, field{"namespace", o.Object.GetNamespace()})} {
		for _, patch := range patches {
			all = append(all, v.add("patches", fields{{"target", target}, {"patch", patch}}))
		}
	}
	return all
}

// changeOf returns the fields of a strategic merge patch for an assignment.
func changeOf(a assignment) fields {
	var value any = a.value
	for _, step := range slices.Backward(a.field) {
		if _, err := strconv.Atoi(step); err == nil {
			value = list{append(fields{{"name", a.container}}, value.(fields)...)}
		} else {
			value = fields{{step, value}}
		}
	}
	return value.(fields)
}

// mergePatch returns a strategic merge patch. name is the object's name where the patch applies.
func mergePatch(o *load.Object, change fields, name string) string {
	metadata := fields{{"name", name}}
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
		fields{{"op", "test"}, {"path", container + "/name"}, {"value", a.container}},
		fields{{"op", "replace"}, {"path", container + "/image"}, {"value", a.value}},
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
