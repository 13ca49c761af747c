package load

import (
	"context"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
)

// applyPolicies adds what package policy finds. That never depends on placeholders.
func (r *result) applyPolicies(ctx context.Context, t manifest.Decoded, policies policy.Checker) error {
	tree := policy.Tree{Objects: r.Objects, Partial: t.Partial, Invalid: len(r.Problems) > 0}
	found, err := policies.CheckTree(ctx, tree)
	if err != nil || len(found) == 0 {
		return err
	}
	problems, notes := policyProblems(found)
	r.Problems = manifest.SortProblems(append(r.Problems, t.WithoutWaived(problems)...))
	r.Notes = append(notes, r.Notes...)
	return nil
}

// policyProblems adds file and line to the problems of package policy. It keeps one note for each cause.
func policyProblems(found []policy.Problem) (problems, notes []object.Problem) {
	var groups manifest.NoteGroups
	for _, f := range found {
		locate := func() object.Problem {
			p := f.Object.FieldProblem(f.Code, f.Field, "%s", f.Message)
			p.Subject = f.Subject
			return p
		}
		if !f.IsNote {
			problems = append(problems, locate())
			continue
		}
		cause := f.Message
		if f.Code == object.CodePodSecurity { // several fields have the same advice
			name, _, _ := strings.Cut(f.Field[strings.LastIndexByte(f.Field, '.')+1:], "[")
			cause += name
		}
		groups.Add(cause, locate)
	}
	return problems, groups.Notes()
}
