package alerts

import (
	"fmt"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

const (
	down, degraded, progressing = health.Down, health.Degraded, health.Progressing
	// longEnough lets an alert fire or resolve with the default delays.
	longEnough = 2 * time.Minute
)

func TestAlertWaitsFiresOnceAndResolves(t *testing.T) {
	inCluster(t, sendTo(jsonReceiver("ops")), func(f *fixture) {
		f.set(check("shop/web", down, "shop/db"), check("shop/db", down))
		f.wait(55 * time.Second)
		f.expect("ops")
		f.wait(10 * time.Second)
		fired := f.expect("ops", "firing critical: shop/web → shop/db")
		version := f.store.View().Version
		f.wait(30 * time.Minute)
		if f.store.View().Version != version {
			f.t.Error("the store was written although nothing has changed")
		}
		f.set()
		f.wait(55 * time.Second)
		f.expect("ops")
		f.wait(10 * time.Second)
		resolved := f.expect("ops", "resolved critical: shop/web → shop/db")
		if fired[0].ID != resolved[0].ID || state.Len[*object.AlertRecord](f.store.View()) > 0 {
			f.t.Errorf("fired %+v, resolved %+v; want the same ID, and no record left", fired, resolved)
		}
	})
}

func TestAlertFollowsItsSubjects(t *testing.T) {
	type phase struct {
		checks []health.Check
		lasts  time.Duration // 0 is longEnough
		told   []string
	}
	is := func(checks ...health.Check) []health.Check { return checks }
	told := func(lines ...string) []string { return lines }
	web, db := check("a/web", down), check("a/db", down)
	webByDB, node := check("a/web", down, "a/db"), check("n1", down)
	for name, phases := range map[string][]phase{
		"rollouts and suspensions are no alerts": {
			{checks: is(check("a/web", progressing), check("n1", health.Suspended))},
		},
		"short failures are no alerts": {
			{checks: is(web), lasts: 40 * time.Second}, {lasts: 5 * time.Second},
			{checks: is(web), lasts: 40 * time.Second}, {},
		},
		"a short recovery is not told": {
			{checks: is(web), told: told("firing critical: a/web")},
			{lasts: 40 * time.Second}, {checks: is(web), lasts: 5 * time.Second}, {lasts: 40 * time.Second},
			{checks: is(web)},
		},
		"an escalation is told once": {
			{checks: is(check("a/web", degraded)), told: told("firing warning: a/web")},
			{checks: is(web), told: told("firing critical: a/web")},
			{checks: is(check("a/web", degraded))}, {checks: is(web)},
			{told: told("resolved critical: a/web")},
		},
		"the cause recovers first": {
			{checks: is(webByDB, db), told: told("firing critical: a/web → a/db")},
			{checks: is(web)}, {checks: is(check("a/web", progressing))},
			{told: told("resolved critical: a/web → a/db")},
		},
		"the node is blamed later": {
			{checks: is(web), told: told("firing critical: a/web")},
			{checks: is(check("a/web", down, "n1"), node)}, {checks: is(node)},
			{told: told("resolved critical: a/web")},
		},
		"a moving cause does not restart the wait": {
			{checks: is(web), lasts: 40 * time.Second},
			{checks: is(webByDB, db), lasts: 40 * time.Second, told: told("firing critical: a/web → a/db")},
		},
		"merged alerts escalate once, and both resolve": {
			{checks: is(check("a/db", degraded)), told: told("firing warning: a/db")},
			{checks: is(check("a/db", degraded), web), told: told("firing critical: a/web")},
			{checks: is(webByDB, db)},
			{told: told("resolved warning: a/db", "resolved critical: a/web")},
		},
		"a second cause has its own alert": {
			{checks: is(webByDB, db), told: told("firing critical: a/web → a/db")},
			{
				checks: is(check("a/web", down, "a/cache"), check("a/cache", down), db),
				told:   told("firing critical: a/web → a/cache"),
			},
			{checks: is(db), told: told("resolved critical: a/web → a/cache")},
		},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, sendTo(jsonReceiver("ops")), func(f *fixture) {
				for _, p := range phases {
					if f.set(p.checks...); p.lasts == 0 {
						p.lasts = longEnough
					}
					f.wait(p.lasts)
					f.expect("ops", p.told...)
				}
			})
		})
	}
}

