package plan

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/cluster/reload"
	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

// ComposeChange is the change of an object of a Compose project, in Compose's terms.
type ComposeChange struct {
	composeview.Part
	// Fields have keys of the Compose file or mounted files as their paths. For an object of a manifest, they are
	// those of the ObjectChange.
	Fields []fielddiff.Change `json:"fields,omitempty"`
	// Reloads is set if the service restarts because a mounted file or a secret value changes.
	Reloads bool `json:"reloads,omitempty"`
	// Uses lists the ConfigMaps and Secrets of a service, by name.
	Uses []string `json:"uses,omitempty"`
}

// Versions are two versions of an object, of which one may be nil.
type Versions struct {
	Before, After object.Object
	Fields        []fielddiff.Change // in which they differ
	// IsManifest is set unless the object is generated from a Compose file. A manifest may have any field, even if it
	// has the labels of a project.
	IsManifest  bool
	IsEncrypted bool
}

// ChangeOf translates the change of an object. It returns nil unless the object belongs to a Compose project. It shows
// no value that v.Fields hides. It falls back to v.Fields if no key is known to have changed: the cause may lie outside
// the project, or an earlier release has recorded no keys.
func (p Projects) ChangeOf(v Versions) *ComposeChange {
	obj := cmp.Or(v.After, v.Before)
	if obj == nil || composeview.PartOf(obj) == nil {
		return nil
	}
	c, kind := &ComposeChange{Part: *composeview.PartOf(obj)}, object.KindOf(obj)
	changed, fields := p[composeview.ObjectName(c.Project)], slices.Clone(v.Fields)
	if kind.Workload != nil {
		fields = slices.DeleteFunc(fields, func(f fielddiff.Change) bool { return !v.IsManifest && isDerived(f) })
		c.Reloads, c.Uses = slices.ContainsFunc(v.Fields, isDerived), usedData(v.Before, v.After)
		if c.Reloads && !v.IsManifest {
			fields = slices.DeleteFunc(fields, func(f fielddiff.Change) bool { return folderField.MatchString(f.Path) })
		}
	}
	for i := range fields {
		fields[i] = asComposeImage(fields[i])
	}
	switch {
	case kind.Kind == "ImageBuild" && !v.IsManifest: // its service shows the keys
	case kind.Kind == "ConfigMap" || kind.Kind == "Secret":
		c.addData(v.Before, v.After, fields)
		c.showSettings(changed[c.Section()])
	case len(changed) == 0 || v.IsEncrypted:
		c.addFields(v, fields)
	case kind.Kind == "Namespace":
		isFromKey := func(f fielddiff.Change) bool { return composeview.IsProjectField(f.Path) }
		c.Fields = slices.Concat(changed[""], slices.DeleteFunc(fields, isFromKey))
	case v.IsManifest:
		c.addFields(v, fields)
	case !c.IsMain(kind.Kind):
		c.Fields = changed.ofSupporting(c.Part)
	default:
		c.Fields = changed.ofMain(c.Part, v)
		if len(c.Fields) == 0 {
			c.Fields = changed.explain(asUpdateOrder(slices.DeleteFunc(fields, followsOtherService)))
		}
	}
	return c
}

// folderField matches the fields that change when Git's files in a mounted folder are added or removed.
var folderField = regexp.MustCompile(`\.volumeMounts\[|\.volumes\[name=files--|/folders\]$`)

func isDerived(f fielddiff.Change) bool { return composeview.IsDerived(f.Path) }

// followsOtherService reports whether a field changes with the deploy.mode of a dependency, or with a mounted path.
func followsOtherService(f fielddiff.Change) bool {
	return f.Path == "metadata.annotations["+object.AfterAnnotation+"]" ||
		f.Path == "metadata.annotations["+dockeropts.ComposeSourceAnnotation+"]"
}

// updateOrders has Compose's words for the types of a strategy.
var updateOrders = map[string]string{`"Recreate"`: `"stop-first"`, `"RollingUpdate"`: `"start-first"`}

// asUpdateOrder replaces the fields that turn overlap on or off with the key that says the same in Compose.
func asUpdateOrder(fields []fielddiff.Change) []fielddiff.Change {
	i := slices.IndexFunc(fields, func(f fielddiff.Change) bool { return f.Path == "spec.strategy.type" })
	if i < 0 {
		return fields
	}
	order := fielddiff.Change{Path: "deploy.update_config.order"}
	order.Old, order.New = updateOrders[fields[i].Old], updateOrders[fields[i].New]
	return append(slices.DeleteFunc(fields, func(f fielddiff.Change) bool {
		return strings.HasPrefix(f.Path, "spec.strategy.") || f.Path == "metadata.annotations["+overlap.Annotation+"]"
	}), order)
}

// addFields adds fields as they are. Those of a supporting object begin with that object.
func (c *ComposeChange) addFields(v Versions, fields []fielddiff.Change) {
	obj := cmp.Or(v.After, v.Before)
	kind := object.KindOf(obj).Kind
	if !v.IsManifest {
		fields = asUpdateOrder(fields)
	}
	if (v.Before == nil || v.After == nil) && !c.IsMain(kind) {
		c.Fields = []fielddiff.Change{presence(kind+" "+obj.GetName(), v.After != nil)}
	}
	for _, f := range fields {
		if !c.IsMain(kind) {
			f.Path = kind + " " + obj.GetName() + ": " + f.Path
		}
		c.Fields = append(c.Fields, f)
	}
}

func usedData(workloads ...object.Object) (names []string) {
	for _, workload := range workloads {
		if workload == nil {
			continue
		}
		spec, _ := object.PodSpec(workload)
		for ref := range podspec.References(spec) {
			names = append(names, ref.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func isRedacted(f fielddiff.Change) bool {
	return f.Old == fielddiff.Redacted || f.New == fielddiff.Redacted
}

// showSettings replaces the hidden changes of variables with those of their keys, which hold no secret value.
func (c *ComposeChange) showSettings(keys []fielddiff.Change) {
	for i, f := range c.Fields {
		j := slices.IndexFunc(keys, func(key fielddiff.Change) bool { return key.Path == f.Path })
		if j >= 0 && isRedacted(f) && strings.HasPrefix(f.Path, "environment.") {
			c.Fields[i] = keys[j]
		}
	}
}

// addData adds the changes of a ConfigMap or Secret. All values of a Secret are hidden, because its labels and
// annotations may repeat its data.
func (c *ComposeChange) addData(before, after object.Object, fields []fielddiff.Change) {
	if before == nil || after == nil {
		obj := cmp.Or(after, before)
		for _, key := range slices.Sorted(maps.Keys(reload.DataOf(obj))) {
			c.Fields = append(c.Fields, presence(composeview.DataKeyOf(obj, "data."+key), after != nil))
		}
	}
	for _, f := range fields {
		if composeview.IsDerived(f.Path) && len(fields) > 1 {
			continue
		}
		source := after
		if f.New == "" {
			source = before
		}
		isBinary := strings.HasPrefix(f.Path, "binaryData")
		f.Path = cmp.Or(composeview.DataKeyOf(source, f.Path), source.GetName()+": "+f.Path)
		if object.KindOf(source).Redact != nil || isBinary {
			f.Redact()
		}
		c.Fields = append(c.Fields, f)
	}
}
