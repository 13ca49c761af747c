package responselog

import (
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/responses"
)

// story is a Service with one Pod, on a clock that each request advances by a tenth of a second.
type story struct {
	Service
	log  *Log
	now  time.Time
	keys map[string]uint64
	last responses.Report
}

// play runs steps that are separated by spaces:
//
//	replace      replaces the Pod
//	5s           lets time pass
//	/a=500       is a request. Its outcome may also be "wait", "abandon" or "maintenance". The URL /N is always new.
//	/a=500@2     is one of another client
//	3*A,B        repeats steps
func (s *story) play(steps string) {
	for step := range strings.FieldsSeq(steps) {
		var count int
		var repeated string
		if _, err := fmt.Sscanf(step, "%d*%s", &count, &repeated); err == nil {
			s.play(strings.Repeat(strings.ReplaceAll(repeated, ",", " ")+" ", count))
		} else if pause, err := time.ParseDuration(step); err == nil {
			s.now = s.now.Add(pause)
		} else if step == "replace" {
			s.log = NewLog(netip.Addr{})
			s.SetEndpoints([]*Log{s.log}, s.now)
		} else {
			s.request(step)
		}
		s.last = responses.Report{}
		s.AddTo(&s.last, types.NamespacedName{}, s.now)
	}
}

func (s *story) request(step string) {
	step, client, _ := strings.Cut(step, "@")
	url, outcome, _ := strings.Cut(step, "=")
	if url == "/N" {
		url = fmt.Sprint(len(s.keys))
	}
	if s.keys[url] == 0 {
		s.keys[url] = uint64(len(s.keys) + 1)
	}
	request := Request{Key: s.keys[url], IsRead: true, MayHang: true, Client: netip.MustParseAddr("192.0.2.1" + client)}
	attempt := s.log.Begin(request, s.now)
	s.now = s.now.Add(100 * time.Millisecond)
	switch outcome {
	case "wait":
	case "abandon":
		s.now = s.now.Add(30 * time.Second)
		attempt.End(attempt.Abandoned(s.now), s.now)
	case "maintenance":
		attempt.End(Responded(503, true), s.now)
	default:
		var status int
		_, _ = fmt.Sscan(outcome, &status) // a typo shows in the result
		attempt.End(Responded(status, false), s.now)
	}
}

func (s *story) summary() string {
	describe := func(what string, f *responses.Failure) string {
		if f.MayRecover && what == "fails" {
			what = "may recover"
		}
		return fmt.Sprintf("%s: %d for %s", what, f.Status, f.Last.Sub(f.Since).Round(10*time.Second))
	}
	switch r := s.last; {
	case len(r.Endpoints) > 0 && r.Endpoints[0].Failure != nil:
		return describe("fails", r.Endpoints[0].Failure)
	case len(r.Outages) > 0:
		return describe("outage", r.Outages[0].Failure)
	case len(r.Endpoints) > 0:
		return "works"
	}
	return "nothing"
}

func TestP15ReleasesAreComparedOverTime(t *testing.T) {
	const page, feed = "replace 20*/=200 ", "replace 20*/N=200,/health=200 "
	for name, tc := range map[string]struct{ steps, want string }{
		"nine of ten fail": {page + "replace 20*/=500,/=500,/=500,/=500,/=500,/=500,/=500,/=500,/=500,/=200",
			"may recover: 500 for 20s"},
		"half of them fail":        {page + "replace 150*/=500,/=200,/=200,/=500", "may recover: 500 for 1m0s"},
		"half fail, and then none": {page + "replace 50*/=500,/=200 40*/=200", "works"},
		"one of five fails":        {page + "replace 150*/=500,/=200,/=200,/=200,/=200", "works"},
		"half have long failed": {"replace 50*/=500,/=200 1h 50*/=500,/=200 replace 50*/=500,/=200",
			"outage: 500 for 10s"},
		"a burst, then as many succeed":  {page + "replace 20*/=500 20*/=200", "works"},
		"only one visitor fails":         {page + "replace 1m 50*/=500,/=500,/=500,/=200@2", "works"},
		"a burst, then one success":      {page + "replace 50*/=500 /=200 10s", "works"},
		"a burst, and later an accident": {page + "replace 50*/=500 /=200 1m /=500", "fails: 500 for 0s"},
		"it fails later":                 {page + "replace 9*/=200 100*/=500", "may recover: 500 for 10s"},

		"after a maintenance page": {page + "replace 9*/=maintenance replace 100*/=500", "fails: 500 for 10s"},
		"after one that exempts a URL": {page + "replace /health=200 9*/=maintenance replace 100*/=500",
			"fails: 500 for 10s"},
		"the old Pod has just lost its database": {page + "50*/=500 replace 100*/=500", "may recover: 500 for 10s"},
		"the old Pod has long failed":            {page + "50*/=500 1h replace 100*/=500", "outage: 500 for 10s"},
		"the first release fails later":          {page + "100*/=500", "outage: 500 for 10s"},
		"the first release never works":          {"replace 100*/=500", "outage: 500 for 10s"},
		"the first release recovers":             {"replace 9*/=500 9*/=200", "works"},
		"one URL has never worked":               {page + "50*/a=500,/b=500,/c=500", "nothing"},

		"URLs do not repeat":              {feed + "replace 600*/N=500", "fails: 500 for 1m0s"},
		"the first of them fails":         {feed + "replace /N=500", "fails: 500 for 0s"},
		"beside one that does, and works": {feed + "replace 50*/N=500,/health=200", "may recover: 500 for 10s"},
		"a visitor's URLs fail":           {feed + "replace 1m 20*/N=500,/N=500,/N=500,/N=200", "works"},
		"only a visitor's do not repeat":  {page + "replace /=200 1m 100*/N=500", "nothing"},

		"it hangs from the start":     {page + "replace /=wait 1m", "fails: 0 for 1m0s"},
		"a long poll goes quiet":      {page + "replace /=200 /=wait 1m", "nothing"},
		"it hangs, and clients leave": {page + "replace 9*/=200 3*/=abandon", "may recover: 0 for 1m30s"},
	} {
		s := &story{now: time.Now(), keys: map[string]uint64{}}
		if s.play(tc.steps); s.summary() != tc.want {
			t.Errorf("%s: got %q, want %q", name, s.summary(), tc.want)
		}
	}
}