func TestStormBecomesFewMessages(t *testing.T) {
	inCluster(t, sendTo(jsonReceiver("ops")), func(f *fixture) {
		var checks []health.Check
		for i := range 3 * maxAlerts {
			if checks = append(checks, check(fmt.Sprint("a/web", i), down)); i%30 == 29 {
				f.set(checks...)
				f.wait(time.Second)
			}
		}
		for _, status := range []string{"firing", "resolved"} {
			f.wait(longEnough)
			payloads, reasons := f.payloads("ops"), map[string]int{}
			for _, p := range payloads {
				for _, a := range p.Alerts {
					reasons[a.Status+" "+a.Reason]++
				}
			}
			want := map[string]int{status + " Broken": maxAlerts, status + " TooManyProblems": 1}
			if len(payloads) > 2 || fmt.Sprint(reasons) != fmt.Sprint(want) {
				f.t.Errorf("%d messages with %v, want at most 2 with %v", len(payloads), reasons, want)
			}
			f.set()
		}
	})
}

func TestRouteBySeverity(t *testing.T) {
	ops, team := jsonReceiver("ops"), jsonReceiver("team")
	ops.Severities, team.Severities = []string{"critical"}, []string{"warning"}
	inCluster(t, sendTo(ops, team), func(f *fixture) {
		for _, s := range []health.State{degraded, down, degraded} {
			f.set(check("a/web", s))
			f.wait(longEnough)
		}
		f.expect("ops", "firing critical: a/web")
		f.expect("team", "firing warning: a/web")
		f.set()
		f.wait(longEnough)
		f.expect("ops", "resolved critical: a/web")
		f.expect("team", "resolved warning: a/web")
	})
}

func TestP14RouteSeesOnlyItsNamespaces(t *testing.T) {
	team := jsonReceiver("team")
	team.Namespaces = []string{"shop", "blog"}
	inCluster(t, sendTo(team), func(f *fixture) {
		f.set(check("shop/web", down, "bank/db"), check("bank/db", down, "n1"), check("n1", down),
			check("blog/web", down))
		f.wait(longEnough)
		f.expect("team", "firing critical: blog/web", "firing critical: shop/web")
		f.configure(func(s *object.AlertsSpec) { s.Receivers[0].Namespaces = []string{"shop", "blog", "new"} })
		f.wait(longEnough)
		f.expect("team")
		f.configure(func(s *object.AlertsSpec) { s.Receivers[0].Namespaces = []string{"new"} })
		f.wait(longEnough)
		f.expect("team") // neither a false resolution, nor a text about a namespace that it has lost
	})
}

func TestSilenceDelaysAlertsUntilItEnds(t *testing.T) {
	inCluster(t, sendTo(jsonReceiver("ops")), func(f *fixture) {
		f.set(check("a/old", down))
		f.wait(longEnough)
		f.expect("ops", "firing critical: a/old")
		until := new(metav1.NewTime(time.Now().Add(10 * time.Minute)))
		f.configure(func(s *object.AlertsSpec) {
			s.Silences = []object.AlertSilence{{Namespace: "a", Until: until}, {Kind: "Node", Name: "n1", Until: until}}
		})
		f.set(check("b/web", down, "n1"), check("n1", down), check("n2", down), check("a/brief", down))
		f.wait(longEnough)
		f.expect("ops", "resolved critical: a/old", "firing warning: n2")
		var statuses []string
		for _, p := range f.service.Status().Problems {
			statuses = append(statuses, p.Subject+" "+p.Status)
		}
		if got := fmt.Sprint(statuses); got != "[Node n1 silenced Deployment a/brief silenced Node n2 firing]" {
			f.t.Errorf("status: %s", got)
		}
		f.set(check("b/web", down, "n1"), check("n1", down), check("n2", down))
		f.wait(8*time.Minute + longEnough)
		f.expect("ops", "firing critical: b/web → n1")
	})
}

