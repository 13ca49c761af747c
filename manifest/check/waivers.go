package check

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// Declarations returns the objects in all manifests, including those that are skipped.
func (t Tree) Declarations() []decode.Located {
	in := t.collect()
	for _, hook := range in.hooks {
		if hook.Hook.Usable != nil {
			hook.Declaration = hook.Hook.Usable
			in.objects = append(in.objects, hook)
		}
	}
	return in.objects
}

// HasProblems reports whether a tree is known to be invalid before its objects are checked against each other. Run
// then rejects it: the problems of skipped objects do not count.
func (t Tree) HasProblems() bool {
	hasProblems := func(m *decode.Manifest) bool { return m == nil || len(m.Problems) > 0 }
	if len(t.Listing.Problems) == 0 && !slices.ContainsFunc(t.Manifests(), hasProblems) {
		return false
	}
	in, _ := t.collectDeployed()
	return len(in.problems) > 0
}

// isUnreadable reports whether a problem has kept a file or a unit from being decoded.
func (t Tree) isUnreadable() bool {
	hasFailed := func(m *decode.Manifest) bool { return m == nil || m.HasFailed() }
	return len(t.Listing.Problems) > 0 || slices.ContainsFunc(t.Manifests(), hasFailed)
}

// withoutWaived removes the waived problems from a list. An unreadable tree keeps them all, because its missing objects
// must not be deleted.
func (t Tree) withoutWaived(problems []object.Problem) []object.Problem {
	if len(problems) == 0 || t.Waive == nil || t.isUnreadable() {
		return problems
	}
	return slices.DeleteFunc(problems, t.Waive)
}
