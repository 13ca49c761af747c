package inventory

import (
	"maps"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// step is a node in the order of a commit: a workload, the start or finish of an application, or the boundary between
// two waves. The last three keep the number of edges linear.
type step struct {
	workload *orderedWorkload // nil for the other sorts
	edges    []*edge
}

// edge leads to a step that waits.
type edge struct {
	to      *step
	removed bool
	// These are set for an entry of dependsOn.
	dependent, dependency *application
	at                    source.Place
}

func (s *step) precede(later *step) *edge {
	e := &edge{to: later}
	s.edges = append(s.edges, e)
	return e
}

// cycleSearch is a depth-first search for cycles.
type cycleSearch struct {
	// found is called with the edges of each cycle. If it removes one of them, the search continues without it.
	found    func(cycle []*edge)
	finished map[*step]bool
	depth    map[*step]int // for the steps on path: the index of the edge that leaves them
	path     []*edge
}

func findCycles(from []*step, found func([]*edge)) {
	s := cycleSearch{found: found, finished: map[*step]bool{}, depth: map[*step]int{}}
	for _, root := range from {
		s.visit(root)
	}
}

func (s *cycleSearch) visit(at *step) {
	if depth, onPath := s.depth[at]; onPath {
		s.found(s.path[depth:])
		return
	}
	if s.finished[at] {
		return
	}
	s.depth[at] = len(s.path)
	defer delete(s.depth, at)
	for _, e := range at.edges {
		if e.removed {
			continue
		}
		s.path = append(s.path, e)
		s.visit(e.to)
		s.path = s.path[:len(s.path)-1]
		if !s.finished[e.to] && slices.ContainsFunc(s.path, func(e *edge) bool { return e.removed }) {
			return // The path no longer exists.
		}
	}
	s.finished[at] = true
}

// span is something that takes part in sync waves.
type span struct{ start, finish *step }

// orderWaves makes each span wait for those of earlier stages.
func orderWaves(stages map[object.Stage][]span) {
	earlier := &step{}
	for _, stage := range slices.SortedFunc(maps.Keys(stages), object.Stage.Compare) {
		later := &step{}
		earlier.precede(later)
		for _, s := range stages[stage] {
			earlier.precede(s.start)
			s.finish.precede(later)
		}
		earlier = later
	}
}
