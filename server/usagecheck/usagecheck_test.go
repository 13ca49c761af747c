package usagecheck

import (
	"context"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/usage"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

var (
	site = health.Ref{Kind: "Ingress", Namespace: "shop", Name: "site", Host: "*"}
	data = health.Ref{Kind: "PersistentVolumeClaim", Namespace: "shop", Name: "data"}
)

func newStore(t *testing.T, objects ...object.Object) *state.Store {
	return statetest.Run(t, state.New(statetest.Schema(), time.Now), objects...)
}

func siteObjects() []object.Object {
	ing := &networkingv1.Ingress{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "site"}}
	ing.Spec.DefaultBackend = &networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: "web"}}
	return append(tiers(), ing, &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "n1"}})
}

// Each letter is one report. A digit n is 10 requests of which n fail, X is 10 that all fail, and q is one request that
// fails. "." has no requests, and "_" is a report that never arrives. At O and P all requests fail for lack of a Pod,
// and the host's own check is Down or Progressing. p is like P, but a Pod sends the errors. L is a change of leader.
// B and b are like X, while the database is Down or stopped as planned. s is one request that succeeds.
// The result has the host's state after each letter: "-" for Healthy, d for Degraded and D for Down.
func TestHostErrors(t *testing.T) {
	many := strings.Repeat
	letters := map[health.State]string{"": "-", health.Degraded: "d", health.Down: "D"}
	for name, tc := range map[string]struct{ reports, want string }{
		"stray errors":         {"010001000100q", "-------------"},
		"one burst":            {"00XX0000000", "-----------"},
		"a quiet host":         {many("q", 20), many("-", 19) + "D"},
		"too few requests":     {many("q.", 40), many("--", 40)},
		"some fail":            {"0333" + many("0", 8), "---d" + "dddddd--"},
		"all fail":             {"0XXXX" + many("0", 8), "---DD" + "DDDddd--"},
		"around the threshold": {"11111010101010", "----dddddddddd"},
		"gets worse":           {"333XXX", "--dddD"},
		"traffic stops":        {"XXX" + many(".", 31), "--D" + many("D", 29) + "--"},
		"outage with an alert": {"0XXOOOXX0000", many("-", 12)},
		"errors after outage":  {"OOXXXXX", "------D"},
		"first start":          {"PPPPP000", "--------"},
		"beside a paused path": {"ppp", "--D"},
		"node stops reporting": {"XXX" + many("_", 40), "--D" + many("D", 40)},
		"quiet recovery":       {"XXXs......q", "--DDDDDDD--"},
		"quiet after some":     {"333s......ssss", "--ddddddddddd-"},
		"errors are over":      {many("q", 15) + "00", many("-", 17)},
		"its cause recovers":   {"BBBX...", "--D----"},
		"another cause stays":  {"BBBXXXXXX", "--D-----D"},
		"planned stop":         {"bbbbbXXX..", "----------"},
		"stop during errors":   {"XXXbbX", "--DDDD"},
		"new leader":           {"XXXL__XXX", "--DDDDDDD"},
		"new leader, all well": {"XXXL" + many("0", 7), "--DD" + "DDDDD--"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				view := newStore(t, siteObjects()...).View()
				c := newChecker(&usage.Table{}, nil, time.Now())
				got := ""
				for _, letter := range tc.reports {
					time.Sleep(usage.ReportInterval)
					if letter == 'L' {
						c = newChecker(&usage.Table{}, c.sorted(), time.Now())
					}
					c.update(view, receive(c.table, letter), ownCheck(letter), time.Now())
					got += letters[c.failing[site].State]
				}
				if got != tc.want {
					t.Errorf("\nreports %s\ngot     %s\nwant    %s", tc.reports, got, tc.want)
				}
			})
		})
	}
}

func TestHostRecoversWithItsFirstGoodReport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		view := newStore(t, siteObjects()...).View()
		c := newChecker(&usage.Table{}, nil, time.Now())
		got := "" // the number of reports since the recovery
		for _, letter := range "XXX.00.30" {
			time.Sleep(usage.ReportInterval)
			c.update(view, receive(c.table, letter), ownCheck(letter), time.Now())
			if at := c.failing[site].RecoveredAt; at.IsZero() {
				got += "-"
			} else {
				got += strconv.Itoa(int(time.Since(at) / usage.ReportInterval))
			}
		}
		if want := "----012-0"; got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	})
}

func receive(table *usage.Table, letter rune) []*usage.Report {
	t := usage.Traffic{Port: 80, Requests: 10, Errors: 10}
	t.Subject = usage.Subject{Kind: site.Kind, Namespace: site.Namespace, Name: site.Name}
	t.Host = site.Host
	switch letter {
	case '_', 'L':
		return nil
	case '.':
		t.Requests, t.Errors = 0, 0
	case 'q':
		t.Requests, t.Errors = 1, 1
	case 'O', 'P':
		t.Unrouted = 10
	case 's':
		t.Requests, t.Errors = 1, 0
	case 'X', 'p', 'B', 'b':
	default:
		t.Errors = uint64(letter - '0')
	}
	report := &usage.Report{Node: "n1", Traffic: []usage.Traffic{t}}
	table.Put(report)
	return []*usage.Report{report}
}

