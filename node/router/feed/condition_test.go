package feed

import (
	"errors"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/node/router"
)

func TestP15ConditionListsPortsThatNoRouterServes(t *testing.T) {
	f := New(Config{})
	f.needsRouter = true
	f.desired.Hosts = map[string]*ingress.Host{"a": {Port: 80}}
	expect := func(status router.Status, err error, want string) {
		t.Helper()
		_ = f.recordStatuses([]router.Status{status}, []error{err}, f.needsRouter)
		if got := f.Condition().Message; got != want {
			t.Errorf("the message is %q, want %q", got, want)
		}
	}
	_ = f.recordStatuses(nil, nil, f.needsRouter) // there is no router yet
	expect(router.Status{}, errors.New("refused"), "80/TCP (the router is starting)")
	expect(router.Status{}, nil, "")
	if len(f.Started()) == 0 {
		t.Error("the start of the router was not signalled")
	}
	expect(router.Status{}, errors.New("timeout"), "") // one slow response is no outage
	expect(router.Status{ClosedPorts: map[int32]string{80: "taken"}}, nil, "80/TCP (taken)")
	f.unreachableSince = time.Now().Add(-startTimeout)
	expect(router.Status{}, errors.New("refused"), "80/TCP (the router is not responding)")
	expect(router.Status{}, nil, "")
}
