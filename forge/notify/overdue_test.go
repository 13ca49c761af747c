package notify_test

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/notify"
	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/health/healthtest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func TestP15StatusThatIsNotSetIsOverdue(t *testing.T) {
	rejected := &rest.RejectedError{Status: http.StatusUnprocessableEntity}
	for name, tc := range map[string]struct {
		err  error
		head string // the digit of the commit
		want string
	}{
		"delivered":               {nil, "1", ""},
		"rate limited":            {&rest.RateLimitError{Until: time.Now()}, "1", "rate limited"},
		"rejected head":           {rejected, "1", "422"},
		"removed by a force push": {rejected, "2", ""},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(b *fixture) {
				b.stop()
				l := notify.CommitStatuses(func(string) (forge.Forge, error) { return &b.forge, nil })
				l.Watchdog = &health.Watchdog{}
				b.run(l)
				setHead := func(s *object.ClusterStatus) { s.Head = strings.Repeat(tc.head, 40) }
				statetest.Update(b, b.store, func(tx *state.Txn) { tables.UpdateClusterStatus(tx, setHead) })
				b.forge.Fail(tc.err)
				b.setPhase(1, object.RevisionConverged, "")
				healthtest.ExpectOverdue(b, l.Watchdog, l.Work(""), 5*time.Minute, "")
				healthtest.ExpectOverdue(b, l.Watchdog, l.Work(""), 2*time.Minute, tc.want)
			})
		})
	}
}
