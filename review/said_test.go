package review_test

import (
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync"
)

func TestAnotherLeaderSaysAReviewThatANewerOneOvertook(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite(t, map[string]string{"web.yaml": web("web:1")})
		end := s.follow()
		s.forge.Fail(errors.New("down for maintenance"))
		s.open("refs/pull/2/head", "web.yaml", web("web:2"))
		time.Sleep(gitsync.DefaultPoll)
		synctest.Wait()
		s.forge.Fail(nil)
		s.open("refs/pull/3/head", "web.yaml", web("web:3"))
		s.pass() // the retry is not due yet
		end()
		defer s.follow()()
		if got, want := fmt.Sprint(s.forge.Said().Edits), "map[2:1 3:1]"; got != want {
			t.Errorf("comments were written %s times, want %s", got, want)
		}
	})
}