func ownCheck(letter rune) *health.Checks {
	if s, ok := map[rune]health.State{'B': health.Down, 'b': health.Progressing}[letter]; ok {
		return health.NewChecks("", time.Time{}, health.Check{Subject: database, State: s})
	}
	s, ok := map[rune]health.State{'O': health.Down, 'P': health.Progressing, 'p': health.Progressing}[letter]
	if !ok {
		return health.NewChecks("", time.Time{})
	}
	return health.NewChecks("", time.Time{}, health.Check{Subject: site, State: s})
}

func TestFailingHostNamesItsServicesUntilItIsRemoved(t *testing.T) {
	now := time.Now()
	c := newChecker(&usage.Table{}, nil, now)
	view := newStore(t, siteObjects()...).View()
	for range 3 {
		now = now.Add(usage.ReportInterval)
		c.update(view, receive(c.table, 'X'), ownCheck('X'), now)
	}
	want := []health.Ref{{Kind: "Service", Namespace: "shop", Name: "web"}}
	if got := c.failing[site]; !slices.Equal(got.DependsOn, want) {
		t.Errorf("got %+v", got)
	}
	for _, c := range []*checker{newChecker(c.table, c.sorted(), now), c} {
		if c.update(newStore(t).View(), nil, ownCheck('X'), now); len(c.failing) > 0 {
			t.Errorf("without the Ingress: %+v", c.failing)
		}
	}
}

func TestRedirectLoopIsAnAdvisoryUntilItEnds(t *testing.T) {
	now := time.Now()
	c := newChecker(&usage.Table{}, nil, now)
	view := newStore(t, siteObjects()...).View()
	report := func(loops uint64) []health.Check {
		reports := receive(c.table, '.')
		reports[0].Traffic[0].RedirectLoops = loops
		c.update(view, reports, ownCheck('.'), now)
		return c.sorted()
	}
	if got := report(1); len(got) > 0 {
		t.Errorf("after one request: %+v", got)
	}
	c = newChecker(c.table, report(20), now) // a new leader
	if got := report(0); len(got) != 1 || got[0].Reason != health.ReasonRedirectLoop || !got[0].Advisory {
		t.Errorf("after a loop: %+v", got)
	}
	now = now.Add(2 * loopMemory)
	if got := report(0); len(got) > 0 {
		t.Errorf("much later: %+v", got)
	}
}

// lead runs a term until stop is called.
func lead(t *testing.T, store *state.Store, monitor *health.Monitor) (table *usage.Table, stop func()) {
	table = &usage.Table{}
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- Run(ctx, store, table, monitor, slog.New(slog.DiscardHandler)) }()
	return table, func() { cancel(); <-done }
}

func TestP15FullVolumeStaysDownUntilItHasSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data", UID: "c"}}
		claim.Spec.VolumeName, claim.Status.Phase = "pv", corev1.ClaimBound
		volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "pv"}}
		volume.Spec.ClaimRef = &corev1.ObjectReference{Namespace: "shop", Name: "data", UID: "c"}
		store := newStore(t, claim, volume)
		monitor := health.NewMonitor(store)
		table, stop := lead(t, store, monitor)
		defer func() { stop() }()
		expect := func(when string, after time.Duration, want health.State) {
			t.Helper()
			time.Sleep(after + minPause/10) // off the loop's own ticks
			if got := monitor.Current().StateOf(data); got != want {
				t.Errorf("%s: %s, want %s", when, got, want)
			}
		}
		report := func(free uint64) {
			used := usage.Volume{Name: "pv", Bytes: usage.Space{Used: (100 - free) << 20, Available: free << 20}}
			table.Put(&usage.Report{Node: "n1", Volumes: []usage.Volume{used}})
		}
		report(8)
		expect("nearly full", minPause, health.Degraded)
		report(0)
		expect("full", minPause, health.Down)
		expect("without reports", time.Hour, health.Down)
		stop()
		table, stop = lead(t, store, monitor)
		expect("under a new leader", time.Hour, health.Down)
		report(0)
		expect("still full", minPause, health.Down)
		wantEvents(t, store, "VolumeFull", "VolumeNearlyFull")
		report(50)
		expect("with space", minPause, health.Healthy)
		report(0)
		expect("full again", minPause, health.Down)
		statetest.Update(t, store, func(tx *state.Txn) { tx.Delete(boundClaim(tx, data)) })
		expect("without the claim", 2*usage.ReportInterval, health.Healthy)
	})
}

func wantEvents(t *testing.T, store *state.Store, want ...string) {
	t.Helper()
	var got []string
	for e := range state.List[*corev1.Event](store.View(), "shop") {
		got = append(got, slices.Repeat([]string{e.Reason}, int(e.Count))...)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		t.Errorf("events %q, want %q", got, want)
	}
}
