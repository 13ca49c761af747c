package kustomize

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"bytes"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Kustomizations can copy text into every object, or from one object to another, and each copy may double the text. A
// few small files could therefore exhaust a server's memory, and the kustomize library cannot be interrupted. The
// functions in this file estimate how much will be copied before the build starts.

// broadcastFields lists the kustomization fields whose values are copied into every object.
var broadcastFields = []string{"namePrefix", "nameSuffix", "namespace", "commonLabels", "labels", "commonAnnotations"}

// copiesPerObject is how often the value of a broadcast field can occur in one object: in the metadata and selector of
// the object, and in those of its template.
const copiesPerObject = 4

// addedBytes returns how many bytes a layer may add to each of its objects, without patches and replacements.
func (l *layer) addedBytes() (size int) {
	for _, field := range broadcastFields {
		if v := l.value.Get(field); v != nil {
			size += copiesPerObject * v.Size
		}
	}
	largest := 0
	for _, image := range yamltree.ListField(l.value, "images") { // only one entry applies to a container
		largest = max(largest, image.Size)
	}
	return size + copiesPerObject*largest
}

// copyEstimate adds up the bytes that replacements and variables copy. grown holds the number of bytes copied into each
// object, because a later step may copy those bytes again.
type copyEstimate struct {
	origins      *origins
	grown        map[*origin]int
	growthFactor map[*origin]int // the factor by which JSON patches may grow each object; see addPatches
	total        int
}

// copiedBytes returns how many bytes patches, plugins, replacements and variables may copy. It stops counting beyond
// limits.TreeBytes.
func (b *build) copiedBytes(origins *origins) int {
	c := copyEstimate{origins: origins, grown: make(map[*origin]int), growthFactor: make(map[*origin]int)}
	if c.addPatches(); c.total > limits.TreeBytes {
		return c.total
	}
	for _, l := range slices.Backward(b.layers) {
		for _, r := range b.replacements(l) {
			if c.addReplacement(l, r); c.total > limits.TreeBytes || b.missesDeadline(0) {
				return c.total
			}
		}
		for _, v := range l.Vars {
			target := library.Target{}
			target.Kind, target.Name = v.ObjRef.Kind, v.ObjRef.Name
			c.total += c.size(l, &target, v.FieldRef.FieldPath) * c.occurrences("$("+v.Name+")")
		}
	}
	return c.total
}

// replacements returns the replacements of a layer, including those in files.
func (b *build) replacements(l *layer) (all []library.Replacement) {
	for _, r := range l.Replacements {
		if r.Path == "" {
			all = append(all, r.Replacement)
		}
	}
	for _, text := range l.Transformers { // an entry that is a file path yields no replacements
		all = append(all, library.ReadReplacements([]byte(text))...)
	}
	for _, use := range l.uses {
		if use.As == library.Plugin || strings.HasPrefix(use.Field, "replacements[") {
			all = append(all, library.ReadReplacements(b.texts[use.file.Path])...)
		}
	}
	return all
}

func (c *copyEstimate) addReplacement(l *layer, r library.Replacement) {
	size := 0
	if r.SourceValue != nil {
		size = len(*r.SourceValue)
	}
	if r.Source != nil {
		sourceSelector := library.Target{ResId: r.Source.ResId}
		size += c.size(l, &sourceSelector, r.Source.FieldPath)
	}
	for _, target := range r.Targets {
		if target == nil || target.Select == nil {
			continue
		}
		for _, to := range c.selected(l, target.Select) {
			copied := size * len(target.FieldPaths)
			for _, field := range target.FieldPaths {
				if strings.Contains(field, "*") {
					copied += size * to.v.Size / limits.ValueCost // at most one for each item
				}
			}
			copied *= c.growthFactor[to]
			c.grown[to] += copied
			c.total += copied
			if c.total > limits.TreeBytes {
				return
			}
		}
	}
}

// selected returns the objects of a layer that a selector matches.
func (c *copyEstimate) selected(l *layer, target *library.Target) (all []*origin) {
	matches := library.Selector(target)
	for _, o := range c.origins.list {
		if slices.Contains(o.changedBy, l) && matches(o.kind, o.names...) {
			all = append(all, o)
		}
	}
	return all
}

// size returns the size of a field, including the bytes copied into its object so far.
func (c *copyEstimate) size(l *layer, target *library.Target, field string) (size int) {
	for _, o := range c.selected(l, target) {
		fieldSize := deepestValue(o.v, field).Size
		if o.generated {
			fieldSize = c.origins.build.generatedSize(o, field)
		}
		size = max(size, fieldSize+c.grown[o])
	}
	return size + len(field)
}

// deepestValue returns the value at a kustomize field path, or the deepest value along the path that exists.
func deepestValue(v *yamltree.Value, field string) *yamltree.Value {
	steps := strings.Split(strings.ReplaceAll(field, `\.`, "\x00"), ".")
	for i, step := range steps {
		steps[i] = strings.ReplaceAll(step, "\x00", ".")
	}
	v, _, _ = v.Follow(steps)
	return v
}

// generatedSize estimates the size of a field of a generated object: the generator's entry with all its literals, plus
// any data file named like the field.
func (b *build) generatedSize(o *origin, field string) int {
	size := o.v.Size
	for _, use := range b.files {
		if use.As == library.Data && strings.HasSuffix(strings.ReplaceAll(field, `\`, ""), path.Base(use.file.Path)) {
			size += len(b.texts[use.file.Path])
		}
	}
	return size
}

// occurrences returns how often text may occur in the objects of a build.
func (c *copyEstimate) occurrences(text string) (n int) {
	b := c.origins.build
	counts := make([]int, len(b.files))
	for i, use := range b.files {
		counts[i] = bytes.Count(b.texts[use.file.Path], []byte(text))
	}
	for _, o := range c.origins.list {
		n += counts[o.file] * c.growthFactor[o]
		for _, p := range c.origins.patchesOf(o) {
			n += counts[p.file] * c.growthFactor[o]
		}
	}
	return n
}
