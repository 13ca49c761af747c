package load

//lint:file-ignore SA1019 Kustomize still reads its old fields, and many repositories have them.

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync/load/kustomize"
)

// ErrSlow means that a kustomization was not built because that would take longer than the context lasts. The library
// cannot be stopped once it has begun.
var ErrSlow = errors.New("building a kustomization takes too long")

const (
	// objectCost is how long the library needs to compare an object with another one, which it does in each layer.
	objectCost = time.Microsecond
	// schemaCost is for builds with a schema of their own, since all others wait for them.
	schemaCost = 10 * objectCost
	// maxDoublings is enough to exceed maxTreeBytes with any object.
	maxDoublings = 26
	// One object in pluginShare counts as changed by a plugin. Most plugins change few.
	pluginShare = 8
)

// tooSlow reports whether there are so many patches and objects that comparing them alone takes too long.
func (o *origins) tooSlow() bool { return time.Duration(o.looks)*objectCost > kustomize.MaxTime }

// cost returns about how long the build takes. That grows with the square of its objects.
func (o *origins) cost() time.Duration {
	passes := 0
	for _, from := range o.list {
		passes += len(from.changed)
	}
	if o.build.ownSchema {
		return time.Duration(len(o.list)*passes) * schemaCost
	}
	return time.Duration(len(o.list)*passes) * objectCost
}

// copiesIn returns how often a JSON patch copies a part of its object. Each copy may double the object. All keys of an
// operation are searched: if one occurs twice, Kustomize may read the other.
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

// patch adds up what JSON patches copy inside of objects, and what plugins write into them.
func (c *copies) patch() {
	b := c.made.build
	data := 0 // a generated object may hold all of it
	for _, use := range b.files {
		if use.As == kustomize.Data {
			data += len(b.texts[use.file.Path])
		}
	}
	plugins := make(map[*layer]pluginWork)
	for l := range b.layers() {
		plugins[l] = b.pluginWork(l)
	}
	for _, o := range c.made.list {
		doublings, written := 0, 0
		for _, l := range o.changed {
			doublings += plugins[l].copies
			written += plugins[l].written
			for _, p := range c.made.patches(l) {
				if p.copies > 0 && p.selected(o.kind, o.names...) {
					doublings += p.copies
				}
			}
		}
		c.times[o] = 1 << min(doublings, maxDoublings)
		size := o.size + written/pluginShare
		if o.made {
			size += data
		}
		c.grown[o] = size*c.times[o] - o.size
		if c.total += size*c.times[o] - size + written/pluginShare; c.total > maxTreeBytes || b.late(0) {
			return
		}
	}
}

// pluginWork is what the plugins of a layer may do to each of its objects.
type pluginWork struct {
	copies  int // by JSON patches
	written int // bytes
}

// pluginWork adds up the configurations of a layer's plugins. It also counts the files under "configurations", which
// name more fields for the layer's own labels, annotations and names.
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

// add counts the configurations of plugins, and patches that they name.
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
