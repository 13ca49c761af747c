package testhost

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"testing"
)

// Do lets a program that is not a test use this package. It calls fn, then the cleanups that fn has registered, and
// returns their failures.
func Do(ctx context.Context, fn func(testing.TB)) error {
	t := &program{context: func() context.Context { return ctx }}
	call := func(fn func()) {
		done := make(chan struct{})
		go func() {
			defer close(done)
			fn()
		}()
		<-done
	}
	call(func() { fn(t) })
	for _, cleanup := range slices.Backward(t.cleanups) {
		call(cleanup)
	}
	return t.err
}

// program has the methods of a test that hosts and networks call.
type program struct {
	testing.TB
	context  func() context.Context
	cleanups []func()
	err      error
}

func (p *program) Helper()                  {}
func (p *program) Logf(string, ...any)      {}
func (p *program) Context() context.Context { return p.context() }
func (p *program) Cleanup(fn func())        { p.cleanups = append(p.cleanups, fn) }
func (p *program) Fatal(args ...any)        { p.Fatalf("%s", fmt.Sprint(args...)) }

func (p *program) Errorf(format string, args ...any) {
	p.err = errors.Join(p.err, fmt.Errorf(format, args...))
}

func (p *program) Fatalf(format string, args ...any) {
	p.Errorf(format, args...)
	runtime.Goexit()
}
