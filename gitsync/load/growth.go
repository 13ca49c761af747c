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

// Kustomizations can copy text: into every object, or from object to object, where each copy may double it. A few small
// files could so exhaust the memory of a server, and the library cannot be stopped once it has begun. So the functions
// in this file add up beforehand what may be copied.

// everywhere lists the fields of a kustomization whose values go into each object.
var everywhere = []string{"namePrefix", "nameSuffix", "namespace", "commonLabels", "labels", "commonAnnotations"}

// timesInObject is how often such a value can be in one object: in its metadata, in its selector, and in the metadata
// and the selector of its template.
const timesInObject = 4

// added returns how many bytes a layer may add to each of its objects, without patches and replacements.
func (l *layer) added() (size int) {
	for _, field := range everywhere {
		if v := l.value.get(field); v != nil {
			size += timesInObject * v.size
		}
	}
	if images := l.value.get("images"); images != nil {
		largest := 0
		for _, image := range images.items { // one of them changes a container
			largest = max(largest, image.size)
		}
		size += timesInObject * largest
	}
	return size
}

// copies adds up what replacements and variables copy. grown is how much of that each object has got, because it may be
// copied on.
type copies struct {
	made  *origins
	grown map[*origin]int
	times map[*origin]int // how many times as large JSON patches may make each object; see patch
	total int
}

// copied returns how many bytes patches, plugins, replacements and variables may copy. It stops counting beyond
// maxTreeBytes.
func (b *build) copied(made *origins) int {
	c := copies{made: made, grown: make(map[*origin]int), times: make(map[*origin]int)}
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
	for _, text := range l.Transformers { // some are the path of a file, which holds no replacements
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
	for _, o := range c.made.list {
		if slices.Contains(o.changed, l) && matches(o.kind, o.names...) {
			all = append(all, o)
		}
	}
	return all
}

// size returns the size of a field, with what was copied into its object before.
func (c *copies) size(l *layer, target *kustomize.Target, field string) (size int) {
	for _, o := range c.selected(l, target) {
		here := 0
		if o.made {
			here = c.made.build.generated(o, field)
		} else if v := o.v.reach(field); v != nil {
			here = v.size
		}
		size = max(size, here+c.grown[o])
	}
	return size + len(field)
}

// reach returns the value that a path of kustomize leads to, or the last one on the way that exists.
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

// generated returns the size of a field of a generated object: that of the file with its name, or else all literals.
func (b *build) generated(o *origin, field string) int {
	size := o.v.size
	for _, use := range b.files {
		if use.As == kustomize.Data && strings.HasSuffix(strings.ReplaceAll(field, `\`, ""), path.Base(use.file.Path)) {
			size += len(b.texts[use.file.Path])
		}
	}
	return size
}

// mentions returns how often the objects of a build hold a text.
func (c *copies) mentions(text string) (n int) {
	b := c.made.build
	counts := make([]int, len(b.files))
	for i, use := range b.files {
		counts[i] = bytes.Count(b.texts[use.file.Path], []byte(text))
	}
	for _, o := range c.made.list {
		n += counts[o.file] * c.times[o]
		for _, p := range c.made.patchesOf(o) {
			n += counts[p.file] * c.times[o]
		}
	}
	return n
}
