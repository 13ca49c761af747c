package edit

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

func titleOf(o *load.Object) string {
	if o.IsFromCompose() {
		return composeview.Title(o.Object)
	}
	return targetOf(o).String()
}

// restartKey is the key of a Compose service that becomes the annotation restartedAt.
func restartKey(o *load.Object) fieldPath {
	return fieldPath{"services", composeview.PartOf(o.Object).Name, "x-mainstay", "restarted_at"}
}

// keyOf returns what a user sets by hand: the assignment's field, or the Compose key that it comes from.
func keyOf(o *load.Object, a assignment) string {
	switch {
	case !o.IsFromCompose():
		return a.field.String()
	case a.isRun():
		return "spec.runs[" + object.RestartKey(a.target.Kind, a.target.Namespace, a.target.Name) + "]"
	case a.container == "":
		return restartKey(o).String()
	}
	return o.ComposeKey(a.field.String())
}

// composeRestarts returns the edits that restart a service of a Compose project.
func composeRestarts(o *load.Object, a assignment) (all []candidate) {
	last, _, _ := o.Position(a.field.String())
	for _, name := range slices.Compact(append([]string{last, o.Path}, o.MadeOf...)) {
		all = append(all, candidate{file: name, edit: func(f file) (file, bool) {
			documents := f.documents()
			if len(documents) == 0 || documents[0].Get("services").Get(restartKey(o)[1]) == nil {
				return f, false
			}
			return f.set(documents[0], restartKey(o), a.value)
		}})
	}
	return all
}

// composeImages returns the edits for the image of a service. If the image has variables, they keep their meaning: the
// edit goes to the line that sets one, or to the text around it.
func composeImages(o *load.Object, a assignment) []candidate {
	current, at := a.field.valueIn(o), o.AsLocated().FieldPlace(a.field.String())
	lines := []source.Place{at}
	for _, setting := range o.ComposeSettings() {
		if setting.Key == o.ComposeKey(a.field.String()) {
			lines = append(lines, setting.Variables...)
		}
	}
	all := []candidate{inPlace(o, a)}
	for _, r := range imageReplacements(current, a.value) {
		for _, line := range lines {
			all = append(all, replaceInLine(line, r))
		}
	}
	if added, ok := strings.CutPrefix(a.value, current); ok && strings.IndexAny(added, ":@") == 0 {
		const note = "%s:%d: the digest overrides the variable in the image: run `mainstay update` after you change it."
		c := candidate{file: at.Path, note: fmt.Sprintf(note, at.Path, at.Line)}
		c.edit = func(f file) (file, bool) {
			_, end := f.valueAt(at.Position)
			return f.splice(end, end, added), f.hasVariable(at.Position)
		}
		all = append(all, c)
	}
	return all
}

// replaceInLine returns the edit of the first mention of a text between a place and the end of its line.
func replaceInLine(at source.Place, r replacement) candidate {
	return candidate{file: at.Path, isGuess: true, edit: func(f file) (file, bool) {
		start := f.offset(at.Position)
		found := f.find(r.old, start, f.lineEnd(start))
		if len(found) == 0 {
			return f, false
		}
		return f.splice(found[0], found[0]+len(r.old), r.new), true
	}}
}

// byContainer returns images with the names of containers for those of Compose services, such as my-app for my_app.
func (e *Editor) byContainer(targets []Target, images map[string]string) map[string]string {
	renamed := map[string]string{}
	for name, image := range images {
		for _, t := range targets {
			name = cmp.Or(composeview.ContainerOf(e.declared(t).Object, name), name)
		}
		renamed[name] = image
	}
	return renamed
}
