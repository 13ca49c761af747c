package plan

import (
	"cmp"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// ComposeChange is the change of an object of a Compose project, in Compose's terms.
type ComposeChange struct {
	composeview.Part
	// Fields are those of the ObjectChange, with keys of the Compose file or mounted files as their paths.
	Fields []FieldChange `json:"fields,omitempty"`
	// Reloads is set if the service restarts because a mounted file or a secret value changes.
	Reloads bool `json:"reloads,omitempty"`
	// Uses lists the ConfigMaps and Secrets of a service, by name.
	Uses []string `json:"uses,omitempty"`
}

// ComposeChangeOf translates the fields in which two versions of an object differ. One version may be nil. It returns
// nil unless the object belongs to a Compose project. It shows no value that fields hides.
func ComposeChangeOf(before, after object.Object, fields []FieldChange, encrypted bool) *ComposeChange {
	obj := cmp.Or(after, before)
	if obj == nil || composeview.PartOf(obj) == nil {
		return nil
	}
	c := &ComposeChange{Part: *composeview.PartOf(obj)}
	switch kind := object.KindOf(obj); {
	case kind.Workload != nil && c.Kind == composeview.Service:
		c.addSettings(before, after, fields, encrypted)
		c.Uses = usedData(before, after)
	case kind.Kind == "ConfigMap" || kind.Kind == "Secret":
		c.addData(before, after, fields)
	default:
		for _, f := range slices.DeleteFunc(slices.Clone(fields), onlyListsVolumes) {
			if !c.IsMain(kind.Kind) {
				detail := strings.NewReplacer("spec.", "", namesField, "aliases").Replace(f.Path)
				f.Path = composeview.Purpose(kind.Kind, obj.GetName()) + ": " + detail
			}
			c.Fields = append(c.Fields, f)
		}
	}
	return c
}

// namesField holds the names of a service on each of its networks.
const namesField = "metadata.annotations[docker.mainstay.dev/names]"

// onlyListsVolumes reports whether a Namespace's record of its project's volumes only gains or loses entries. The
// volumes and services that do so are listed themselves.
func onlyListsVolumes(f FieldChange) bool {
	if f.Path != "metadata.annotations[compose.mainstay.dev/volumes]" {
		return false
	}
	entries := func(value string) (byName map[string]any) {
		var text string
		_ = json.Unmarshal([]byte(value), &text) // "" has no entries
		_ = json.Unmarshal([]byte(text), &byName)
		return byName
	}
	before, after := entries(f.Old), entries(f.New)
	for name, old := range before {
		if current, stays := after[name]; stays && !reflect.DeepEqual(old, current) {
			return false
		}
	}
	return len(before)+len(after) > 0
}

// addSettings adds the changes of a workload. The fields of one setting become one change, if that shows a difference.
func (c *ComposeChange) addSettings(before, after object.Object, fields []FieldChange, encrypted bool) {
	var settings []composeview.Setting
	bySetting := map[composeview.Setting][]FieldChange{}
	for _, f := range withoutMoves(fields) {
		if composeview.IsDerived(f.Path) {
			c.Reloads = true
			continue
		}
		s := composeview.SettingOf(after, f.Path)
		if s.IsImplied() && (f.Old == "" || f.New == "") {
			continue
		}
		f.Old, f.New = composeview.OptionValue(f.Path, f.Old), composeview.OptionValue(f.Path, f.New)
		if bySetting[s] = append(bySetting[s], f); len(bySetting[s]) == 1 {
			settings = append(settings, s)
		}
	}
	for _, s := range settings {
		group := bySetting[s]
		old, isCompound := s.ValueIn(before)
		current, _ := s.ValueIn(after)
		if !encrypted && !reflect.DeepEqual(old, current) {
			p := path{redacted: slices.ContainsFunc(group, isRedacted)}
			whole := FieldChange{Path: s.String(), Old: settingText(p, old), New: settingText(p, current)}
			c.Fields = append(c.Fields, whole)
			continue
		}
		for _, f := range group {
			detail := " (" + f.Path[strings.LastIndexAny(f.Path, ".")+1:] + ")"
			if f.Path = s.String(); isCompound || len(group) > 1 {
				f.Path += detail
			}
			c.Fields = append(c.Fields, f)
		}
	}
	slices.SortStableFunc(c.Fields, func(a, b FieldChange) int { return cmp.Compare(a.Path, b.Path) })
}

func usedData(workloads ...object.Object) (names []string) {
	for _, workload := range workloads {
		if workload == nil {
			continue
		}
		spec, _ := object.PodSpec(workload)
		for ref := range object.References(spec) {
			names = append(names, ref.Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func isRedacted(f FieldChange) bool { return f.Old == Redacted || f.New == Redacted }

// withoutMoves joins the changes of a container that moves to or from initContainers. A service does so when another
// begins or ceases to use its network.
func withoutMoves(fields []FieldChange) (joined []FieldChange) {
	index := map[string]int{}
	for _, f := range fields {
		f.Path = strings.Replace(f.Path, ".initContainers[", ".containers[", 1)
		if i, ok := index[f.Path]; ok {
			joined[i].Old, joined[i].New = cmp.Or(joined[i].Old, f.Old), cmp.Or(joined[i].New, f.New)
		} else {
			index[f.Path], joined = len(joined), append(joined, f)
		}
	}
	return slices.DeleteFunc(joined, func(f FieldChange) bool { return f.Old == f.New && f.Old != Redacted })
}

func settingText(p path, value any) string {
	if _, isHidden := value.(composeview.Hidden); isHidden {
		return Redacted
	}
	return formatValue(p, reflect.ValueOf(value))
}

// addData adds the changes of a ConfigMap or Secret. All values of a Secret are hidden, because its labels and
// annotations may repeat its data.
func (c *ComposeChange) addData(before, after object.Object, fields []FieldChange) {
	if before == nil || after == nil {
		obj := cmp.Or(after, before)
		for _, key := range slices.Sorted(maps.Keys(dataOf(obj))) {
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
		for _, value := range []*string{&f.Old, &f.New} {
			if *value != "" && (object.KindOf(source).Redact != nil || isBinary) {
				*value = Redacted
			}
		}
		c.Fields = append(c.Fields, f)
	}
}

// Title names the object, or the part of a Compose project that it belongs to.
func (c *ObjectChange) Title() string {
	if c.Compose != nil {
		return c.Compose.String()
	}
	return c.Kind + " " + strings.TrimPrefix(c.Namespace+"/"+c.Name, "/")
}

// Title names the workload, or its Compose service.
func (w *Workload) Title() string {
	if w.Compose != nil {
		return w.Compose.String()
	}
	return w.Kind + " " + w.Namespace + "/" + w.Name
}

// Fold returns changes as people read them. The objects for one part of a Compose project become one change, whose
// Fields have Compose's keys. Other changes stay as they are.
func Fold(changes []ObjectChange) (folded []ObjectChange) {
	var supporting []ObjectChange
	for _, c := range changes {
		switch last := len(folded) - 1; {
		case c.Compose == nil:
			folded = append(folded, c)
		case c.Kind == "Namespace" && c.Action == Update && len(c.Compose.Fields) == 0: // see onlyListsVolumes
		case !c.Compose.IsMain(c.Kind):
			supporting = append(supporting, c)
		case last >= 0 && folded[last].Title() == c.Title() && folded[last].Action == c.Action:
			folded[last].absorb(c)
		default:
			if c.Fields = nil; c.Action == Update || c.Action == Replace {
				c.Fields = slices.Clone(c.Compose.Fields)
			}
			folded = append(folded, c)
		}
	}
	byPart, users := map[composeview.Part]int{}, map[[2]string]int{} // users by namespace and name
	for i, c := range folded {
		if c.Compose != nil {
			byPart[c.Compose.Part] = i
			for _, name := range c.Compose.Uses {
				users[[2]string{c.Namespace, name}] = i
			}
		}
	}
	for _, c := range supporting {
		if i, ok := users[[2]string{c.Namespace, c.Name}]; ok && c.Compose.Kind == composeview.Project {
			folded[i].absorb(c)
			continue
		}
		if _, ok := byPart[c.Compose.Part]; !ok {
			byPart[c.Compose.Part] = len(folded)
			folded = append(folded, ObjectChange{Action: Update, Path: c.Path, Line: c.Line, Compose: c.Compose})
		}
		folded[byPart[c.Compose.Part]].absorb(c)
	}
	return folded
}

// absorb adds the change of another object of the same part.
func (c *ObjectChange) absorb(other ObjectChange) {
	fields := other.Compose.Fields
	switch {
	case other.Action == Update:
	case other.Action == c.Action && other.Kind != "IngressRoute": // it comes and goes with the part
		return
	case len(fields) == 0:
		fields = []FieldChange{presence(composeview.Purpose(other.Kind, other.Name), other.Action != Delete)}
	}
	for _, f := range fields {
		// A variable from .env changes both in the workload and in its Secret.
		isRepeat := func(known FieldChange) bool { return known.Path == f.Path && (isRedacted(f) || isPresence(f)) }
		if !slices.ContainsFunc(c.Fields, isRepeat) {
			c.Fields = append(c.Fields, f)
		}
	}
	if other.Action == Update {
		c.Placeholders, c.MayBeRejected = c.Placeholders || other.Placeholders, c.MayBeRejected || other.MayBeRejected
	}
}

// Present is the Old or New of a folded change for something that is added or removed, and has no value to show.
const Present = "(present)"

func presence(path string, isAdded bool) FieldChange {
	if isAdded {
		return FieldChange{Path: path, New: Present}
	}
	return FieldChange{Path: path, Old: Present}
}

func isPresence(f FieldChange) bool { return f.Old == Present || f.New == Present }
