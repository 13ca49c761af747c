package limits

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"
)

// Budget is what one load may spend on everything that multiplies its input.
type Budget struct {
	Bytes int64
	Time  time.Duration // CPU time, which does not depend on how busy the machine is
}

// The budget of a load. The heaviest published repositories take 11 seconds.
const (
	BudgetBytes = 256 << 20
	BudgetTime  = 5 * time.Minute
)

// meterInterval is how often running work is charged.
const meterInterval = 250 * time.Millisecond

// Place is where a repository declares some work.
type Place struct {
	Path         string
	Line, Column int
}

// ExceededError is the cause with which a budget cancels its context.
type ExceededError struct {
	Place
	Message string
}

func (e *ExceededError) Error() string { return e.Path + ": " + e.Message }

// account holds what a load has spent.
type account struct {
	budget      Budget
	began       time.Time
	bytes, time atomic.Int64
	cancel      context.CancelCauseFunc
}

type (
	accountKey struct{}
	placeKey   struct{}
)

// WithBudget returns a context that is cancelled as soon as its work exceeds the budget. Charges to a context without
// a budget have no effect.
func WithBudget(ctx context.Context, budget Budget) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	a := &account{budget: budget, began: time.Now(), cancel: cancel}
	return context.WithValue(ctx, accountKey{}, a), func() { cancel(nil) }
}

// HasJustBegun reports whether a load has lasted less than a hundredth of its budget of CPU time.
func HasJustBegun(ctx context.Context) bool {
	a := accountOf(ctx)
	return a != nil && time.Since(a.began) < a.budget.Time/100
}

// At returns a context whose charges are reported at a place if they exceed the budget.
func At(ctx context.Context, at Place) context.Context { return context.WithValue(ctx, placeKey{}, at) }

func accountOf(ctx context.Context) *account {
	a, _ := ctx.Value(accountKey{}).(*account)
	return a
}

// Refuse ends the load with a message. It is for work that would exhaust the budget if it went on.
func Refuse(ctx context.Context, format string, args ...any) {
	a := accountOf(ctx)
	if a != nil {
		at, _ := ctx.Value(placeKey{}).(Place)
		a.cancel(&ExceededError{Place: at, Message: fmt.Sprintf(format, args...)})
	}
}

// Charge pays for bytes that are about to be allocated. It returns an error if the load has ended.
func Charge(ctx context.Context, bytes int64) error {
	a := accountOf(ctx)
	if a != nil {
		a.bytes.Add(bytes)
	}
	return Afford(ctx, 0)
}

// Afford is like Charge, but spends nothing. It is for bytes that a later stage charges.
func Afford(ctx context.Context, bytes int64) error {
	a := accountOf(ctx)
	if a != nil && a.bytes.Load()+bytes > a.budget.Bytes {
		const text = "with this, the commit exceeds its budget of %d MiB for rendering: " +
			"generate fewer or smaller applications and objects, or use fewer YAML aliases"
		Refuse(ctx, text, a.budget.Bytes>>20)
	}
	return context.Cause(ctx)
}

// Meter charges the CPU time that passes on a clock, until stop is first called. A clock that fails returns 0.
func Meter(ctx context.Context, clock func() time.Duration) (stop func()) {
	a := accountOf(ctx)
	if a == nil {
		return func() {}
	}
	m := &meter{account: a, clock: clock, charged: clock()}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.timer = time.AfterFunc(meterInterval, func() { m.charge(ctx, false) })
	return func() { m.charge(ctx, true) }
}

type meter struct {
	*account
	clock func() time.Duration

	mu      sync.Mutex
	charged time.Duration // the clock's last reading; guarded by mu, like timer
	timer   *time.Timer   // nil after the last charge
}

func (m *meter) charge(ctx context.Context, isLast bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.timer == nil {
		return
	}
	used := max(0, m.clock()-m.charged)
	m.charged += used
	total := time.Duration(m.time.Add(int64(used)))
	if total > m.budget.Time {
		const text = "with this, the commit exceeds its budget of %.0f seconds of CPU time for rendering: " +
			"look for a slow chart or kustomization that is used many times"
		Refuse(ctx, text, m.budget.Time.Seconds())
	}
	if isLast {
		m.timer.Stop()
		m.timer = nil
		return
	}
	m.timer.Reset(meterInterval)
}
