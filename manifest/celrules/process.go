// Package celrules compiles and evaluates the CEL rules of CustomResourceDefinitions in a child process. CEL's own cost
// limits are not enough: a call is charged only after it returns, and one call can allocate hundreds of gigabytes.
// Start at NewProcess.
package celrules

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/kube"
	"github.com/mainstay-cluster/mainstay/manifest/child"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

const (
	// Job is the name under which a child process runs Serve.
	Job = "rules"
	// MaxTime limits the CPU time for all rules of a tree. Ordinary rules reach their cost limit within seconds.
	MaxTime = 2 * time.Minute
	// MaxMemory is a thousand times the size of the largest object.
	MaxMemory = 1 << 30
)

// Request asks the child to evaluate a definition's rules for an object, or to compile them if Object is nil.
type Request struct {
	ID         int                // identifies the definition
	Definition *object.Definition // set only in the first request with this ID
	Object     *object.Custom
}

// Response is a message from the child. Before sending the result, the child announces each rule in a Response that
// sets only Working.
type Response struct {
	Working *Progress `json:",omitempty"`
	Errors  []Error   `json:",omitempty"`
	Skipped int       `json:",omitempty"`
	Steps   int       `json:",omitempty"`
}

// Progress identifies the rule that the child is processing, and its field.
type Progress struct{ Field, Rule string }

// Error is a rule that is invalid, or that an object violates.
type Error struct{ Field, Message string }

// LimitError returns the error for a process that has died at this rule. p is nil if the process had not started a
// rule.
func (p *Progress) LimitError() Error {
	if p == nil {
		return Error{Message: "takes too much time or memory to check against CEL rules"}
	}
	return Error{p.Field, "takes too much time or memory to check with this rule: " + p.Rule}
}

// Process is the child process of one load.
type Process struct {
	child.Lazy
	ids map[*object.Definition]int
}

// NewProcess returns a Process that will run program, with a limit on its CPU time. The caller must call Close.
func NewProcess(program string, cpuTime time.Duration) *Process {
	limits := child.Limits{Time: cpuTime, Memory: MaxMemory}
	return &Process{child.Lazy{Program: program, Job: Job, Limits: limits}, map[*object.Definition]int{}}
}

// Check returns the child's result. On error, it returns the last message received, which may be empty.
func (p *Process) Check(ctx context.Context, crd *object.Definition, req Request) (*Response, error) {
	if _, sent := p.ids[crd]; !sent {
		p.ids[crd], req.Definition = len(p.ids), crd
	}
	req.ID = p.ids[crd]
	last := &Response{}
	err := p.Send(ctx, req)
	for err == nil {
		var next Response
		if err = p.Receive(&next); err != nil {
			break
		}
		last = &next
		if next.Working == nil {
			break
		}
	}
	return last, err
}

// Serve is the child's side of Process.
func Serve(from *json.Decoder, to *json.Encoder) error {
	definitions := map[int]*object.Definition{}
	rules := kube.Rules{Starting: func(fieldPath *field.Path, rule string) {
		// If this write fails, so will the write of the result.
		_ = to.Encode(Response{Working: &Progress{FieldPath(fieldPath.String()), rule}})
	}}
	return child.Respond(from, to, func(req Request) Response {
		if req.Definition != nil {
			definitions[req.ID] = req.Definition
		}
		return respond(&rules, definitions[req.ID], req.Object)
	})
}

func respond(rules *kube.Rules, crd *object.Definition, obj *object.Custom) (response Response) {
	defer func() {
		if reason := recover(); reason != nil {
			response = Response{Errors: []Error{{Message: fmt.Sprintf(source.BugMessage, reason)}}}
		}
	}()
	var errs field.ErrorList
	if obj == nil {
		errs, response.Skipped = rules.Compile(crd)
	} else {
		errs, response.Steps = rules.Evaluate(crd, obj)
	}
	for _, err := range errs {
		response.Errors = append(response.Errors, Error{FieldPath(err.Field), kube.Message("", err)})
	}
	return response
}

// FieldPath returns "" for the path of the whole object, and any other path as it is.
func FieldPath(path string) string { return strings.TrimPrefix(path, "<nil>") }
