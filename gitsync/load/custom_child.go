package load

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/gitsync/load/child"
	"github.com/mainstay-cluster/mainstay/gitsync/load/kustomize"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/object/kube"
)

// CEL rules are compiled and evaluated in a child process. Their cost limits are not enough: a call is charged only
// after it returns, and one call can allocate hundreds of gigabytes.

const (
	rulesJob = "rules"
	// maxRuleTime limits the CPU time for all rules of a tree. Ordinary rules reach maxCustomSteps within seconds.
	maxRuleTime = 2 * time.Minute
	// maxRuleMemory is a thousand times the size of the largest object.
	maxRuleMemory = 1 << 30
)

// ServeChild does the work of a Loader's child process and exits, if this process is one. Otherwise it returns at once.
// A program that loads manifests must call it first in main, and so must tests that load CEL rules.
func ServeChild() {
	child.Serve(map[string]child.Job{kustomize.Job: kustomize.Serve, rulesJob: serveRules})
}

// ruleQuestion asks the child to evaluate a definition's rules for an object, or to compile them if there is none.
type ruleQuestion struct {
	ID         int                // of the definition
	Definition *object.Definition // only in the first question with this ID
	Object     *object.Custom
}

// ruleAnswer is a message from the child. Before the result, it announces each rule in one that sets only Working.
type ruleAnswer struct {
	Working *ruleAt     `json:",omitempty"`
	Errors  []ruleError `json:",omitempty"`
	Skipped int         `json:",omitempty"`
	Steps   int         `json:",omitempty"`
}

// ruleAt is a rule, and the field in which the child works on it.
type ruleAt struct{ Field, Rule string }

type ruleError struct{ Field, Message string }

// tooMuch returns the error for a process that has died at this rule. at is nil if it has not reached any.
func (at *ruleAt) tooMuch() ruleError {
	if at == nil {
		return ruleError{Message: "takes too much time or memory to check against CEL rules"}
	}
	return ruleError{at.Field, "takes too much time or memory to check with this rule: " + at.Rule}
}

// ruleProcess is the child process of one load. It starts with the first question.
type ruleProcess struct {
	program string
	limits  child.Limits
	process *child.Process
	ids     map[*object.Definition]int
}

func (l *Loader) ruleProcess() *ruleProcess {
	return &ruleProcess{
		program: cmp.Or(l.Program, child.Self),
		limits:  child.Limits{Time: cmp.Or(l.ruleTime, maxRuleTime), Memory: maxRuleMemory},
		ids:     map[*object.Definition]int{},
	}
}

// ask returns the child's result. With an error, it returns the last message before that, which may be empty.
func (p *ruleProcess) ask(ctx context.Context, crd *object.Definition, q ruleQuestion) (*ruleAnswer, error) {
	last := &ruleAnswer{}
	err := p.send(ctx, crd, q)
	for err == nil {
		var next ruleAnswer
		if err = p.process.Receive(&next); err != nil {
			break
		}
		if last = &next; next.Working == nil {
			break
		}
	}
	return last, err
}

func (p *ruleProcess) send(ctx context.Context, crd *object.Definition, q ruleQuestion) (err error) {
	if p.process == nil {
		if p.process, err = child.Start(ctx, p.program, rulesJob, p.limits); err != nil {
			return err
		}
	}
	if _, sent := p.ids[crd]; !sent {
		p.ids[crd], q.Definition = len(p.ids), crd
	}
	q.ID = p.ids[crd]
	return p.process.Send(q)
}

func (p *ruleProcess) close() {
	if p.process != nil {
		p.process.Close()
	}
}

// serveRules is the child's side of ruleProcess.
func serveRules(from *json.Decoder, to *json.Encoder) error {
	definitions := map[int]*object.Definition{}
	rules := kube.Rules{Starting: func(at *field.Path, rule string) {
		_ = to.Encode(ruleAnswer{Working: &ruleAt{shownPath(at.String()), rule}}) // if this fails, so will the result
	}}
	for {
		var q ruleQuestion
		if err := from.Decode(&q); err != nil {
			return fmt.Errorf("read what to check: %w", err)
		}
		if q.Definition != nil {
			definitions[q.ID] = q.Definition
		}
		if err := to.Encode(answerRules(&rules, definitions[q.ID], q.Object)); err != nil {
			return fmt.Errorf("send the result: %w", err)
		}
	}
}

func answerRules(rules *kube.Rules, crd *object.Definition, obj *object.Custom) (answer ruleAnswer) {
	defer func() {
		if reason := recover(); reason != nil {
			answer = ruleAnswer{Errors: []ruleError{{Message: fmt.Sprintf(bug, reason)}}}
		}
	}()
	var errs field.ErrorList
	if obj == nil {
		errs, answer.Skipped = rules.Compile(crd)
	} else {
		errs, answer.Steps = rules.Evaluate(crd, obj)
	}
	for _, err := range errs {
		answer.Errors = append(answer.Errors, ruleError{shownPath(err.Field), kube.Message("", err)})
	}
	return answer
}

// shownPath returns "" for the path of the whole object, and any other path as it is.
func shownPath(path string) string { return strings.TrimPrefix(path, "<nil>") }
