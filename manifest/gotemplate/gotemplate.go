// Package gotemplate renders a repository's Go templates in a child process, because a template can loop or allocate
// without bound. The child's side is package render. Only cmd/mainstay imports it: a reachable text/template makes a
// binary larger and slower to link. Start at InChild.
package gotemplate

import (
	"context"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/manifest/child"
)

const (
	// Job is the name under which a child process runs render.Serve.
	Job = "templates"
	// MaxOutput limits the output of one call, in bytes. It is twice the size of the largest Secret.
	MaxOutput = 2 << 20

	// Ordinary templates take milliseconds and a few megabytes.
	maxTime   = 5 * time.Second
	maxMemory = 512 << 20
)

// Func renders each request, and returns the outputs in the same order. A template's failure is an *Error. No error
// contains any of the values. Tests pass their own Func.
type Func func(ctx context.Context, requests []Request) ([][]byte, error)

// Request is a set of templates with their data. Func returns one output for each template of each request.
type Request struct {
	Templates []Template
	// Values are available as .key, and Groups as .group.key. Both are strings in the template. A missing key is an
	// error.
	Values map[string][]byte
	Groups map[string]map[string][]byte
	// Data holds JSON values that are available too.
	Data map[string]any
	// MissingKey is the option of text/template: "default", "zero" or "error". If it is "", it is "error".
	MissingKey string
}

// Template is the text of a template, and the name by which errors refer to it.
type Template struct{ Name, Text string }

// Error says which template has failed, and why.
type Error struct{ Name, Message string }

func (e *Error) Error() string { return "template " + e.Name + ": " + e.Message }

// Response is the child's result.
type Response struct {
	Outputs [][]byte
	Error   *Error
}

// InChild returns a Func that starts program, usually child.Self, once for each call. Its other errors wrap
// child.ErrLimitExceeded or child.ErrUnavailable.
func InChild(program string) Func {
	return func(ctx context.Context, requests []Request) ([][]byte, error) {
		process := child.Lazy{Program: program, Job: Job, Limits: child.Limits{Time: maxTime, Memory: maxMemory}}
		var response Response
		err := process.Call(ctx, requests, &response)
		switch {
		case ctx.Err() != nil:
			return nil, context.Cause(ctx)
		case err != nil:
			return nil, fmt.Errorf("render the templates: %w", err)
		case response.Error != nil:
			return nil, response.Error
		}
		return response.Outputs, nil
	}
}
