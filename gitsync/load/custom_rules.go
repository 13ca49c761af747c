package load

import (
	"sync"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
)

// rulesCheck caches the result of compiling a definition's CEL rules. That is not done while its file is read, because
// the work counts toward the limit of the whole tree.
type rulesCheck struct {
	once   sync.Once
	report kube.RuleReport
}

// rulesCheckFor returns nil unless obj is a definition.
func rulesCheckFor(obj object.Object) *rulesCheck {
	if _, ok := obj.(*object.Definition); !ok {
		return nil
	}
	return &rulesCheck{}
}

// checkRules reports the problems in the rules of a valid definition. It returns true if objects can be checked.
func (r *resolver) checkRules(d located, crd *object.Definition) bool {
	if r.steps > maxCustomSteps { // it has been reported
		return false
	}
	d.rules.once.Do(func() { d.rules.report = kube.CheckRules(crd) })
	report := &d.rules.report
	for _, err := range report.Errs {
		r.problems = append(r.problems, d.schemaProblem(err))
	}
	if report.Skipped > 0 {
		const text = "rules that use oldSelf are not checked, because a commit has no old objects (it has %d)"
		r.notes = append(r.notes, d.problem(d.at, "", text, report.Skipped))
	}
	r.spend(d, report.Steps)
	return len(report.Errs) == 0
}
