package review_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	appsv1 "k8s.io/api/apps/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/state"
)

// Otherwise one pull request could crash each leader in turn.
func TestReviewRecoversFromPanic(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, map[string]string{"web.yaml": web("web:1")})
		s.cluster.Controllers = append(s.cluster.Controllers, engine.Controller{
			Name:      "broken",
			Triggers:  []engine.Trigger{engine.Each(engine.Self[*appsv1.Deployment])},
			Reconcile: func(*state.Txn, state.Key, time.Time) (time.Duration, error) { panic("hunter2") },
		})
		defer s.startAndPoll()()
		s.pushPull("refs/pull/2/head", "web.yaml", web("web:2"))
		s.awaitPolls()
		got := s.forge.Recorded().Comments[2]
		if !strings.Contains(got, "a bug in Mainstay") || strings.Contains(got, "hunter2") {
			t.Errorf("the comment:\n%s", got)
		}
	})
}

// failingForge is a forge that calls a function instead of accepting a comment.
type failingForge struct {
	forge.Forge
	comment func()
}

func (f failingForge) Comment(context.Context, int, string) (string, error) {
	f.comment()
	return "", errors.New("down for maintenance")
}

// Planning must leave CPU time for other work, even while the forge rejects the results.
func TestReviewsAreThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newFixture(t, map[string]string{"web.yaml": web("web:1")})
		const work = 10 * time.Second
		var ended, rests []time.Duration
		found := time.Now()
		slow := failingForge{Forge: s.forge, comment: func() {
			if len(ended) > 0 {
				rests = append(rests, time.Since(found)-ended[len(ended)-1])
			}
			time.Sleep(work)
			ended = append(ended, time.Since(found))
		}}
		s.openForge = func(string) (forge.Forge, error) { return slow, nil }
		end := s.startAndPoll()
		for i := range 3 {
			s.pushPull(fmt.Sprintf("refs/pull/%d/head", i+2), "web.yaml", web(fmt.Sprint("web:", i)))
		}
		time.Sleep(time.Minute)
		end()
		if len(rests) < 2 || slices.Min(rests) < work {
			t.Errorf("after reviews that took %s, the reviewer paused for %v", work, rests)
		}
	})
}
