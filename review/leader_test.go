package review_test

import (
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
func TestTheLeaderSurvivesAPanicOfAPlan(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, map[string]string{"web.yaml": web("web:1")})
		s.cluster.Controllers = append(s.cluster.Controllers, engine.Controller{
			Name:      "broken",
			Triggers:  []engine.Trigger{engine.Each(engine.Self[*appsv1.Deployment])},
			Reconcile: func(*state.Txn, state.Key, time.Time) (time.Duration, error) { panic("hunter2") },
		})
		defer s.follow()()
		s.open("refs/pull/2/head", "web.yaml", web("web:2"))
		s.pass()
		got := s.forge.Said().Comments[2]
		if !strings.Contains(got, "a bug in Mainstay") || strings.Contains(got, "hunter2") {
			t.Errorf("the comment:\n%s", got)
		}
	})
}

// Planning must leave CPU time for other work, even while the forge refuses the results.
func TestThereIsARestAfterEachReview(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, map[string]string{"web.yaml": web("web:1")})
		const work = 10 * time.Second
		var ended, rests []time.Duration
		begun := time.Now()
		s.openForge = func() (forge.Forge, error) {
			if len(ended) > 0 {
				rests = append(rests, time.Since(begun)-ended[len(ended)-1])
			}
			time.Sleep(work)
			ended = append(ended, time.Since(begun))
			return nil, errors.New("down for maintenance")
		}
		end := s.follow()
		for i := range 3 {
			s.open(fmt.Sprintf("refs/pull/%d/head", i+2), "web.yaml", web(fmt.Sprint("web:", i)))
		}
		time.Sleep(time.Minute)
		end()
		if len(rests) < 2 || slices.Min(rests) < work {
			t.Errorf("after reviews of %s it rested for %v", work, rests)
		}
	})
}
