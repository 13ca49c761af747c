package responselog

import (
	"net/netip"
	"reflect"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object/responses"
)

func TestLogIsBounded(t *testing.T) {
	log := NewLog(netip.Addr{})
	for i := range 10 * maxLoggedURLs {
		log.Begin(Request{Key: uint64(i)}, time.Time{})
	}
	if len(log.urls) != maxLoggedURLs {
		t.Errorf("the log has %d URLs", len(log.urls))
	}
}

func TestCombinedReportHasEachFactOnceAndFailuresFirst(t *testing.T) {
	works := responses.Endpoint{Service: "a", Address: netip.MustParseAddr("10.0.0.1")}
	fails := responses.Endpoint{Service: "b", Failure: &responses.Failure{Since: time.Unix(1, 0)}}
	got := combine([]responses.Report{
		{Serving: []string{"b", "a"}, Busy: []string{"a"}, Endpoints: []responses.Endpoint{works}},
		{Serving: []string{"a"}, Busy: []string{"a"}, Endpoints: []responses.Endpoint{works, fails}},
	}, nil)
	want := responses.Report{
		Serving:   []string{"a", "b"},
		Busy:      []string{"a"},
		Endpoints: []responses.Endpoint{fails, works},
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v", got)
	}
}
