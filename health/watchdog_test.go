package health

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// watched is a leader whose work is judged every ten seconds.
type watched struct {
	Watchdog
	t        *testing.T
	promised []Work
	checks   []Check
}

var polling = PollingRepository("", time.Minute)

// expectAfter expects one check with a text, or none if text is "".
func (w *watched) expectAfter(d time.Duration, text string) {
	w.t.Helper()
	const interval = 10 * time.Second
	for range d / interval {
		time.Sleep(interval)
		w.checks = w.Judge(w.promised, w.checks)
	}
	isReported := len(w.checks) == 1 && strings.Contains(w.checks[0].Steps[0].Text, text)
	if text == "" && len(w.checks) > 0 || text != "" && !isReported {
		w.t.Fatalf("the checks are %+v, want %q", w.checks, text)
	}
}

func TestP15WatchdogJudgesByTheLastSuccess(t *testing.T) {
	for name, test := range map[string]func(*watched){
		"never runs": func(w *watched) {
			w.expectAfter(6*time.Minute, "")
			w.expectAfter(time.Minute, "polling the repository has not succeeded since 2000-01-01T00:00:10Z: it hangs")
			w.Report(polling, nil)
			w.expectAfter(time.Minute, "")
		},
		"slow attempt": func(w *watched) {
			w.Begin(polling)
			w.expectAfter(31*time.Minute, "")
			w.expectAfter(time.Minute, "it hangs")
		},
		"attempt that begins before the promise": func(w *watched) {
			w.promised = nil
			w.Begin(polling)
			w.expectAfter(time.Hour, "")
			w.promised = []Work{polling}
			w.expectAfter(30*time.Minute, "")
		},
		"attempts that time out without a pause": func(w *watched) {
			for range 7 {
				w.Begin(polling)
				w.expectAfter(time.Minute, "")
				w.Report(polling, errors.New("timed out"))
			}
			w.Begin(polling)
			w.expectAfter(time.Minute, "timed out")
		},
		"turned off and on": func(w *watched) {
			w.expectAfter(time.Hour, "it hangs")
			w.promised = nil
			w.expectAfter(time.Minute, "")
			w.promised = []Work{polling}
			w.expectAfter(6*time.Minute, "")
		},
		"frozen process": func(w *watched) {
			w.Report(polling, nil)
			time.Sleep(time.Hour)
			w.expectAfter(6*time.Minute, "")
		},
		"new leader": func(w *watched) {
			w.expectAfter(time.Hour, "it hangs")
			w.Report(polling, nil)
			w.Reset()
			w.expectAfter(time.Minute, "it hangs")
			w.Report(polling, nil)
			w.expectAfter(time.Minute, "")
		},
		"one check for a subject": func(w *watched) {
			w.promised = append(w.promised, PollingRepository("blog", 0), PollingRepository("wiki", 0))
			w.expectAfter(6*time.Minute, "the repository of blog")
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { test(&watched{t: t, promised: []Work{polling}}) })
		})
	}
}

func TestP15OverdueWorkIsNotHiddenByATokenThatExpires(t *testing.T) {
	inShopTest(t, func(t *testing.T, s *shop) {
		now := time.Now()
		s.monitor.Observe("forge", JudgeForge(Forge{TokenSeen: now, TokenExpires: now.Add(day)}, nil, now))
		s.monitor.Observe("work", []Check{newAdvisory(clusterPart(partForge), reasonOverdue, "late", "").Check})
		s.expect(Degraded, "late")
	})
}
