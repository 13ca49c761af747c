package compose

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// checkEnvironments keeps the projects of one directory apart, such as production and staging. It gives a problem to
// each that would use a resource of an earlier one, and returns notes on the secrets that they have in common.
func checkEnvironments(projects []*Project) (notes []source.Note) {
	byDir := map[string][]*Project{}
	for _, p := range projects {
		if p.application.Skipped != nil || p.conflict != nil {
			continue
		}
		for _, earlier := range byDir[p.dir] {
			if p.conflict == nil {
				p.conflict = clashes(p, earlier)
			}
			notes = append(notes, sharedSecretNotes(p, earlier)...)
		}
		byDir[p.dir] = append(byDir[p.dir], p)
	}
	return notes
}

func clashes(p, other *Project) (problems []object.Problem) {
	for _, r := range p.resources {
		if !slices.ContainsFunc(other.resources, r.ClashesWith) {
			continue
		}
		const text = "%s: the projects %s and %s would share this %s: %s"
		problem := r.Place.Problem(object.CodeConflict, text, r.Key, other.namespace, p.namespace, r.Noun, r.Remedy)
		problem.Prefixed = true
		isAtSameLine := func(q object.Problem) bool { return q.Path == problem.Path && q.Line == problem.Line }
		if !slices.ContainsFunc(problems, isAtSameLine) {
			problems = append(problems, problem)
		}
	}
	return problems
}

// sharedSecretNotes notes the encrypted files that two projects read. Staging may reach production's database that way.
func sharedSecretNotes(p, other *Project) (notes []source.Note) {
	const text = "is read by the projects %s and %s, so both have these secrets: " +
		"move those that must differ to each project's envFile"
	for _, file := range p.output.Encrypted {
		isSame := func(f source.EncryptedFile) bool { return f.Path == file.Path }
		if slices.ContainsFunc(other.output.Encrypted, isSame) {
			note := source.StartOf(file.Path).Problem(object.CodeSuspiciousValue, text, other.namespace, p.namespace)
			notes = append(notes, source.NoteOf(note))
		}
	}
	return notes
}
