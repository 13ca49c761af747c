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

	switches switches
}

// play runs steps that are separated by spaces:
//
//	replace      replaces the Pod
//	app:-1+2     sets the Pods behind the Service; see setPodsBehind
//	5s           lets time pass
//	/a=500       is a request. Its outcome may also be "wait", "slow", "abandon" or "maintenance".
//	/N=500       has a URL that is always new
//	POST/a=500   has a body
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
		} else if pods, ok := strings.CutPrefix(step, "app:"); ok {
			s.setPodsBehind(pods)
		} else {
			s.request(step)
		}
		project, _ := s.switches.list(s.now)
		s.SetSwitches(project, s.now)
		s.last = responses.Report{}
		s.AddTo(&s.last, types.NamespacedName{}, s.now)
	}
}

func (s *story) request(step string) {
	url, outcome, _ := strings.Cut(step, "=")
	if url == "/N" {
		url = fmt.Sprint(len(s.keys))
	}
	if s.keys[url] == 0 {
		s.keys[url] = uint64(len(s.keys) + 1)
	}
	isPage := !strings.HasPrefix(url, "POST")
	request := Request{Key: s.keys[url], IsPage: isPage, IsAsset: IsAsset(url), MayHang: isPage}
	attempt, atEntrance := s.log.Begin(request, s.now), s.Entrance().Begin(request, s.now)
	s.now = s.now.Add(100 * time.Millisecond)
	if outcome == "200" && isPage {
		s.MarkBusy()
	}
	switch outcome {
	case "wait":
	case "slow":
		s.now = s.now.Add(25 * time.Second)
		attempt.End(Responded(200, false), s.now)
	case "abandon":
		s.now = s.now.Add(30 * time.Second)
		attempt.End(attempt.Abandoned(s.now), s.now)
	case "maintenance":
		attempt.End(Responded(503, true), s.now)
	default:
		var status int
		_, _ = fmt.Sscan(outcome, &status) // a typo shows in the result
		attempt.End(Responded(status, false), s.now)
		atEntrance.End(Responded(status, false), s.now)
	}
}

func (s *story) summary() string {
	var f *responses.Failure
	if len(s.last.Endpoints) > 0 {
		f = s.last.Endpoints[0].Failure
	}
	switch r := s.last; {
	case f != nil && f.Repeated:
		return fmt.Sprintf("fails: %d for %s", f.Status, f.Duration().Round(10*time.Second))
	case f != nil:
		return "is awaited"
	case len(r.Outages) > 0:
		return "outage"
	case len(r.Endpoints) > 0:
		return "works"
	}
	return "nothing"
}

func checkStories(t *testing.T, stories map[string]struct{ steps, want string }) {
	for name, tc := range stories {
		s := &story{now: time.Now(), keys: map[string]uint64{}}
		if s.play(tc.steps); s.summary() != tc.want {
			t.Errorf("%s: got %q, want %q", name, s.summary(), tc.want)
		}
	}
}

// What the first Pod of a Service has served.
const (
	onePage  = "replace 20*/=200 "
	manyURLs = "replace 5*/=200,/a=200,/b=200,/c=200,/d=200,/e=200,/f=200,/health=200,POST/=200 "
)

func TestP15ReleaseThatCannotServeMostPagesFails(t *testing.T) {
	checkStories(t, map[string]struct{ steps, want string }{
		"the only page":         {onePage + "replace 200*/=500", "fails: 500 for 20s"},
		"on a quiet site":       {onePage + "replace 1m 4*20s,/=500", "fails: 500 for 1m0s"},
		"all but a health page": {manyURLs + "replace 70*/=500,/a=500,/health=200", "fails: 500 for 20s"},
		"its visitors leave":    {onePage + "replace 70*1s,/=500 1h /=500", "fails: 500 for 1h1m20s"},
		"clients give up":       {onePage + "replace 3*/=abandon", "fails: 0 for 1m0s"},
		"the first request":     {onePage + "replace /=500", "is awaited"},
		"a request still waits": {onePage + "replace /=wait 1m", "is awaited"},

		"all but its assets": {
			onePage + "replace /a.js=200 /b.CSS?v2=200 /favicon.ico=200 200*/=500", "fails: 500 for 20s",
		},
		"after a maintenance page":  {onePage + "replace 9*/=maintenance replace 100*/=500", "fails: 500 for 10s"},
		"after another bad release": {onePage + "replace 9*/=500 replace 100*/=500", "fails: 500 for 10s"},
		"the old Pod was cut off":   {onePage + "/=502 replace 100*/=500", "fails: 500 for 10s"},
	})
}

func TestP18ErrorsWithAnotherCauseFailNoRelease(t *testing.T) {
	checkStories(t, map[string]struct{ steps, want string }{
		"a scanner":                  {onePage + "replace 900*/N=500 /=200", "works"},
		"one visitor with one page":  {manyURLs + "replace /=200 900*/a=500", "outage"},
		"one visitor with a form":    {manyURLs + "replace 900*POST/=500", "outage"},
		"a warm-up":                  {onePage + "replace 400*/=502 3*/=200 10s /=200", "works"},
		"one image of several":       {"replace /a.png=200 replace /b.png=200 900*/a.png=500", "outage"},
		"a maintenance page":         {onePage + "replace 900*/=maintenance", "nothing"},
		"a long poll":                {onePage + "/=slow replace /=wait 1m", "nothing"},
		"an outage after a success":  {onePage + "replace /=200 900*/=500", "outage"},
		"an outage before it starts": {onePage + "/=500 replace 900*/=500", "outage"},
		"an outage on other pages": {
			manyURLs + "replace /=200 /a=200 /b=200 200*/c=500,/d=500,/e=500,/f=500", "outage",
		},
		"a warm-up, and later an accident": {onePage + "replace 9*/=502 5m /=500", "fails: 500 for 0s"},
		"a warm-up, and later a slow page": {manyURLs + "replace 9*/=502 59s /a=wait 5s", "fails: 502 for 0s"},
		"a warm-up, and then one bad page": {
			manyURLs + "replace /a=502 /b=502 /c=502 /=200 900*/d=500", "fails: 502 for 0s",
		},
	})
}

func TestP15OtherLastingErrorsAreAnOutage(t *testing.T) {
	checkStories(t, map[string]struct{ steps, want string }{
		"half of the requests fail":     {onePage + "replace 150*/=500,/=200,/=200,/=500", "outage"},
		"half fail, and then none":      {onePage + "replace 50*/=500,/=200 60*/=200", "works"},
		"one of five fails":             {onePage + "replace 150*/=500,/=200,/=200,/=200,/=200", "works"},
		"the only POST fails":           {manyURLs + "replace 300*/=200,POST/=500", "outage"},
		"nobody asks for it any more":   {manyURLs + "replace /=200 9*/a=500 1m /=200", "works"},
		"URLs do not repeat":            {"replace 20*/N=200 replace 600*/N=500", "outage"},
		"the first release fails later": {onePage + "100*/=500", "outage"},
		"the first release never works": {"replace 100*/=500", "outage"},
		"the first release recovers":    {"replace 9*/=500 20*/=200", "works"},
		"some URLs have never worked":   {onePage + "50*/a=500,/b=500,/c=500", "nothing"},
	})
}
