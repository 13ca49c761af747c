package decode

import (
	"context"
	"errors"
	"sync/atomic"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/celrules"
	"github.com/mainstay-cluster/mainstay/manifest/child"
)

// compiledRules caches the result of compiling a definition's CEL rules. The rules are compiled only after all files
// are read, so that one child process can check the whole tree.
type compiledRules struct {
	last atomic.Pointer[celrules.Response]
}

// compiledRulesFor returns nil unless obj is a definition with rules.
func compiledRulesFor(obj object.Object) *compiledRules {
	if crd, ok := obj.(*object.Definition); !ok || !kube.HasRules(crd) {
		return nil
	}
	return &compiledRules{}
}

// compileRules reports the problems in the rules of a valid definition. It returns true if the rules can be evaluated.
func (r *CustomResolver) compileRules(ctx context.Context, d Located, crd *object.Definition) bool {
	if d.rules == nil {
		return true
	}
	response := d.rules.last.Load()
	if response == nil {
		response = r.runRules(ctx, d, crd, celrules.Request{})
		if response == nil {
			return false
		}
		d.rules.last.Store(response)
	}
	r.reportRules(d, response.Errors)
	if response.Skipped > 0 {
		const text = "rules that use oldSelf are skipped (%d in this definition): " +
			"each object is checked as if it were new"
		r.Notes = append(r.Notes, d.ProblemAt(object.CodeSkipped, d.Pos, "", text, response.Skipped))
	}
	return len(response.Errors) == 0
}

// evaluateRules reports the rules that an object violates. The object must conform to its schema.
func (r *CustomResolver) evaluateRules(ctx context.Context, d Located, result *schemaResult) {
	response := result.rules.Load()
	if response == nil {
		request := celrules.Request{Object: d.Object.(*object.Custom)}
		response = r.runRules(ctx, d, result.definition, request)
		if response == nil {
			return
		}
		result.rules.Store(response)
	}
	r.reportRules(d, response.Errors)
	r.addSteps(d, response.Steps)
}

// runRules sends a request to the child process. It returns nil if the process has died, now or earlier in this load.
// It records the reason once. The failure is not cached, because the limits are cumulative over the life of the
// process.
func (r *CustomResolver) runRules(
	ctx context.Context, d Located, crd *object.Definition, req celrules.Request,
) *celrules.Response {
	if r.stopped {
		return nil
	}
	response, err := r.Rules.Check(ctx, crd, req)
	if err == nil {
		return response
	}
	r.stopped = true
	switch {
	case ctx.Err() != nil:
		r.err = context.Cause(ctx)
	case errors.Is(err, child.ErrLimitExceeded):
		r.reportRules(d, []celrules.Error{response.Working.LimitError()})
	default:
		r.err = err
	}
	return nil
}

func (r *CustomResolver) reportRules(d Located, errs []celrules.Error) {
	for _, err := range errs {
		p := d.RawFieldProblem(object.CodeInvalidValue, err.Field, "%s", err.Message)
		p.Field = display.Printable(err.Field)
		r.Problems = append(r.Problems, p)
	}
}
