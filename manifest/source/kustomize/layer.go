package kustomize

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// layer is a directory with a kustomization, and everything that it uses.
type layer struct {
	*kustomization
	dir         string // the directory; like all paths here, in the tree that kustomize sees
	file        string // the path of the kustomization file
	displayPath string
	uses        []resolvedUse
	problems    []object.Problem
	notes       []object.Problem
	resolving   bool // true while the layer's uses are being resolved, to detect cycles
	incomplete  bool // it has remote references or charts, which were not resolved

	// outerNamespace is the namespace of the nearest enclosing kustomization that has one.
	outerNamespace string
	inherits       bool // a chart in or below the layer gets outerNamespace

	edits   library.Edits // how the text that kustomize gets differs from the kustomization
	overlay *overlayInfo  // nil unless the fields of an Overlay are edited into the kustomization
}

// resolvedUse is a resolved reference of a layer: a file or another layer.
type resolvedUse struct {
	library.Use
	file  filetree.Entry
	layer *layer
}

func (l *layer) isComponent() bool { return l.Kustomization != nil && l.Kind == "Component" }

// onlyListsResources reports whether a kustomization only lists resources, without changing them.
func (l *layer) onlyListsResources() bool {
	return !slices.ContainsFunc(l.value.Keys, func(k yamltree.Key) bool {
		return !slices.Contains([]string{"apiVersion", "kind", "metadata", "resources", "bases"}, k.Name)
	})
}

// place maps a position in l.value to its file.
func (l *layer) place(pos yamltree.Position) source.Place {
	if l.overlay != nil && (isForeign(pos) || l.text == nil) {
		return l.overlay.place(pos)
	}
	return source.Place{Path: l.displayPath, Position: pos}
}

func (l *layer) placeOf(field string) source.Place { return l.place(l.positionOf(field)) }

// problem returns a problem or a note about a field.
func (l *layer) problem(code object.ProblemCode, pos yamltree.Position, field, message string) object.Problem {
	p := l.place(pos).Problem(code, "%s", message)
	p.Field = field
	if isForeign(pos) { // the overlay's items have other indexes where they are declared
		p.Field, _, _ = strings.Cut(field, "[")
	}
	return p
}

func (l *layer) addProblem(field, format string, args ...any) {
	l.problems = append(l.problems,
		l.problem(object.CodeInvalidKustomization, l.positionOf(field), field, fmt.Sprintf(format, args...)))
}

// reject records a problem with a reference.
func (l *layer) reject(use library.Use, problem string) {
	if isForeign(l.positionOf(use.Field)) { // the path may not be written there
		problem = display.Printable(strings.TrimPrefix(use.Path, "./")) + ": " + problem
	}
	l.addProblem(use.Field, "%s", problem)
}

// rejectIfInvalid records err as a problem with a reference if the repository is at fault. It returns any other error.
func (l *layer) rejectIfInvalid(use library.Use, err error) error {
	if problems, ok := errors.AsType[source.Problems](err); ok {
		l.problems = append(l.problems, problems...)
		return nil
	}
	problem, err := splitError(err)
	if problem != "" {
		l.reject(use, problem)
	}
	return err
}

// redirect makes kustomize read another path for a reference. If target is nil, kustomize skips the reference.
func (l *layer) redirect(use library.Use, target *filetree.Entry) {
	if l.edits.Paths == nil {
		l.edits.Paths = map[string]string{}
	}
	l.edits.Paths[use.Field] = ""
	if target != nil {
		l.edits.Paths[use.Field] = relativePath(l.dir, target.Path)
	}
}

// isEdited reports whether kustomize gets another text than that of the layer's file.
func (l *layer) isEdited() bool {
	return l.Kustomization != nil && (l.overlay != nil || len(l.edits.Paths) > 0 || len(l.charts) > 0)
}
