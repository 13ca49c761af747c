package decode

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Helm and Argo CD do not install objects that are hooks for tests, deletions or rollbacks. Neither does Mainstay.

// UnusedHook is an object that is a hook only for events that never occur in Mainstay.
type UnusedHook struct {
	Note
	Title string
	// Usable is the object's declaration, or nil if it has problems. The problems are not reported, since the object is
	// skipped.
	Usable *Declaration
}

// unusedHookOf returns the note for an object that is skipped because of its hook annotation.
func unusedHookOf(v *yamltree.Value) (note Note, ok bool) {
	annotations := v.Get("metadata").Get("annotations")
	name := object.ArgoHook // takes precedence, as in Argo CD
	if annotations.Get(name) == nil {
		name = object.HelmHook
	}
	key, text := annotations.Find(name)
	hooks := object.SplitList(yamltree.StringOf(text))
	installs := func(hook string) bool { return object.UnusedHook(name, hook) == "" }
	if len(hooks) == 0 || slices.ContainsFunc(hooks, installs) {
		return Note{}, false
	}
	message := "the object is skipped: " + object.UnusedHook(name, hooks[0])
	return Note{Pos: key.Position, Field: "metadata.annotations[" + name + "]", Message: message}, true
}

// skipHook records v and returns true if it is an unused hook.
func (d *Decoder) skipHook(v *yamltree.Value) bool {
	note, ok := unusedHookOf(v)
	if !ok {
		return false
	}
	hook := &UnusedHook{Note: note, Title: source.TitleOf(v)}
	trial := Decoder{Addons: d.Addons, file: d.file, madeOf: d.madeOf}
	trial.placeholders = d.placeholders
	trial.declare(v)
	if len(trial.declarations) == 1 && len(trial.Problems.List) == 0 {
		hook.Usable = &trial.declarations[0]
	}
	d.hooks = append(d.hooks, Declaration{Pos: v.Position, File: d.file, Hook: hook})
	return true
}
