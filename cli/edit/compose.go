package edit

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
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
	case a.container == "":
		return restartKey(o).String()
	}
	return o.ComposeKey(a.field.String())
}

// composeCandidates returns the edits to try for a service of a Compose project.
func composeCandidates(o *load.Object, a assignment, current string) (all []candidate) {
	if a.container != "" {
		c := inPlace(o, a, current)
		_, line, column := o.Position(a.field.String())
		return []candidate{{c.file, func(f file) (file, bool) {
			i := f.offset(yamltree.Position{Line: line, Column: column})
			if value, _, _ := bytes.Cut(f.text[i:f.lineEnd(i)], []byte(" #")); bytes.Contains(value, []byte("$")) {
				return f, false // the edit would drop the variable
			}
			return c.edit(f)
		}}}
	}
	last, _, _ := o.Position(a.field.String())
	for _, name := range slices.Compact(append([]string{last, o.Path}, o.MadeOf...)) {
		all = append(all, candidate{name, func(f file) (file, bool) {
			documents := f.documents()
			if len(documents) == 0 || documents[0].Get("services").Get(restartKey(o)[1]) == nil {
				return f, false
			}
			return f.set(documents[0], restartKey(o), a.value)
		}})
	}
	return all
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
