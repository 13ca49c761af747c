package gitsync

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/storer"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/health/healthtest"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// stuckRepository is on a disk that hangs: one of its calls ignores its context, and fails once it is released.
type stuckRepository struct {
	repository
	call     string
	released <-chan struct{}
}

var errStuck = errors.New("read https://user:hunter2@example.com: I/O error")

func (s stuckRepository) head(context.Context, string) (head, error) {
	if s.call == "head" {
		<-s.released
		return head{}, errStuck
	}
	return head{"main", plumbing.Hash{1}}, nil
}

func (s stuckRepository) objects(context.Context, head, cacheMode) (storer.EncodedObjectStorer, error) {
	<-s.released
	return nil, errStuck
}

// A fetch gets more time than a lookup, because a first clone may be large.
func TestP15RepositoryThatHangsIsOverdue(t *testing.T) {
	for call, limit := range map[string]time.Duration{"head": 5 * time.Minute, "objects": 30 * time.Minute} {
		t.Run(call, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := Config{Repo: t.TempDir(), Watchdog: &health.Watchdog{}}
				metrics := NewMetrics(prometheus.NewRegistry())
				f, err := newFollower(c, statetest.New(t), metrics, slog.New(slog.DiscardHandler))
				if err != nil {
					t.Fatal(err)
				}
				released := make(chan struct{})
				f.repository = stuckRepository{f.repository, call, released}
				f.commits.repository = f.repository
				var running sync.WaitGroup
				running.Go(func() { _ = f.run(t.Context()) })
				t.Cleanup(running.Wait)

				work := health.PollingRepository("", DefaultPoll)
				healthtest.ExpectOverdue(t, c.Watchdog, work, limit, "")
				healthtest.ExpectOverdue(t, c.Watchdog, work, time.Minute, "it hangs")
				close(released)
				healthtest.ExpectOverdue(t, c.Watchdog, work, time.Minute, "read https://example.com: I/O error")
			})
		})
	}
}
