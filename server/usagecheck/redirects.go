package usagecheck

import (
	"time"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/usage"
)

const (
	// minLoopRequests is half of the redirects that one browser follows before it gives up.
	minLoopRequests = 10
	// loopMemory is long, because visitors of a site that loops do not stay.
	loopMemory = 15 * time.Minute
)

// redirectLoop is the finding on a host, and when a report last confirmed it.
type redirectLoop struct {
	check health.Check
	seen  time.Time
}

// redirectLoops holds them by the subjects of their checks.
type redirectLoops map[health.Ref]redirectLoop

func (l redirectLoops) add(report *usage.Report, now time.Time) {
	for _, t := range report.Traffic {
		if t.RedirectLoops < minLoopRequests {
			continue
		}
		check := health.RedirectLoop(hostOf(t), now)
		if known, ok := l[check.Subject]; ok {
			check = known.check
		}
		l[check.Subject] = redirectLoop{check, now}
	}
}

func (l redirectLoops) expire(now time.Time) {
	for subject, loop := range l {
		if now.Sub(loop.seen) > loopMemory {
			delete(l, subject)
		}
	}
}
