package decode

import (
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/apifield"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Located is a declaration together with its file in this tree. Other trees may have the same declaration in another
// file.
type Located struct {
	*Declaration
	Path        string // the file's path, relative to the repository's root
	TreePath    string // the file's path, relative to the tree's root
	LinesBefore int    // in a large file: the number of lines before the part that holds the declaration

	Application *source.Application // the application that declares it, or nil
}

// Locate returns the file and position of a value in the declaration. If the object was rendered, the value may come
// from any file of its unit.
func (d Located) Locate(pos yamltree.Position) source.Place {
	if from := d.File; from != nil && from.Renderer != nil {
		return from.Renderer.Locate(pos)
	}
	pos.Line += d.LinesBefore
	return source.Place{Path: d.Path, Position: pos}
}

// Place returns where the object begins.
func (d Located) Place() source.Place { return d.Locate(d.Pos) }

// FieldPlace returns the place of a field, or else that of the innermost enclosing one. It may parse the file again.
func (d Located) FieldPlace(field string) source.Place { return d.Locate(d.positionOf(field)) }

// ProblemAt returns a problem at a position that was recorded while decoding.
func (d Located) ProblemAt(
	code object.ProblemCode, pos yamltree.Position, field, format string, args ...any,
) object.Problem {
	p := pos.Problem(code, format, args...)
	p.Object, p.Field = d.Title(), field
	p.Unverified = slices.ContainsFunc(args, isUnverified)
	return d.Relocate(p)
}

// Relocate moves a problem from a position in the declaration to the line that a user edits. If a chart has rendered
// the declaration, the message names the template.
func (d Located) Relocate(p object.Problem) object.Problem {
	at := yamltree.PositionOf(p)
	if d.File != nil {
		p = p.InTemplate(source.TemplateOf(d.File.Renderer, at))
	}
	return d.Locate(at).Move(p)
}

// Title returns the kind and name, as in "Pod default/web".
func (d Located) Title() string { return d.Kind.Kind + " " + d.ID.String() }

// Name returns what a message calls the object: its Title, or its part of a Compose project.
func (d Located) Name() string {
	if d.IsFromCompose() && composeview.PartOf(d.Object) != nil {
		return composeview.PartOf(d.Object).String()
	}
	return d.Title()
}

// Location is where an object begins. A problem that has it as an argument depends on that object.
type Location struct {
	Path       string
	Line       int
	Unverified bool // see Declaration.Unverified
}

func (l Location) String() string { return fmt.Sprintf("%s:%d", l.Path, l.Line) }

// Location returns where the object begins.
func (d Located) Location() Location {
	at := d.Place()
	return Location{Path: at.Path, Line: at.Line, Unverified: d.Unverified}
}

func isUnverified(arg any) bool {
	l, ok := arg.(Location)
	return ok && l.Unverified
}

// FieldProblem returns a problem at a field whose position was not recorded. It may parse the manifest again to find
// the position. Parts of the field's path that may be secret are redacted.
func (d Located) FieldProblem(code object.ProblemCode, field, format string, args ...any) object.Problem {
	p := d.RawFieldProblem(code, field, format, args...)
	p.Field = apifield.Redact(d.Kind.Kind, field)
	return p
}

// RawFieldProblem is like FieldProblem, but redacts nothing.
func (d Located) RawFieldProblem(code object.ProblemCode, field, format string, args ...any) object.Problem {
	return d.ProblemAt(code, d.positionOf(field), field, format, args...)
}

// AsObject returns the declaration with its file and starting line.
func (d Located) AsObject() Object {
	at := d.Place()
	return Object{Declaration: d.Declaration, Path: at.Path, Line: at.Line, Application: d.Application}
}
