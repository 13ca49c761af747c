package load

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"bytes"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/load/kustomize"
)

// Kustomizations can copy text into every object, or from one object to another, and each copy may double the text. A
// few small files could therefore exhaust a server's memory, and the kustomize library cannot be interrupted. The
// functions in this file estimate how much will be copied before the build starts.

// broadcastFields lists the kustomization fields whose values are copied into every object.
var broadcastFields = []string{"namePrefix", "nameSuffix", "namespace", "commonLabels", "labels", "commonAnnotations"}

// timesInObject is how often such a value can occur in one object: in the metadata and selector of the object, and in
// those of its template.
const timesInObject = 4

// added returns how many bytes a layer may add to each of its objects, without patches and replacements.
func (l *layer) added() (size int) {
	for _, field := range broadcastFields {
		if v := l.value.get(field); v != nil {
			size += timesInObject * v.size
		}
	}
	if images := l.value.get("images"); images != nil {
		largest := 0
		for _, image := range images.items { // only one entry applies to a container
			largest = max(largest, image.size)
		}
		size += timesInObject * largest
	}
	return size
}

// copies adds up the bytes that replacements and variables copy. grown holds the bytes that each object has received,
// because they may be copied again from there.
type copies struct {
	origins *origins
	grown   map[*origin]int
	times   map[*origin]int // the factor by which JSON patches may grow each object; see patch
	total   int
}

// copied returns how many bytes patches, plugins, replacements and variables may copy. It stops counting beyond
// maxTreeBytes.
func (b *build) copied(origins *origins) int {
	c := copies{origins: origins, grown: make(map[*origin]int), times: make(map[*origin]int)}
	if c.patch(); c.total > maxTreeBytes {
		return c.total
	}
	for _, l := range slices.Backward(slices.Collect(b.layers())) {
		for _, r := range b.replacements(l) {
			if c.replace(l, r); c.total > maxTreeBytes || b.late(0) {
				return c.total
			}
		}
		for _, v := range l.Vars {
			named := kustomize.Target{}
			named.Kind, named.Name = v.ObjRef.Kind, v.ObjRef.Name
			c.total += c.size(l, &named, v.FieldRef.FieldPath) * c.mentions("$("+v.Name+")")
		}
	}
	return c.total
}

// replacements returns the replacements of a layer, including those in files.
func (b *build) replacements(l *layer) (all []kustomize.Replacement) {
	for _, r := range l.Replacements {
		if r.Path == "" {
			all = append(all, r.Replacement)
		}
	}
	for _, text := range l.Transformers { // an entry that is a file path yields no replacements
		all = append(all, kustomize.ReadReplacements([]byte(text))...)
	}
	for _, use := range l.uses {
		if use.As == kustomize.Plugin || strings.HasPrefix(use.Field, "replacements[") {
			all = append(all, kustomize.ReadReplacements(b.texts[use.file.Path])...)
		}
	}
	return all
}

func (c *copies) replace(l *layer, r kustomize.Replacement) {
	size := 0
	if r.SourceValue != nil {
		size = len(*r.SourceValue)
	}
	if r.Source != nil {
		named := kustomize.Target{ResId: r.Source.ResId}
		size += c.size(l, &named, r.Source.FieldPath)
	}
	for _, target := range r.Targets {
		if target == nil || target.Select == nil {
			continue
		}
		for _, to := range c.selected(l, target.Select) {
			got := size * len(target.FieldPaths)
			for _, field := range target.FieldPaths {
				if strings.Contains(field, "*") {
					got += size * to.v.size / valueCost // at most one for each item
				}
			}
			got *= c.times[to]
			c.grown[to] += got
			if c.total += got; c.total > maxTreeBytes {
				return
			}
		}
	}
}

// selected returns the objects of a layer that a selector matches.
func (c *copies) selected(l *layer, target *kustomize.Target) (all []*origin) {
	matches := kustomize.Selector(target)
	for _, o := range c.origins.list {
		if slices.Contains(o.changedBy, l) && matches(o.kind, o.names...) {
			all = append(all, o)
		}
	}
	return all
}

// size returns the size of a field, including the bytes copied into its object so far.
func (c *copies) size(l *layer, target *kustomize.Target, field string) (size int) {
	for _, o := range c.selected(l, target) {
		here := 0
		if o.generated {
			here = c.origins.build.generated(o, field)
		} else if v := o.v.reach(field); v != nil {
			here = v.size
		}
		size = max(size, here+c.grown[o])
	}
	return size + len(field)
}

// reach returns the value at a kustomize field path, or the deepest value along the path that exists.
func (v *value) reach(field string) *value {
	for _, step := range strings.Split(strings.ReplaceAll(field, `\.`, "\x00"), ".") {
		step = strings.ReplaceAll(step, "\x00", ".")
		next := v.get(step)
		if i, err := strconv.Atoi(step); err == nil && v.form == formList && i >= 0 && i < len(v.items) {
			next = v.items[i]
		}
		if next == nil {
			return v
		}
		v = next
	}
	return v
}

// generated estimates the size of a field of a generated object: the generator's entry with all its literals, plus any
// data file named like the field.
func (b *build) generated(o *origin, field string) int {
	size := o.v.size
	for _, use := range b.files {
		if use.As == kustomize.Data && strings.HasSuffix(strings.ReplaceAll(field, `\`, ""), path.Base(use.file.Path)) {
			size += len(b.texts[use.file.Path])
		}
	}
	return size
}

// mentions returns how often text may occur in the objects of a build.
func (c *copies) mentions(text string) (n int) {
	b := c.origins.build
	counts := make([]int, len(b.files))
	for i, use := range b.files {
		counts[i] = bytes.Count(b.texts[use.file.Path], []byte(text))
	}
	for _, o := range c.origins.list {
		n += counts[o.file] * c.times[o]
		for _, p := range c.origins.patchesOf(o) {
			n += counts[p.file] * c.times[o]
		}
	}
	return n
}
