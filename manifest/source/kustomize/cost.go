package kustomize

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

const (
	// objectCost is the time that kustomize needs to compare two objects. Kustomize compares all pairs in each layer.
	objectCost = time.Microsecond
	// schemaCost replaces objectCost for builds with their own schema. It is higher because such builds block all other
	// builds.
	schemaCost = 10 * objectCost
	// maxDoublings is enough to exceed limits.TreeBytes with any object.
	maxDoublings = 26
	// The estimate assumes that a plugin changes one in pluginShare objects. Most plugins change only a few.
	pluginShare = 8
)

// isTooSlow reports whether there are so many patches and objects that comparing them alone takes too long.
func (o *origins) isTooSlow() bool { return time.Duration(o.comparisons)*objectCost > library.MaxTime }

// cost estimates the duration of a build in one part, which is quadratic in the number of objects.
func (o *origins) cost() time.Duration {
	passes := 0
	for _, from := range o.list {
		passes += len(from.changedBy)
	}
	if o.build.hasOwnSchema {
		return time.Duration(len(o.list)*passes) * schemaCost
	}
	return time.Duration(len(o.list)*passes) * objectCost
}

// copiesIn counts the copy operations in a JSON patch. Each copy may double the object. Every value of an operation is
// checked, not just "op", because kustomize may read either value of a duplicate key.
func copiesIn(patch *yamltree.Value) (n int) {
	if patch == nil || patch.Type != yamltree.List {
		return 0
	}
	for _, operation := range patch.Items {
		for _, item := range operation.Items {
			if yamltree.StringOf(item) == "copy" {
				n++
				break
			}
		}
	}
	return n
}

// addPatches adds up the bytes that JSON patches copy within objects, and the bytes that plugins write into objects.
func (c *copyEstimate) addPatches() {
	b := c.origins.build
	data := 0 // the size of all data files; one generated object may hold them all
	for _, use := range b.files {
		if use.As == library.Data {
			data += len(b.texts[use.file.Path])
		}
	}
	plugins := make(map[*layer]pluginWork)
	for _, l := range b.layers {
		plugins[l] = b.pluginWork(l)
	}
	for _, o := range c.origins.list {
		doublings, written := 0, 0
		for _, l := range o.changedBy {
			doublings += plugins[l].copies
			written += plugins[l].written
			for _, p := range c.origins.patches(l) {
				if p.copies > 0 && p.selects(o) {
					doublings += p.copies
				}
			}
		}
		c.growthFactor[o] = 1 << min(doublings, maxDoublings)
		size := o.size + written/pluginShare
		if o.generated {
			size += data
		}
		c.grown[o] = size*c.growthFactor[o] - o.size
		c.total += size*c.growthFactor[o] - size + written/pluginShare
		if c.total > limits.TreeBytes ||
			b.missesDeadline(0) {
			return
		}
	}
}

// pluginWork estimates how much the plugins of a layer may grow each of its objects.
type pluginWork struct {
	copies  int // copy operations in JSON patches
	written int // bytes written into the object
}

// pluginWork adds up the work of a layer's plugins. It also counts the files under "configurations", which extend the
// layer's labels, annotations and names to more fields.
func (b *build) pluginWork(l *layer) (all pluginWork) {
	for _, text := range slices.Concat(l.Transformers, l.Validators) {
		all.add(parseText(text)) // the path of a file adds nothing
	}
	for _, use := range l.uses {
		documents := b.documents(use.file.Path)
		switch {
		case strings.HasPrefix(use.Field, "transformers["), strings.HasPrefix(use.Field, "validators["):
			all.add(documents)
		case strings.HasPrefix(use.Field, "configurations["):
			for _, v := range documents {
				for _, fields := range v.Items {
					all.written += len(fields.Items) * l.addedBytes()
				}
			}
		}
	}
	return all
}

// add counts plugin configurations and the patches that they refer to.
func (w *pluginWork) add(documents []*yamltree.Value) {
	for _, v := range documents {
		w.copies += copiesIn(v)
		for _, field := range []string{"patch", "jsonOp"} {
			for _, patch := range parseText(yamltree.StringOf(v.Get(field))) {
				w.copies += copiesIn(patch)
			}
		}
		if v.Type == yamltree.String {
			continue
		}
		fields := v.Get("fieldSpecs")
		if fields == nil {
			w.written += v.Size
			continue
		}
		w.written += (v.Size - fields.Size) * len(fields.Items)
	}
}

func parseText(text string) []*yamltree.Value {
	var ignored yamltree.Problems
	return yamltree.ParseYAML([]byte(text), &ignored)
}
