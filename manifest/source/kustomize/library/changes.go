package library

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"cmp"
	"errors"
	"maps"
	"slices"
	"strings"

	"sigs.k8s.io/kustomize/api/types"
	"sigs.k8s.io/kustomize/kyaml/utils"
	"sigs.k8s.io/kustomize/kyaml/yaml"
)

// changes adds the entries of one layer that change only some of its objects. An object needs each entry that may
// change it. An entry that must match exactly one object, or at least one, needs all that it may match.
type changes struct {
	*graph
	layer   *layer
	objects []*object
	index   nameIndex
}

func (g *graph) addChanges(l *layer, objects []*object) error {
	if len(l.PatchesStrategicMerge)+len(l.Patches)+len(l.PatchesJson6902)+len(l.Replicas)+len(l.Replacements) == 0 {
		return nil
	}
	c := changes{g, l, objects, indexByName(objects)}
	var errs []error
	for _, entry := range l.PatchesStrategicMerge {
		errs = append(errs, c.addOldPatch(string(entry)))
	}
	for _, p := range l.Patches {
		errs = append(errs, c.addPatch(p, func(k *Kustomization) *[]types.Patch { return &k.Patches }))
	}
	for _, p := range l.PatchesJson6902 {
		errs = append(errs, c.addPatch(p, func(k *Kustomization) *[]types.Patch { return &k.PatchesJson6902 }))
	}
	for _, r := range l.Replicas {
		n := g.add(l, func(k *Kustomization) { k.Replicas = append(k.Replicas, r) })
		for _, o := range c.index[r.Name] {
			n.need(o.node)
			o.need(n)
		}
	}
	for _, r := range l.Replacements {
		errs = append(errs, c.addReplacements(r))
	}
	return errors.Join(errs...)
}

// read returns the text of a patch or of replacements: that of the file, if there is one.
func (c changes) read(inline, file string) ([]byte, error) {
	text, ok := c.files.texts[resolve(c.layer.dir, file)]
	if file == "" {
		text = []byte(inline)
	} else if !ok || inline != "" || hasInternalAnnotation(text) {
		return nil, errUncertain
	}
	return text, nil
}

// addOldPatch adds an entry of patchesStrategicMerge, which is a text or a path.
func (c changes) addOldPatch(entry string) error {
	inline, file := "", entry
	if isObject(entry) {
		inline, file = entry, ""
	}
	text, err := c.read(inline, file)
	if err != nil {
		return err
	}
	return c.addNamedPatches(text, func(k *Kustomization, piece string) {
		k.PatchesStrategicMerge = append(k.PatchesStrategicMerge, types.PatchStrategicMerge(piece))
	})
}

// addPatch adds an entry of the list that field returns.
func (c changes) addPatch(p types.Patch, field func(k *Kustomization) *[]types.Patch) error {
	text, err := c.read(strings.TrimSpace(p.Patch), p.Path)
	if err != nil || p.Options != nil && (p.Options.AllowNameChange || p.Options.AllowKindChange) {
		return errUncertain
	}
	if p.Target == nil {
		return c.addNamedPatches(text, func(k *Kustomization, piece string) {
			*field(k) = append(*field(k), types.Patch{Path: piece})
		})
	}
	e, err := targetedEffect(text)
	if err != nil {
		return err
	}
	n := c.add(c.layer, func(k *Kustomization) { *field(k) = append(*field(k), p) })
	e.apply(n, c.selected(p.Target))
	return nil
}

// addNamedPatches adds each document of a strategic merge patch that names its own target.
func (c changes) addNamedPatches(text []byte, addTo func(k *Kustomization, piece string)) error {
	pieces, patches, err := splitDocuments(text)
	if err != nil || len(patches) == 0 {
		return errUncertain
	}
	for i, patch := range patches {
		e, err := mergeEffect(patch)
		if err != nil {
			return err
		}
		piece := c.addPiece(pieces[i])
		n := c.add(c.layer, func(k *Kustomization) { addTo(k, piece) })
		targets := c.index.named(patch.GetKind(), patch.GetName())
		e.apply(n, targets)
		for _, o := range targets {
			n.need(o.node)
		}
	}
	return nil
}

// selected returns the objects that a target may select, judging by their kinds and names.
func (c changes) selected(target *Target) (all []*object) {
	matches := Matcher(target)
	for _, o := range c.objects {
		if matches(Candidate{Kind: o.kind, APIVersions: []string{o.apiVersion}, Names: o.names}) {
			all = append(all, o)
		}
	}
	return all
}

// effect is what a change may do to the dependencies of its targets.
type effect struct {
	mentions map[string]bool
	deletes  bool
}

func (e effect) apply(change *node, targets []*object) {
	for _, o := range targets {
		o.need(change)
		maps.Copy(o.mentions, e.mentions)
		o.mayVanish = o.mayVanish || e.deletes
	}
}

