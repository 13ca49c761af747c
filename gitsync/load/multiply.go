package load

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync/load/kustomize"
)

// ErrSlow means that a kustomization was not built because the build would outlast the context's deadline. The
// kustomize library cannot be interrupted.
var ErrSlow = errors.New("building a kustomization takes too long")

const (
	// objectCost is the time that kustomize needs to compare two objects. It compares all pairs in each layer.
	objectCost = time.Microsecond
	// schemaCost replaces objectCost for builds with their own schema. It is higher because they block all others.
	schemaCost = 10 * objectCost
	// maxDoublings is enough to exceed maxTreeBytes with any object.
	maxDoublings = 26
	// The estimate assumes that a plugin changes one in pluginShare objects. Most plugins change only a few.
	pluginShare = 8
)

// tooSlow reports whether there are so many patches and objects that comparing them alone takes too long.
func (o *origins) tooSlow() bool { return time.Duration(o.comparisons)*objectCost > kustomize.MaxTime }

// cost estimates the duration of the build, which is quadratic in the number of objects.
func (o *origins) cost() time.Duration {
	passes := 0
	for _, from := range o.list {
		passes += len(from.changedBy)
	}
	if o.build.ownSchema {
		return time.Duration(len(o.list)*passes) * schemaCost
	}
	return time.Duration(len(o.list)*passes) * objectCost
}

// copiesIn counts the copy operations in a JSON patch. Each may double the object. It checks every value of an
// operation, not just "op": if a key occurs twice, kustomize may read either one.
func copiesIn(patch *value) (n int) {
	if patch == nil || patch.form != formList {
		return 0
	}
	for _, operation := range patch.items {
		for _, item := range operation.items {
			if textOf(item) == "copy" {
				n++
				break
			}
		}
	}
	return n
}

// patch adds up the bytes that JSON patches copy within objects, and the bytes that plugins write into objects.
func (c *copies) patch() {
	b := c.origins.build
	data := 0 // the size of all data files; one generated object may hold them all
	for _, use := range b.files {
		if use.As == kustomize.Data {
			data += len(b.texts[use.file.Path])
		}
	}
	plugins := make(map[*layer]pluginWork)
	for l := range b.layers() {
		plugins[l] = b.pluginWork(l)
	}
	for _, o := range c.origins.list {
		doublings, written := 0, 0
		for _, l := range o.changedBy {
			doublings += plugins[l].copies
			written += plugins[l].written
			for _, p := range c.origins.patches(l) {
				if p.copies > 0 && p.selected(o.kind, o.names...) {
					doublings += p.copies
				}
			}
		}
		c.times[o] = 1 << min(doublings, maxDoublings)
		size := o.size + written/pluginShare
		if o.generated {
			size += data
		}
		c.grown[o] = size*c.times[o] - o.size
		if c.total += size*c.times[o] - size + written/pluginShare; c.total > maxTreeBytes || b.late(0) {
			return
		}
	}
}

// pluginWork estimates how much the plugins of a layer may grow each of its objects.
type pluginWork struct {
	copies  int // copy operations in JSON patches
	written int // bytes
}

// pluginWork adds up the work of a layer's plugins. It also counts the files under "configurations", which extend the
// layer's labels, annotations and names to more fields.
func (b *build) pluginWork(l *layer) (all pluginWork) {
	for _, text := range slices.Concat(l.Transformers, l.Validators) {
		all.add(parseText(text)) // the path of a file adds nothing
	}
	for _, use := range l.uses {
		documents := b.values(use.file.Path)
		switch {
		case strings.HasPrefix(use.Field, "transformers["), strings.HasPrefix(use.Field, "validators["):
			all.add(documents)
		case strings.HasPrefix(use.Field, "configurations["):
			for _, v := range documents {
				for _, fields := range v.items {
					all.written += len(fields.items) * l.added()
				}
			}
		}
	}
	return all
}

// add counts plugin configurations and the patches that they refer to.
func (w *pluginWork) add(documents []*value) {
	for _, v := range documents {
		w.copies += copiesIn(v)
		for _, field := range []string{"patch", "jsonOp"} {
			for _, patch := range parseText(textOf(v.get(field))) {
				w.copies += copiesIn(patch)
			}
		}
		if v.form == formText {
			continue
		}
		fields := v.get("fieldSpecs")
		if fields == nil {
			w.written += v.size
			continue
		}
		w.written += (v.size - fields.size) * len(fields.items)
	}
}

func parseText(text string) []*value {
	var ignored problems
	return parseYAML([]byte(text), &ignored)
}
