package load

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/mainstay-cluster/mainstay/gitsync/load/child"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
)

// rulesCheck caches the result of compiling a definition's CEL rules. They are not compiled while the file is read, so
// that one process can check the whole tree.
type rulesCheck struct {
	last atomic.Pointer[ruleAnswer]
}

// rulesCheckFor returns nil unless obj is a definition with rules.
func rulesCheckFor(obj object.Object) *rulesCheck {
	if crd, ok := obj.(*object.Definition); !ok || !kube.HasRules(crd) {
		return nil
	}
	return &rulesCheck{}
}

// compileRules reports the problems in the rules of a valid definition. It returns true if objects can be checked.
func (r *resolver) compileRules(ctx context.Context, d located, crd *object.Definition) bool {
	if d.rules == nil {
		return true
	}
	answer := d.rules.last.Load()
	if answer == nil {
		if answer = r.askRules(ctx, d, crd, ruleQuestion{}); answer == nil {
			return false
		}
		d.rules.last.Store(answer)
	}
	r.reportRules(d, answer.Errors)
	if answer.Skipped > 0 {
		const text = "rules that use oldSelf are skipped (%d in this definition): " +
			"each object is checked as if it were new"
		r.notes = append(r.notes, d.problem(d.at, "", text, answer.Skipped))
	}
	return len(answer.Errors) == 0
}

// evaluateRules reports the rules that an object breaks. The object must fit its schema.
func (r *resolver) evaluateRules(ctx context.Context, d located, result *resolved) {
	answer := result.rules.Load()
	if answer == nil {
		question := ruleQuestion{Object: d.Object.(*object.Custom)}
		if answer = r.askRules(ctx, d, result.definition, question); answer == nil {
			return
		}
		result.rules.Store(answer)
	}
	r.reportRules(d, answer.Errors)
	r.spend(d, answer.Steps)
}

// askRules returns nil if the process has died, now or earlier in this load. It records the reason once. The failure
// is not cached, because the limits apply to all that the process has done.
func (r *resolver) askRules(ctx context.Context, d located, crd *object.Definition, q ruleQuestion) *ruleAnswer {
	if r.stopped {
		return nil
	}
	answer, err := r.rules.ask(ctx, crd, q)
	if err == nil {
		return answer
	}
	r.stopped = true
	switch {
	case ctx.Err() != nil:
		r.err = context.Cause(ctx)
	case errors.Is(err, child.ErrTooMuch):
		r.reportRules(d, []ruleError{answer.Working.tooMuch()})
	default:
		r.err = err
	}
	return nil
}

func (r *resolver) reportRules(d located, errs []ruleError) {
	for _, err := range errs {
		p := d.problemAt(err.Field, "%s", err.Message)
		p.Field = object.Printable(err.Field)
		r.problems = append(r.problems, p)
	}
}