// targetedEffect returns the effect of a JSON patch, or of a strategic merge patch with one document.
func targetedEffect(text []byte) (effect, error) {
	if _, patches, err := splitDocuments(text); err == nil && len(patches) == 1 {
		return mergeEffect(patches[0])
	}
	var operations []struct {
		Op, Path string
		Value    yaml.Node
	}
	parsed, err := yaml.Parse(string(text))
	if err != nil || parsed.DeAnchor() != nil || parsed.YNode().Decode(&operations) != nil {
		return effect{}, errUncertain
	}
	e := effect{mentions: map[string]bool{}}
	for _, o := range operations {
		steps := strings.Split(o.Path, "/")[1:]
		if o.Op == "copy" || o.Op == "move" || o.Op != "test" && holdsID(steps) {
			return effect{}, errUncertain
		}
		addMentions(e.mentions, lastKey(steps), &o.Value)
	}
	return e, nil
}

// mergeEffect returns the effect of a strategic merge patch. One that replaces all annotations makes kustomize forget
// the earlier names of an object.
func mergeEffect(patch *yaml.RNode) (effect, error) {
	const directive = "$patch"
	meta := patch.Field(yaml.MetadataField)
	if meta == nil || isList(patch) || meta.Value.Field(directive) != nil {
		return effect{}, errUncertain
	}
	if a := meta.Value.Field(yaml.AnnotationsField); a != nil &&
		(a.Value.YNode().Kind != yaml.MappingNode || a.Value.Field(directive) != nil) {
		return effect{}, errUncertain
	}
	e := effect{mentions: map[string]bool{}}
	if d := patch.Field(directive); d != nil {
		e.deletes = yaml.GetValue(d.Value) == "delete"
		if !e.deletes {
			return effect{}, errUncertain
		}
	}
	addMentions(e.mentions, "", patch.YNode())
	return e, nil
}

// holdsID reports whether a path leads to a value with the kind, the name or the namespace of the object itself.
func holdsID(steps []string) bool {
	if len(steps) == 0 || steps[0] == yaml.APIVersionField || steps[0] == yaml.KindField {
		return true
	}
	return steps[0] == yaml.MetadataField &&
		(len(steps) == 1 || steps[1] != yaml.LabelsField && steps[1] != yaml.AnnotationsField)
}

// lastKey returns the last step of a path that does not choose an item of a list.
func lastKey(steps []string) string {
	for _, step := range slices.Backward(steps) {
		if strings.Trim(step, "0123456789-*") != "" && !strings.Contains(step, "=") {
			return step
		}
	}
	return ""
}

// addReplacements adds an entry of replacements, which is one replacement or a file of them.
func (c changes) addReplacements(entry types.ReplacementField) error {
	all := []Replacement{entry.Replacement}
	if entry.Path != "" {
		text, err := c.read("", entry.Path)
		if err != nil {
			return err
		}
		all = ReadReplacements(text)
	}
	n := c.add(c.layer, func(k *Kustomization) { k.Replacements = append(k.Replacements, entry) })
	for _, r := range all {
		if r.Source == nil || r.Source.Name == "" {
			return errUncertain
		}
		e := effect{mentions: map[string]bool{}}
		for _, source := range c.index.named(r.Source.Kind, r.Source.Name) {
			n.need(source.node)
			maps.Copy(e.mentions, source.mentions)
		}
		for _, target := range r.Targets {
			if target == nil || target.Select == nil || !copiesOnlyMentions(r.Source, target) {
				return errUncertain
			}
			e.apply(n, c.selected(target.Select))
		}
	}
	return nil
}

// copiesOnlyMentions reports whether a replacement leaves the IDs of its targets alone, and can only make them refer
// to what the source mentions.
func copiesOnlyMentions(source *types.SourceSelector, target *types.TargetSelector) bool {
	from := cmp.Or(source.FieldPath, types.DefaultReplacementFieldPath)
	copiesID := (from == "metadata.name" || from == "metadata.namespace") &&
		(source.Options == nil || source.Options.Delimiter == "") &&
		(target.Options == nil || target.Options.Delimiter == "")
	if len(target.FieldPaths) == 0 || isWholeMap(utils.SmarterPathSplitter(from, ".")) {
		return false
	}
	return !slices.ContainsFunc(target.FieldPaths, func(to string) bool {
		steps := utils.SmarterPathSplitter(to, ".")
		return holdsID(steps) || isWholeMap(steps) || isReference(lastKey(steps)) && !copiesID
	})
}

// isWholeMap reports whether a path may lead to a map that generators or layers write keys into.
func isWholeMap(steps []string) bool {
	key := strings.ToLower(lastKey(steps))
	return len(steps) < 2 || slices.ContainsFunc([]string{"metadata", "labels", "annotations", "selector"},
		func(suffix string) bool { return strings.HasSuffix(key, suffix) })
}
