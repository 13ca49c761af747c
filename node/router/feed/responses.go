package feed

import (
	"context"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/node/router"
)

const (
	// After endpoints have changed, a rollout may be waiting for the router's report. It is then read at
	// quickResponsesInterval for quickResponsesFor.
	quickResponsesInterval = 100 * time.Millisecond
	quickResponsesFor      = 5 * time.Second
	// failingResponsesInterval applies while the report has endpoints.
	failingResponsesInterval = time.Second
)

// Responses receives the newest router's report whenever that changes.
func (f *Feed) Responses() <-chan responses.Report { return f.responses }

// watchResponses reads the router's report until ctx ends.
func (f *Feed) watchResponses(ctx context.Context) error {
	var last responses.Report
	var quickUntil time.Time
	for {
		interval := f.timing.check
		switch {
		case !last.IsZero() && time.Now().Before(quickUntil):
			interval = 0
		case len(last.Endpoints) > 0:
			interval = failingResponsesInterval
		}
		select {
		case <-ctx.Done():
			return nil
		case <-f.servicesChanged:
			quickUntil = time.Now().Add(quickResponsesFor)
		case <-time.After(interval):
		}
		report, ok := f.readResponses(ctx)
		if ok && responses.Record.Encode(report) != responses.Record.Encode(last) {
			last = report
			select {
			case f.responses <- report:
			case <-ctx.Done():
			}
		}
		backoff.Sleep(ctx, quickResponsesInterval)
	}
}

// readResponses returns false if the router has not responded. It may be busy, so its last report still counts.
func (f *Feed) readResponses(ctx context.Context) (_ responses.Report, ok bool) {
	f.mu.Lock()
	isNeeded := f.needsRouter && !f.isOverdue
	f.mu.Unlock()
	if !isNeeded {
		return responses.Report{}, true
	}
	numbers, err := router.ListNumbers(f.Dir)
	if err != nil || len(numbers) == 0 {
		return responses.Report{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, f.timing.update)
	defer cancel()
	client := router.NewClient(f.Dir, numbers[len(numbers)-1])
	defer client.Close()
	report, err := client.Responses(ctx)
	return report, err == nil
}
