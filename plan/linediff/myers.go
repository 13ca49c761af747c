package linediff

import "slices"

// maxEdits bounds the search for the shortest diff, so that the running time is linear in the number of lines. A diff
// with more edits is too long to show anyway.
const maxEdits = 200

// The signs of a diff's lines.
const (
	signKept    = ' '
	signRemoved = '-'
	signAdded   = '+'
)

// edit is one line of a diff.
type edit struct {
	sign byte
	text string
}

// editPath is a path through the edit graph: a shorter path, one edit, and the common lines that follow it.
type editPath struct {
	prev *editPath
	sign byte
	a, b int // how many lines of each text the path has consumed
}

// diffLines returns a diff that turns a into b, with the removed lines of each change before the added ones. Unlike the
// diff in gitsync/merge, it is bounded by steps instead of time, so the same texts always give the same result.
func diffLines(a, b []string) []edit {
	tail := 0
	for tail < min(len(a), len(b)) && a[len(a)-1-tail] == b[len(b)-1-tail] {
		tail++
	}
	endA, endB := len(a)-tail, len(b)-tail
	var edits []edit
	i, j := 0, 0
	emit := func(toA, toB, common int) {
		for ; i < toA-common; i++ {
			edits = append(edits, edit{signRemoved, a[i]})
		}
		for ; j < toB-common; j++ {
			edits = append(edits, edit{signAdded, b[j]})
		}
		for ; i < toA; i, j = i+1, j+1 {
			edits = append(edits, edit{signKept, a[i]})
		}
	}
	var steps []*editPath
	for p := shortestEditPath(a[:endA], b[:endB]); p != nil; p = p.prev {
		steps = append(steps, p)
	}
	for _, p := range slices.Backward(steps) {
		if n := p.commonLines(); n > 0 {
			emit(p.a, p.b, n)
		}
	}
	emit(len(a), len(b), tail)
	return edits
}

// commonLines returns how many common lines follow the path's last edit.
func (p *editPath) commonLines() int {
	switch p.sign {
	case signRemoved:
		return p.b - p.prev.b
	case signAdded:
		return p.a - p.prev.a
	}
	return p.a
}

// shortestEditPath is Myers' algorithm. After maxEdits it returns the furthest-reaching path.
func shortestEditPath(a, b []string) *editPath {
	followSnake := func(p *editPath) *editPath {
		for p.a < len(a) && p.b < len(b) && a[p.a] == b[p.b] {
			p.a, p.b = p.a+1, p.b+1
		}
		return p
	}
	best := followSnake(&editPath{})
	frontier := []*editPath{best} // indexed by the number of removed lines; nil if no such path exists
	for edits := 0; edits < maxEdits && best.a+best.b < len(a)+len(b); edits++ {
		next := make([]*editPath, len(frontier)+1)
		for i, p := range frontier {
			if p != nil && p.b < len(b) && (next[i] == nil || next[i].a <= p.a) {
				next[i] = &editPath{prev: p, sign: signAdded, a: p.a, b: p.b + 1}
			}
			if p != nil && p.a < len(a) {
				next[i+1] = &editPath{prev: p, sign: signRemoved, a: p.a + 1, b: p.b}
			}
		}
		for _, p := range next {
			if p != nil && followSnake(p).a+p.b > best.a+best.b {
				best = p
			}
		}
		frontier = next
	}
	return best
}
