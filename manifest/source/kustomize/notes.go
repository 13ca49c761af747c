package kustomize

import (
	"bytes"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// findings returns the notes of the build about its kustomizations.
func (b *build) findings(origins *origins) (all []source.Note) {
	skipsParts := b.skipsParts()
	for _, l := range b.layers {
		for _, d := range library.Deprecations(l.Kustomization) {
			message := "works, but kustomize has deprecated it: use " + d.Successor
			_, pos, _ := l.value.Lookup(d.Field)
			note := l.problem(object.CodeDeprecated, pos, d.Field, message)
			all = append(all, source.Note{Problem: note, Cause: d.Field})
		}
		for _, use := range l.uses {
			if use.As == library.Data && envField.MatchString(use.Field) {
				all = append(all, envFindings(b.displayPaths[b.index(use.file.Path)], b.texts[use.file.Path])...)
			}
		}
		for _, note := range l.notes {
			all = append(all, source.NoteOf(note))
		}
		if l.HelmGlobals != nil && l.HelmGlobals.ConfigHome != "" {
			const message = "has no effect, because Helm's configuration and credentials are not read: remove it"
			all = append(all, b.finding(l, "helmGlobals.configHome", message))
		}
		if !skipsParts {
			all = append(all, origins.targetFindings(l)...)
			continue
		}
		for _, field := range origins.orphans(l) {
			const message = "has no effect: its object is not built, and may belong to a base or chart that is skipped"
			all = append(all, source.Note{Problem: b.finding(l, field, message).Problem, Cause: message})
		}
	}
	if skipsParts {
		return all
	}
	return append(all, origins.imageFindings()...)
}

// printsWarnings reports whether kustomize would print warnings during the build.
func (b *build) printsWarnings() bool {
	return slices.ContainsFunc(b.layers, func(l *layer) bool { return len(library.Deprecations(l.Kustomization)) > 0 })
}

// finding returns a finding about a field of a kustomization. message is "" if the field is correct.
func (b *build) finding(l *layer, field, message string) source.Note {
	note := l.problem(object.CodeNoEffect, l.positionOf(field), field, message)
	return source.Note{Problem: note, Cause: note.Path + " " + field}
}

// envField matches the fields in which a generator names a file of KEY=VALUE lines.
var envField = regexp.MustCompile(`\.env(s\[\d+\])?$`)

// envFindings returns a finding for each line of a generator's .env file that a shell or Docker Compose would read
// differently. The messages never quote the line, which may be secret.
func envFindings(path string, text []byte) (all []source.Note) {
	number := 0
	for line := range bytes.Lines(bytes.TrimPrefix(text, yamltree.ByteOrderMark)) {
		number++
		if message := envLineNote(strings.TrimRight(string(line), "\r\n")); message != "" {
			at := yamltree.Position{Line: number, Column: 1}
			note := source.NewProblem(object.CodeSuspiciousValue, path, at, message)
			all = append(all, source.Note{Problem: note, Cause: fmt.Sprint(path, message)})
		}
	}
	return all
}

// trailingComment matches what a shell reads as a comment after a value.
var trailingComment = regexp.MustCompile(`[ \t]#`)

func envLineNote(line string) string {
	line = strings.TrimLeft(line, " \t")
	_, value, assigns := strings.Cut(line, "=")
	switch {
	case line == "" || line[0] == '#':
		return ""
	case !assigns:
		return "has no =, so kustomize gives this key an empty value: write KEY=VALUE on one line"
	case value != "" && strings.ContainsAny(value[:1], `"'`) && strings.Contains(value[1:], value[:1]):
		return "kustomize keeps the quotes as a part of the value: remove them, unless the program expects them"
	case trailingComment.MatchString(value):
		return "kustomize keeps the # and what follows as a part of the value: put a comment on a line of its own"
	case value != strings.Trim(value, " \t"):
		return "kustomize keeps the spaces around the value: remove them, unless the program expects them"
	}
	return ""
}
