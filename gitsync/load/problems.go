package load

import (
	"cmp"
	"fmt"
	"slices"
	"sort"

	"github.com/mainstay-cluster/mainstay/object"
)

// problems collects the problems of one file, up to maxFileProblems.
type problems struct {
	list    []object.Problem
	omitted int          // how many more there were
	lost    map[int]bool // lines in documents that could not be read
	unread  unread       // see unreadOf, which completes it
}

func (p *problems) add(problem object.Problem) {
	if len(p.list) >= maxFileProblems {
		p.omitted++
		return
	}
	p.list = append(p.list, problem)
}

// full reports whether further problems are only counted, so that callers need not look for their places.
func (p *problems) full() bool { return len(p.list) >= maxFileProblems }

// at adds a problem that belongs to no field.
func (p *problems) at(pos position, format string, args ...any) {
	p.add(object.Problem{Line: pos.line, Column: pos.col, Message: fmt.Sprintf(format, args...)})
}

// lose is like at, for problems that make the rest of the document unreadable.
func (p *problems) lose(pos position, format string, args ...any) {
	if p.lost == nil {
		p.lost = make(map[int]bool)
	}
	p.lost[pos.line] = true
	p.at(pos, format, args...)
}

// loseAll is like at, for problems that make the whole file unreadable, so that it might declare anything.
func (p *problems) loseAll(pos position, format string, args ...any) {
	p.unread.all = true
	p.at(pos, format, args...)
}

// name fills in the Object of the problems found so far, which were reported before the file was split into objects.
func (p *problems) name(documents []*value) {
	if len(p.list) == 0 {
		return
	}
	var begin []int
	var titles []string
	for _, v := range documents {
		for _, o := range append([]*value{v}, itemsOf(v)...) {
			begin = append(begin, o.line)
			titles = append(titles, titleOf(o))
		}
	}
	for i := range p.list {
		line := p.list[i].Line
		if after := sort.SearchInts(begin, line+1); after > 0 && !p.lost[line] {
			p.list[i].Object = titles[after-1]
		}
	}
}

// done returns the problems. If some were omitted, a final entry says how many.
func (p *problems) done() []object.Problem {
	if p.omitted > 0 {
		message := fmt.Sprintf("%d more problems; only the first %d of a file are shown", p.omitted, maxFileProblems)
		p.list = append(p.list, object.Problem{Message: message})
		p.omitted = 0
	}
	return p.list
}

// sortProblems sorts problems by their place and removes duplicates.
func sortProblems(list []object.Problem) []object.Problem {
	slices.SortStableFunc(list, func(a, b object.Problem) int {
		return cmp.Or(
			cmp.Compare(a.Path, b.Path),
			cmp.Compare(a.Line, b.Line),
			cmp.Compare(a.Column, b.Column),
			cmp.Compare(a.Object, b.Object),
			cmp.Compare(a.Field, b.Field),
			cmp.Compare(a.Message, b.Message),
		)
	})
	return slices.Compact(list)
}
