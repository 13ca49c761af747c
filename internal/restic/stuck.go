package restic

import (
	"context"
	"errors"
	"time"
)

// abandonAfter is how long work may go on after its context has ended. It allows for restic to be killed.
const abandonAfter = 2 * killAfter

var errStillStuck = errors.New("an earlier request still hangs: check the mount of the backup target")

// unlessStuck runs work, but does not wait long for it once ctx has ended. On a frozen file system or a hard NFS mount,
// nothing can interrupt a system call, and even a killed process stays. The cache is marked until abandoned work has
// returned. No other work may begin meanwhile, or threads and processes would pile up.
func unlessStuck[T any](ctx context.Context, c cache, work func() (T, error)) (zero T, _ error) {
	type result struct {
		value T
		err   error
	}
	done := make(chan result, 1)
	go func() {
		value, err := work()
		done <- result{value, err}
	}()
	select {
	case r := <-done:
		return r.value, r.err
	case <-ctx.Done():
	}
	select {
	case r := <-done:
		return r.value, r.err
	case <-time.After(abandonAfter):
	}
	unmark := c.markStuck()
	go func() {
		<-done
		unmark()
	}()
	return zero, context.Cause(ctx)
}

// withDeadline returns a function on paths that gives up when ctx has ended.
func withDeadline[T any](ctx context.Context, c cache, call func(string) (T, error)) func(string) (T, error) {
	return func(name string) (zero T, _ error) {
		if c.isStuck() {
			return zero, errStillStuck
		}
		return unlessStuck(ctx, c, func() (T, error) { return call(name) })
	}
}
