package convert

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// report collects the problems and notes about the keys of a project.
type report struct {
	project   *project.Project
	ranges    trustedRanges
	problems  []object.Problem
	notes     []source.Note
	resources []Resource
	reported  []project.Key // the keys with a problem or a note
}

// refuse rejects the project because of a key. The message follows the key, and says what to do.
func (r *report) refuse(code object.ProblemCode, key project.Key, format string, args ...any) {
	problem := r.project.Place(key).Problem(code, "%s: %s", key, fmt.Sprintf(format, args...))
	problem.Prefixed = true
	r.problems = append(r.problems, problem)
	r.reported = append(r.reported, key)
}

// note tells the user about a key. Equal messages share one note.
func (r *report) note(code object.ProblemCode, key project.Key, format string, args ...any) {
	text := fmt.Sprintf(format, args...)
	note := r.project.Place(key).Problem(code, "%s: %s", key, text)
	r.notes = append(r.notes, source.Note{Problem: note, Cause: text})
	r.reported = append(r.reported, key)
}

// isReported reports whether there is a problem or a note about a key, or a key below it.
func (r *report) isReported(key project.Key) bool {
	return slices.ContainsFunc(r.reported, func(other project.Key) bool {
		return len(other) >= len(key) && slices.Equal(other[:len(key)], key)
	})
}

// valueAt returns the value of a key as the files have it, or nil.
func (r *report) valueAt(key project.Key) *yamltree.Value {
	v := r.project.Tree
	for _, step := range key {
		if i, err := strconv.Atoi(step); err == nil && v != nil && v.Type == yamltree.List && i < len(v.Items) {
			v = v.Items[i]
		} else {
			v = v.Get(step)
		}
	}
	return v
}
