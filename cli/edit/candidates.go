package edit

import (
	"bytes"
	"context"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// candidate is an edit that may set a field. edit returns false if it does not apply to the file.
type candidate struct {
	file string
	edit func(file) (file, bool)
	// isGuess is set if the edit may have nothing to do with the field. It is then not worth a mention.
	isGuess bool
	note    string // what the user must know if the edit is kept
}

// candidates returns the edits to try, in order: where the value is set now, the manifest, a chart's values, and then
// additions to the overlays, beginning with the one that is closest to the manifest.
func (e *Editor) candidates(ctx context.Context, a assignment) []candidate {
	o := e.declared(a.target)
	overlays := e.overlaysOf(o)
	if a.container != "" {
		return slices.Concat(e.imageRewrites(a), e.valueAdditions(ctx, a), imageAdditions(o, a, overlays))
	}
	if a.isRun() && o.IsFromCompose() {
		return e.runInSettings(a)
	}
	current := a.field.valueIn(o)
	var edits, last []candidate
	switch {
	case o.IsFromCompose():
		edits = composeRestarts(o, a)
	case current != "":
		edits = append([]candidate{inPlace(o, a)}, e.mentions(o, replacement{old: current, new: a.value})...)
	default:
		edits = []candidate{inPlace(o, a)}
	}
	for _, v := range overlays {
		if v.isInApplication { // a post-renderer upgrades its release, so it would also run the hooks
			last = append(last, v.addPatches(o, a)...)
		} else {
			edits = append(edits, v.addPatches(o, a)...)
		}
	}
	return slices.Concat(e.withRestartInSettings(a, edits), last)
}

// withRestartInSettings adds the edit that works for every workload: an entry in mainstay.yaml. It comes last, unless
// the entry exists and so overrides the others.
func (e *Editor) withRestartInSettings(a assignment, edits []candidate) []candidate {
	settings := e.settings()
	if !a.isRestart() || settings == nil {
		return edits
	}
	key := object.RestartKey(a.target.Kind, a.target.Namespace, a.target.Name)
	entry := inPlace(settings, assignment{field: fieldPath{"spec", "restarts", key}, value: a.value})
	if specOf(settings).Restarts[key] != "" {
		return []candidate{entry}
	}
	return append(edits, entry)
}

// runInSettings returns the edit that requests a run of a scheduled service, if the tree has a mainstay.yaml.
func (e *Editor) runInSettings(a assignment) []candidate {
	if e.settings() == nil {
		return nil
	}
	key := object.RestartKey(a.target.Kind, a.target.Namespace, a.target.Name)
	return []candidate{inPlace(e.settings(), assignment{field: fieldPath{"spec", "runs", key}, value: a.value})}
}

// settings returns the Cluster in mainstay.yaml, or nil.
func (e *Editor) settings() *load.Object {
	for i := range e.objects {
		if _, isCluster := e.objects[i].Object.(*object.Cluster); isCluster {
			return &e.objects[i]
		}
	}
	return nil
}

func specOf(settings *load.Object) *object.ClusterSpec {
	return &settings.Object.(*object.Cluster).Spec
}

// inPlace returns the edit of the text that sets the field now, or else of the object's manifest.
func inPlace(o *load.Object, a assignment) candidate {
	current := a.field.valueIn(o)
	if current == "" {
		at := o.AsLocated().FieldPlace("")
		set := func(f file) (file, bool) { return f.set(f.objectAt(at.Position), a.field, a.value) }
		return candidate{file: at.Path, edit: set}
	}
	at := o.AsLocated().FieldPlace(a.field.String())
	return candidate{file: at.Path, edit: func(f file) (file, bool) {
		if f.hasVariable(at.Position) {
			return f, false // the edit would drop the variable
		}
		return f.replace(at.Position, current, a.value)
	}}
}

// hasVariable reports whether the value at a position, or that of the key there, has a $.
func (f file) hasVariable(at yamltree.Position) bool {
	from, to := f.valueAt(at)
	return bytes.Contains(f.text[from:to], []byte("$"))
}

// applicationsOf returns the objects of Flux and Argo CD that lead to an object, the closest first.
func applicationsOf(o *load.Object) (all []*source.Object) {
	for app := o.Application; app != nil && !app.IsProject(); app = app.Object.Owner {
		all = append(all, app.Object)
	}
	return all
}

// withID returns a declared object, or nil.
func (e *Editor) withID(id source.ID) *load.Object {
	for i := range e.objects {
		if e.objects[i].SourceID() == id {
			return &e.objects[i]
		}
	}
	return nil
}
