package check

import (
	"context"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/policy"
)

// applyPolicies adds the findings of package policy to a result. They never depend on placeholders.
func (t Tree) applyPolicies(ctx context.Context, r Result) (Result, error) {
	r.Problems = t.withoutWaived(r.Problems)
	tree := policy.Tree{Objects: r.Objects, Partial: t.Partial, Invalid: len(r.Problems) > 0}
	findings, err := t.Policies.CheckTree(ctx, tree)
	if err != nil || len(findings) == 0 {
		return r, err
	}
	problems, notes := PolicyProblems(findings)
	r.Problems = sortProblems(append(r.Problems, t.withoutWaived(problems)...))
	r.Notes = append(notes, r.Notes...)
	return r, nil
}

// PolicyProblems adds file and line to the findings of package policy. It keeps one note for each cause.
func PolicyProblems(findings []policy.Finding) (problems, notes []object.Problem) {
	var groups noteGroups
	for _, f := range findings {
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
		groups.add(cause, locate)
	}
	return problems, groups.notes()
}
