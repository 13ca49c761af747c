package yamltree

import (
	"bytes"
	"fmt"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// Problems collects the problems of one file, up to limits.FileProblems. The zero value is ready to use.
type Problems struct {
	List        []object.Problem
	Omitted     int          // the number of problems beyond the limit
	brokenLines map[int]bool // lines in documents that could not be read
	brokenText  bool         // the text was not parsed at all

	// Opaque is set if the file cannot be read, so it might declare anything.
	Opaque bool
	// AliasBytes is the size of what the aliases so far stand for. See limits.FileAliasBytes.
	AliasBytes int64
}

// Problem returns a problem at this position. It has no path.
func (p Position) Problem(code object.ProblemCode, format string, args ...any) object.Problem {
	return object.Problem{Code: code, Line: p.Line, Column: p.Column, Message: fmt.Sprintf(format, args...)}
}

// PositionOf returns the position of a problem.
func PositionOf(p object.Problem) Position { return Position{Line: p.Line, Column: p.Column} }

// Add adds a problem, or only counts it if the list is full.
func (p *Problems) Add(problem object.Problem) {
	if len(p.List) >= limits.FileProblems {
		p.Omitted++
		return
	}
	p.List = append(p.List, problem)
}

// Full reports whether further problems are only counted, so that callers need not look up their positions.
func (p *Problems) Full() bool { return len(p.List) >= limits.FileProblems }

// Addf adds a problem that belongs to no field.
func (p *Problems) Addf(code object.ProblemCode, pos Position, format string, args ...any) {
	p.Add(pos.Problem(code, format, args...))
}

// FailDocument is like Addf, for problems that make the rest of the document unreadable.
func (p *Problems) FailDocument(code object.ProblemCode, pos Position, format string, args ...any) {
	if p.brokenLines == nil {
		p.brokenLines = make(map[int]bool)
	}
	p.brokenLines[pos.Line] = true
	p.Addf(code, pos, format, args...)
}

// FailFile is like Addf, for problems that make the whole file unreadable, so that it might declare anything.
func (p *Problems) FailFile(code object.ProblemCode, pos Position, format string, args ...any) {
	p.Opaque = true
	p.Addf(code, pos, format, args...)
}

// Finish returns the problems. If some were omitted, a final entry says how many.
func (p *Problems) Finish() []object.Problem {
	if p.Omitted > 0 {
		message := fmt.Sprintf("%d more problems; only the first %d of a file are shown", p.Omitted,
			limits.FileProblems)
		p.List = append(p.List, object.Problem{Code: object.CodeTruncated, Message: message})
		p.Omitted = 0
	}
	return p.List
}

// IsBroken reports whether a problem on this line has made its document unreadable.
func (p *Problems) IsBroken(line int) bool { return p.brokenLines[line] }

// BrokenTexts returns the parts of the file's text that could not be parsed.
func (p *Problems) BrokenTexts(text []byte) (broken [][]byte) {
	if p.brokenText {
		return [][]byte{text}
	}
	if len(p.brokenLines) == 0 {
		return nil
	}
	for _, s := range Split(text) {
		last := s.LinesBefore + 1 + bytes.Count(s.Text, []byte("\n")) // includes the position after the last line
		for line := s.LinesBefore + 1; line <= last; line++ {
			if p.brokenLines[line] {
				broken = append(broken, s.Text)
				break
			}
		}
	}
	return broken
}
