// Package healthtest helps to test the loops that report to a health.Watchdog.
package healthtest

import (
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/health"
)

// ExpectOverdue judges a Work for a while, as a server does, so call it in virtual time. The Work must then be overdue,
// with a text that contains want. If want is "", it must never be overdue.
func ExpectOverdue(t testing.TB, w *health.Watchdog, work health.Work, after time.Duration, want string) {
	t.Helper()
	const interval = 10 * time.Second
	got := ""
	for range after / interval {
		time.Sleep(interval)
		for _, check := range w.Judge([]health.Work{work}, nil) {
			got = check.Steps[0].Text
		}
	}
	if (got == "") != (want == "") || !strings.Contains(got, want) {
		t.Errorf("the watchdog says %q, want %q", got, want)
	}
}
