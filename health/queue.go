package health

import (
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/times"
	"github.com/mainstay-cluster/mainstay/internal/trailer"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const reasonCheckOverdue = "CheckOverdue"

// checkGrace is how long a commit's check may stay in each state. GitHub cancels a job after six hours.
var checkGrace = map[object.CheckState]time.Duration{
	object.CheckMissing: 10 * time.Minute,
	object.CheckUnknown: 10 * time.Minute,
	object.CheckPending: 6 * time.Hour,
}

// judgeQueue looks for a commit that may wait for spec.checks forever.
func judgeQueue(in *inputs, subject Ref, submodule string) (v verdict) {
	for _, q := range tables.StatusOf(in.view, submodule).Queue {
		grace, isWaiting := checkGrace[q.State]
		if !isWaiting {
			continue
		}
		if deadline := q.Since.Add(grace); in.now.Before(deadline) {
			v.recheckAt = times.Sooner(v.recheckAt, deadline)
			continue
		}
		const format = "commit %s is not deployed, because %s. Check your CI and spec.checks, or %s"
		commit := display.ShortCommit(q.Commit) + ofSubmodule(submodule)
		text := fmt.Sprintf(format, commit, display.OneLine(q.Text()), trailer.SkipChecksAdvice)
		v = newAdvisory(subject, reasonCheckOverdue, text, "mainstay status")
		v.Since = q.Since.Time
		return v
	}
	return v
}
