package plan

import (
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// SourcesOf returns the Source of each declaration. The entry is nil for a new declaration.
func SourcesOf(desired []Desired, r state.Reader) []*object.Source {
	keys := make([]state.Key, len(desired))
	for i := range desired {
		keys[i] = SourceKeyOf(&desired[i])
	}
	sources := make([]*object.Source, len(desired))
	for i, source := range state.GetAll(r, object.KindFor[*object.Source](), keys) {
		sources[i], _ = source.(*object.Source)
	}
	return sources
}

// liveObjects returns the live object of each declaration. The entry is nil if the object does not exist.
func liveObjects(desired []Desired, r state.Reader) []object.Object {
	live := make([]object.Object, 0, len(desired))
	var keys []state.Key
	for i := range desired {
		d := &desired[i]
		keys = append(keys, state.KeyOf(d.Object))
		if i+1 == len(desired) || desired[i+1].Kind.Resource != d.Kind.Resource {
			live = append(live, state.GetAll(r, d.Kind, keys)...)
			keys = keys[:0]
		}
	}
	return live
}

// countMissing returns how many declared objects do not exist. A plan has at least that many changes.
func countMissing(live []object.Object) (n int) {
	for _, o := range live {
		if o == nil {
			n++
		}
	}
	return n
}

// isDeclared reports whether the repository declares an object.
func (c *planner) isDeclared(resource string, key state.Key) bool {
	if c.declared == nil { // built on first use: most commits delete nothing and need no index
		c.declared = make(map[objectID]bool, len(c.desired))
		for i := range c.desired {
			c.declared[objectID{c.desired[i].Kind.Resource, state.KeyOf(c.desired[i].Object)}] = true
		}
	}
	return c.declared[objectID{resource, key}]
}
