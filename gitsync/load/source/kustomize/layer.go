package kustomize

import (
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/gitsync/load/filetree"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/gitsync/load/yamltree"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// layer is a directory with a kustomization, and everything that it uses.
type layer struct {
	*kustomization
	dir       string // the directory; like all paths here, relative to the repository's root
	file      string // the path of the kustomization file
	uses      []resolvedUse
	problems  []object.Problem
	resolving bool // true while the layer's uses are being resolved, to detect cycles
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

func (l *layer) addProblem(r *repository, pos yamltree.Position, field, format string, args ...any) {
	l.problems = append(l.problems, object.Problem{
		Code:    object.CodeInvalidKustomization,
		Path:    r.files.DisplayPath(l.file),
		Line:    pos.Line,
		Column:  pos.Column,
		Field:   field,
		Message: fmt.Sprintf(format, args...),
	})
}
