package history

import (
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/watch"
)

// CheckWatches reports events that a watch received twice, out of order or not at all, even if it moved between
// servers. It also reports watches whose events do not lead to the final state.
func (h *History) CheckWatches() error {
	v := violations{promise: "watches have no gap, duplicate or reordering"}
	byKind := map[string]changes{}
	for _, w := range h.Watches {
		if byKind[w.Kind] == nil {
			byKind[w.Kind] = changes{}
		}
		for i := range w.Segments {
			w.Segments[i].replay(w.Client, &v)
			byKind[w.Kind].add(w.Client, &w.Segments[i], &v)
		}
	}
	for _, w := range h.Watches {
		for i := range w.Segments {
			byKind[w.Kind].reportMissing(w.Client, &w.Segments[i], &v)
		}
	}
	return v.err()
}

// IsSettled reports whether the segment's events lead to its Settled state.
func (s *Segment) IsSettled() bool { return maps.Equal(s.replay("", &violations{}), s.Settled) }

// replay applies a segment's events to its list and checks each of them. It returns the resulting objects.
func (s *Segment) replay(client string, v *violations) map[string]uint64 {
	objects := map[string]uint64{}
	maps.Copy(objects, s.Objects)
	last := s.Version
	for _, e := range s.Events {
		if e.Type == string(watch.Bookmark) {
			if e.Version < last {
				v.add("%s: a bookmark from server %s goes from version %d back to %d",
					client, e.Server, last, e.Version)
			}
			last = max(last, e.Version)
			continue
		}
		if e.Version <= last {
			v.add("%s: after version %d server %s sent %s", client, last, e.Server, e)
		}
		last = max(last, e.Version)
		_, existed := objects[e.Name]
		if existed == (e.Type == string(watch.Added)) {
			v.add("%s: server %s sent %s; the object existed before: %t", client, e.Server, e, existed)
		}
		if e.Type == string(watch.Deleted) {
			delete(objects, e.Name)
		} else {
			objects[e.Name] = e.Version
		}
	}
	if s.Settled != nil && !maps.Equal(objects, s.Settled) {
		v.add("%s: its events lead to %v, but the final state is %v", client, objects, s.Settled)
	}
	return objects
}

func (e Event) String() string {
	return fmt.Sprintf("%s %s at version %d", e.Type, e.Name, e.Version)
}

// changes is the union of all events that the watches of one kind received, by version.
type changes map[uint64]Event

// add records a segment's events. It reports those that differ from another watch's event at the same version.
func (c changes) add(client string, s *Segment, v *violations) {
	for _, e := range s.Events {
		if e.Type == string(watch.Bookmark) {
			continue
		}
		other, known := c[e.Version]
		if known && (other.Type != e.Type || other.Name != e.Name || other.Generation != e.Generation) {
			v.add("%s: server %s sent %s of generation %d, but server %s sent %s of generation %d",
				client, e.Server, e, e.Generation, other.Server, other, other.Generation)
		}
		c[e.Version] = e
	}
}

// reportMissing reports events that other watches received between the first and the last version of a segment, but
// this one did not.
func (c changes) reportMissing(client string, s *Segment, v *violations) {
	if len(s.Events) == 0 {
		return
	}
	last := s.Events[len(s.Events)-1].Version
	received := map[uint64]bool{}
	for _, e := range s.Events {
		received[e.Version] = received[e.Version] || e.Type != string(watch.Bookmark)
	}
	for _, version := range slices.Sorted(maps.Keys(c)) {
		if e := c[version]; version > s.Version && version <= last && !received[version] {
			v.add("%s: between versions %d and %d it never received %s, which server %s sent to others",
				client, s.Version, last, e, e.Server)
		}
	}
}
