package commits

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	utiljson "k8s.io/apimachinery/pkg/util/json"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

// ObjectDifference is an object that differs. Its file and line refer to the second commit, or to the first if the
// object was deleted.
type ObjectDifference struct {
	plan.ObjectChange
	Fields []FieldDifference `json:"fields,omitempty"` // shadows ObjectChange.Fields
}

// FieldDifference is a field that differs. File and Line refer to the second commit, or to the first if the field was
// removed.
type FieldDifference struct {
	fielddiff.Change
	File string `json:"file"`
	Line int    `json:"line"`
}

// Change returns the difference as a plan would have it.
func (d ObjectDifference) Change() plan.ObjectChange {
	change := d.ObjectChange
	for _, f := range d.Fields {
		change.Fields = append(change.Fields, f.Change)
	}
	return change
}

// DiffObjects compares two lists of objects, which must be in the order of load.Set. It also counts the unchanged
// objects.
func DiffObjects(before, after []load.Object) (diffs []ObjectDifference, unchanged int) {
	diffs = []ObjectDifference{}
	projects := ProjectsOf(before, after)
	for len(before) > 0 || len(after) > 0 {
		order := 0
		switch {
		case len(before) == 0:
			order = 1
		case len(after) == 0:
			order = -1
		default:
			order = compareIdentity(before[0], after[0])
		}
		var a, b *load.Object
		if order <= 0 {
			a, before = &before[0], before[1:]
		}
		if order >= 0 {
			b, after = &after[0], after[1:]
		}
		if d, differs := DiffObject(a, b, projects); differs {
			diffs = append(diffs, d)
		} else {
			unchanged++
		}
	}
	return diffs, unchanged
}

// ProjectsOf compares the keys of the Compose projects among two lists of objects.
func ProjectsOf(before, after []load.Object) plan.Projects {
	versions := map[string][2]string{}
	for side, objects := range [][]load.Object{before, after} {
		for i := range objects {
			if o := &objects[i]; o.IsFromCompose() {
				keys := versions[o.Application.Namespace]
				keys[side] = o.Application.Keys
				versions[o.Application.Namespace] = keys
			}
		}
	}
	projects := plan.Projects{}
	for namespace, keys := range versions {
		projects.Compare(namespace, keys[0], keys[1])
	}
	return projects
}

// compareIdentity compares objects in the order of load.Set.
func compareIdentity(a, b load.Object) int {
	return cmp.Or(
		compareKinds(a.Kind, b.Kind),
		cmp.Compare(a.Object.GetNamespace(), b.Object.GetNamespace()),
		cmp.Compare(a.Object.GetName(), b.Object.GetName()),
	)
}

// compareKinds orders kinds as load.Set does: built-in kinds first, then custom kinds by name.
func compareKinds(a, b object.Kind) int {
	builtIn := object.Kinds()
	rank := func(k object.Kind) int {
		if k.Custom {
			return len(builtIn)
		}
		return slices.IndexFunc(builtIn, func(other object.Kind) bool { return other.GroupKind() == k.GroupKind() })
	}
	return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(a.GroupKind().String(), b.GroupKind().String()))
}

// DiffObject compares two versions of an object. before is nil for a new object; after is nil for a deleted one.
func DiffObject(before, after *load.Object, projects plan.Projects) (d ObjectDifference, differs bool) {
	latest := cmp.Or(after, before)
	d.APIVersion, d.Kind = latest.Kind.ToAPIVersionAndKind()
	d.Namespace, d.Name = latest.Object.GetNamespace(), latest.Object.GetName()
	d.Path, d.Line = latest.Path, latest.Line
	v := plan.Versions{IsManifest: !latest.IsFromCompose()}
	switch {
	case before == nil:
		v.After = after.Object
		d.Action, d.Compose = plan.Create, projects.ChangeOf(v)
		return d, true
	case after == nil:
		v.Before = before.Object
		d.Action, d.Compose = plan.Delete, projects.ChangeOf(v)
		return d, true
	case bytes.Equal(before.Declared, after.Declared) && len(before.Encrypted) == 0 && len(after.Encrypted) == 0:
		return d, false
	}
	d.Action = plan.Update
	v.Before, v.After = before.Object, after.Object
	v.Fields = fielddiff.DiffEncrypted(before.Object, after.Object, before.Encrypted, after.Encrypted)
	v.IsManifest = v.IsManifest || !before.IsFromCompose()
	v.IsEncrypted = len(before.Encrypted) > 0 || len(after.Encrypted) > 0
	d.Compose = projects.ChangeOf(v)
	for _, f := range v.Fields {
		declaration := after
		if f.New == "" {
			declaration = before
		}
		file, line := fieldLocation(declaration, f.Path)
		d.Fields = append(d.Fields, FieldDifference{f, file, line})
	}
	return d, len(d.Fields) > 0
}

// fieldLocation returns the file and line that set a field. If the object does not set the field, the location is that
// of the nearest parent field.
func fieldLocation(o *load.Object, field string) (file string, line int) {
	resolved, _, _ := FindField(ManifestOf(o), field)
	file, line, _ = FieldPosition(o, resolved)
	return file, line
}

// FieldPosition returns the position at which a field is set. field is a path in the form that FindField returns.
func FieldPosition(o *load.Object, field string) (file string, line, column int) {
	if rest, ok := strings.CutPrefix(field, "data"); ok && rest != "" && o.Kind.Kind == "Secret" {
		// The loader moves stringData into data, so the field may have been declared in stringData.
		file, line, column = o.Position("stringData" + rest)
		if _, parentLine, parentColumn := o.Position("stringData"); line != parentLine || column != parentColumn {
			return file, line, column
		}
	}
	return o.Position(field)
}

// ManifestOf returns an object as its manifest declares it.
func ManifestOf(o *load.Object) map[string]any { return ParseManifest(o.Declared) }

func ParseManifest(declared []byte) (fields map[string]any) {
	if err := utiljson.Unmarshal(declared, &fields); err != nil {
		panic(fmt.Sprintf("cli: a loaded object is not JSON: %s", err)) // package load encoded it
	}
	return fields
}

// FieldsOf returns all fields of a loaded object, including its defaults.
func FieldsOf(obj object.Object) map[string]any {
	text, _ := json.Marshal(obj) // ParseManifest reports a failure
	return ParseManifest(text)
}
