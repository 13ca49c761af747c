package review_test

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/health/healthtest"
)

func TestP15PullRequestsThatCannotBeListedAreOverdue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, watchdog := newFixture(t, nil), &health.Watchdog{}
		s.pushPull("refs/pull/1/head", "web.yaml", web("web:1"))
		defer s.startLeaderWith(gitsync.Config{Repo: s.dir, Poll: time.Minute, Watchdog: watchdog})()
		work := health.PollingPullRequests("", time.Minute)
		healthtest.ExpectOverdue(t, watchdog, work, 10*time.Minute, "")
		s.forge.FailPulls(errors.New("rate limited"))
		healthtest.ExpectOverdue(t, watchdog, work, 8*time.Minute, "rate limited")

		s.git("update-ref", "-d", "refs/pull/1/head") // so the list is no longer needed
		time.Sleep(2 * time.Minute)
		healthtest.ExpectOverdue(t, watchdog, work, 10*time.Minute, "")
	})
}
