package router

import (
	"fmt"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
)

// replayBackend starts an endpoint that responds with the status that a request's header asks for.
func replayBackend(t *testing.T) netip.AddrPort {
	return startBackend(t, func(w http.ResponseWriter, r *http.Request) {
		status, isMaintenance := strings.CutSuffix(r.Header.Get("Want"), "+Retry-After")
		if isMaintenance {
			w.Header().Set("Retry-After", "60")
		}
		code, _ := strconv.Atoi(status)
		w.WriteHeader(code)
	})
}

// replay sends requests of the form [METHOD:]PATH=STATUS, separated by spaces.
func (s *testRouter) replay(requests string) {
	for text := range strings.FieldsSeq(requests) {
		text, status, _ := strings.Cut(text, "=")
		method, path, hasMethod := strings.Cut(text, ":")
		if !hasMethod {
			method, path = http.MethodGet, text
		}
		request := s.request(method, "shop.test"+path, "")
		request.Header.Set("Want", status)
		s.do(request)
	}
}

// newReleaseRouter returns a router whose only endpoint has got some requests.
func newReleaseRouter(t *testing.T, requests string) *testRouter {
	s := newTestRouter(t)
	s.Apply(&Update{
		Hosts:    []ingress.Host{s.host("shop.test", prefixRule("web", "/"))},
		Services: []Service{serviceAt("web", replayBackend(t))},
	})
	s.replay(requests)
	return s
}

// replace stops the only endpoint, and then starts another.
func (s *testRouter) replace(next netip.AddrPort) {
	s.Apply(&Update{Services: []Service{serviceAt("web")}})
	s.Apply(&Update{Services: []Service{serviceAt("web", next)}})
}

func summaryOf(report responses.Report) string {
	switch {
	case len(report.Endpoints) == 0:
		return "nothing"
	case report.Endpoints[0].Failure == nil:
		return "works"
	case report.Endpoints[0].Failure.Repeated:
		return fmt.Sprint("keeps failing with ", report.Endpoints[0].Failure.Status)
	}
	return fmt.Sprint("has failed with ", report.Endpoints[0].Failure.Status)
}

func TestP15NewEndpointIsComparedWithItsPredecessor(t *testing.T) {
	const before = "/=200 /=200 /a=200 /b=302 /c=200 POST:/order=201 /boom=500 /gone=404 /flaky=200 /flaky=500"
	const others = " /a=200 /b=302 /c=200 "
	thrice := func(requests string) string { return strings.Repeat(requests+" ", 3) }
	for name, tc := range map[string]struct{ requests, want string }{
		"too few requests":               {"/=200", "nothing"},
		"the same responses":             {others, "works"},
		"the first request fails":        {"/=500", "has failed with 500"},
		"the only page fails":            {thrice("/=500"), "keeps failing with 500"},
		"it recovers":                    {thrice("/=500") + thrice("/=200"), "works"},
		"most pages fail":                {"/=502 /a=502 /b=502 /c=200", "keeps failing with 502"},
		"it fails later":                 {others + "/=200 /a=500 /b=500 /a=500", "works"},
		"a visitor repeats a broken URL": {others + thrice(thrice("/=500")), "works"},
		"a visitor repeats a bad order":  {thrice("POST:/order=500"), "nothing"},
		"it has always failed":           {thrice("/boom=500 /flaky=500 /gone=500"), "nothing"},
		"nobody has asked for it before": {thrice("/new=500 /?x=500 /a/b=500"), "nothing"},
		"pages were removed":             {thrice("/=404 /a=410"), "nothing"},
		"a maintenance page":             {thrice("/=503+Retry-After /a=503+Retry-After"), "nothing"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newReleaseRouter(t, before)
			s.replace(replayBackend(t))
			s.replay(tc.requests)
			if got := summaryOf(s.Responses(time.Now())); got != tc.want {
				t.Errorf("got %q, want %q", got, tc.want)
			}
		})
	}
}

func TestP15EndpointThatFailsIsNoMeasureForItsSuccessor(t *testing.T) {
	s := newReleaseRouter(t, "/=200")
	for range 3 { // as if it restarted
		s.replace(replayBackend(t))
		s.replay("/=500 /=500 /=500")
		if got := summaryOf(s.Responses(time.Now())); got != "keeps failing with 500" {
			t.Fatalf("got %q", got)
		}
	}
}

func TestP15RequestThatHangsIsAFailure(t *testing.T) {
	s := newReleaseRouter(t, "/=200")
	arrived, release, done := make(chan struct{}), make(chan struct{}), make(chan struct{})
	s.replace(startBackend(t, func(http.ResponseWriter, *http.Request) {
		close(arrived)
		<-release
	}))
	go func() {
		defer close(done)
		s.replay("/=200")
	}()
	<-arrived
	if got := summaryOf(s.Responses(time.Now().Add(time.Hour))); got != "has failed with 0" {
		t.Errorf("while it hangs: got %q", got)
	}
	close(release)
	<-done
	if got := summaryOf(s.Responses(time.Now().Add(time.Hour))); got != "works" {
		t.Errorf("after its response: got %q", got)
	}
}

func TestServiceIsBusyForSomeTimeAfterItsRequests(t *testing.T) {
	s, now := newReleaseRouter(t, "/=200 /=200 /=200"), time.Now()
	for i, want := range []int{1, 1, 0} {
		if got := s.Responses(now.Add(time.Duration(i) * time.Minute / 2)).Busy; len(got) != want {
			t.Errorf("at check %d, the busy Services are %v", i, got)
		}
	}
}
