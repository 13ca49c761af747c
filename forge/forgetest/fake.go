// Package forgetest provides fake forges for tests: Fake in memory, and Site over HTTP on loopback.
package forgetest

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/mainstay-cluster/mainstay/forge"
)

// Fake is a forge in memory. The zero value is ready, and it is safe for concurrent use.
type Fake struct {
	Limit     int  // what MaxCommentLen returns; 0 means GitHub's 65536
	NoDetails bool // comments do not support <details>, as on Bitbucket

	mu       sync.Mutex
	pulls    []forge.Pull
	pullsErr error
	recorded Recorded
	err      error
	denied   error         // what Comment and ReadComment return
	changed  chan struct{} // closed at the next call; nil if nobody waits
	attempts int
}

// Recorded holds every comment and status that a Fake has received.
type Recorded struct {
	Comments map[int]string // the newest text on each pull request
	Edits    map[int]int    // how often each comment was written
	Statuses []Status       // in the order in which they were set
}

// Status is one call of SetStatus.
type Status struct {
	Commit string
	forge.Status
}

// Open opens pull requests, or replaces open pull requests that have the same numbers.
func (f *Fake) Open(pulls ...forge.Pull) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, pull := range pulls {
		f.pulls = append(without(f.pulls, pull.Number), pull)
	}
}

// Close closes a pull request.
func (f *Fake) Close(number int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pulls = without(f.pulls, number)
}

func without(pulls []forge.Pull, number int) []forge.Pull {
	return slices.DeleteFunc(pulls, func(p forge.Pull) bool { return p.Number == number })
}

// FailPulls makes Pulls return err. FailPulls(nil) restores normal operation.
func (f *Fake) FailPulls(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.pullsErr = err
}

// Pulls implements forge.Forge.
func (f *Fake) Pulls(context.Context) ([]forge.Pull, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.pullsErr != nil {
		return nil, f.pullsErr
	}
	return slices.Clone(f.pulls), nil
}

// Comment implements forge.Forge.
func (f *Fake) Comment(ctx context.Context, pull int, text string) (link string, err error) {
	if _, err := f.ReadComment(ctx, pull); err != nil {
		return "", err
	}
	return fmt.Sprintf("https://example.com/pull/%d", pull), f.record(func(s *Recorded) {
		s.Comments[pull] = text
		s.Edits[pull]++
	})
}

// ReadComment implements forge.Forge.
func (f *Fake) ReadComment(_ context.Context, pull int) (string, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.recorded.Comments[pull], f.denied
}

// DeleteComment deletes the comment on a pull request.
func (f *Fake) DeleteComment(pull int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.recorded.Comments, pull)
}

// FailComments makes only the calls for comments return err. FailComments(nil) restores normal operation.
func (f *Fake) FailComments(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.denied = err
}

// LineURL implements forge.Forge.
func (f *Fake) LineURL(commit, path string, line int) string {
	return fmt.Sprintf("https://example.com/%s/%s#L%d", commit, path, line)
}

// SetStatus implements forge.Forge.
func (f *Fake) SetStatus(_ context.Context, commit string, status forge.Status) error {
	return f.record(func(s *Recorded) {
		s.Statuses = append(s.Statuses, Status{Commit: commit, Status: status})
	})
}

// MaxCommentLen implements forge.Forge.
func (f *Fake) MaxCommentLen() int {
	if f.Limit > 0 {
		return f.Limit
	}
	return 65536
}

// SupportsDetails implements forge.Forge.
func (f *Fake) SupportsDetails() bool { return !f.NoDetails }

// Fail makes every later write return err without changing anything. Fail(nil) restores normal operation.
func (f *Fake) Fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

// Attempts returns the number of Comment and SetStatus calls so far, including failed calls.
func (f *Fake) Attempts() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.attempts
}

// Recorded returns a copy of everything received so far.
func (f *Fake) Recorded() Recorded {
	f.mu.Lock()
	defer f.mu.Unlock()
	return Recorded{
		Comments: maps.Clone(f.recorded.Comments),
		Edits:    maps.Clone(f.recorded.Edits),
		Statuses: slices.Clone(f.recorded.Statuses),
	}
}

// Forget deletes all comments and statuses.
func (f *Fake) Forget() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.recorded = Recorded{}
}

// Await blocks until done(f.Recorded()) is true. It returns an error if ctx is done first.
func (f *Fake) Await(ctx context.Context, done func(Recorded) bool) error {
	for {
		next := f.nextCall()
		if done(f.Recorded()) {
			return nil
		}
		select {
		case <-next:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// nextCall returns a channel that is closed at the next call.
func (f *Fake) nextCall() <-chan struct{} {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.changed == nil {
		f.changed = make(chan struct{})
	}
	return f.changed
}

func (f *Fake) record(change func(*Recorded)) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.attempts++
	if f.changed != nil {
		close(f.changed)
		f.changed = nil
	}
	if f.err != nil {
		return f.err
	}
	if f.recorded.Comments == nil {
		f.recorded.Comments = map[int]string{}
		f.recorded.Edits = map[int]int{}
	}
	change(&f.recorded)
	return nil
}