func TestAlertLinksToItsLog(t *testing.T) {
	inCluster(t, sendTo(jsonReceiver("ops")), func(f *fixture) {
		server := &object.Server{ObjectMeta: metav1.ObjectMeta{Name: "s1"}}
		server.Spec.UIURL = "https://ui.example.com/ui/"
		statetest.Put(f.t, f.store, server)
		web := check("a/web", down)
		web.Steps[0].Command = "mainstay logs web-1"
		web.Steps[0].Log = &health.Log{Namespace: "a", Pod: "web-1", Container: "app", Previous: true}
		f.set(web)
		f.wait(longEnough)
		got := f.expect("ops", "firing critical: a/web")[0]
		page := server.Spec.UIURL + "#/finding/" + locked(f, &f.checks).Report(nil).Findings[0].ID
		log := server.Spec.UIURL + "#/logs?container=app&namespace=a&pod=web-1&previous=true"
		if got.Command != "mainstay logs web-1" || got.URL != page || got.LogURL != log {
			f.t.Errorf("got %+v, want the command, %s and %s", got, page, log)
		}
	})
}

func TestQueueDropsOnlyAlertsThatAreOver(t *testing.T) {
	ended := &metav1.Time{}
	r := object.AlertRecordSpec{Sending: 1}
	r.Queue = []object.Alert{{ID: "sending"}, {ID: "sending", EndsAt: ended}, {ID: "firing"}}
	for i := range maxQueue {
		r.Queue = append(r.Queue, object.Alert{ID: fmt.Sprint(i)}, object.Alert{ID: fmt.Sprint(i), EndsAt: ended})
	}
	trimQueue(&r)
	kept := []string{r.Queue[0].ID, r.Queue[1].ID, r.Queue[2].ID, r.Queue[3].ID}
	want := fmt.Sprintf("[sending sending firing %d]", r.Dropped)
	if len(r.Queue) > maxQueue || len(r.Queue)+2*r.Dropped != 3+2*maxQueue || fmt.Sprint(kept) != want {
		t.Errorf("%d queued, %d dropped, beginning with %v", len(r.Queue), r.Dropped, kept)
	}
}

func TestAlertDelayBeginsAfterPlannedStopOfDependency(t *testing.T) {
	inCluster(t, sendTo(jsonReceiver("ops")), func(f *fixture) {
		stopped := check("shop/db", progressing)
		stopped.Reason = "StoppedForVolumeTask"
		f.set(check("shop/web", down, "shop/db"), stopped)
		f.wait(50 * time.Second)
		f.set(check("shop/web", down))
		f.wait(50 * time.Second)
		f.expect("ops")
		f.wait(longEnough)
		f.expect("ops", "firing critical: shop/web")
	})
}

func TestVisitorsCannotCauseAnAlert(t *testing.T) {
	inCluster(t, sendTo(jsonReceiver("ops")), func(f *fixture) {
		f.set(health.RedirectLoop(health.Ref{Kind: "Ingress", Name: "web", Host: "example.com"}, time.Now()))
		f.wait(time.Hour)
		f.expect("ops")
	})
}

func TestProblemCountsOnlyUntilItsRecovery(t *testing.T) {
	inCluster(t, sendTo(jsonReceiver("ops")), func(f *fixture) {
		db, web := check("a/db", down), check("a/web", down, "a/db")
		f.set(db, web)
		f.wait(25 * time.Second)
		db.RecoveredAt, web.Advisory = time.Now(), true
		f.set(db, web)
		f.wait(longEnough)
		f.expect("ops")
		db.RecoveredAt = time.Now() // it has failed again, too briefly to be seen
		f.set(db, web)
		f.wait(5 * time.Second)
		f.expect("ops", "firing critical: a/web → a/db")
	})
}

func TestWarningFollowsItsNodeWhenThatDies(t *testing.T) {
	inCluster(t, sendTo(jsonReceiver("ops")), func(f *fixture) {
		full, dead := check("n1", degraded), check("n1", down)
		full.Reason, dead.Reason = "DiskPressure", "NodeNotReady"
		f.set(full)
		f.wait(longEnough)
		first := f.expect("ops", "firing warning: n1")[0]
		expectUpdate := func(line string, checks ...health.Check) {
			f.set(checks...)
			f.wait(longEnough)
			if got := f.expect("ops", line)[0]; got.ID != first.ID || got.Reason != dead.Reason {
				f.t.Errorf("%+v is followed by %+v", first, got)
			}
		}
		expectUpdate("firing warning: n1", dead)
		expectUpdate("firing critical: a/db → n1", dead, check("a/db", down, "n1"))
		expectUpdate("resolved critical: a/db → n1")
	})
}
