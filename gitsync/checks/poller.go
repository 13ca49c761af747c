package checks

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

const (
	// pollTimeout bounds how long a Git host that hangs delays the next commit.
	pollTimeout = 10 * time.Second
	// maxErrorLength is in characters.
	maxErrorLength = 400
	// maxRedInterval is the longest time between two questions about a red commit.
	maxRedInterval = 10 * time.Minute
)

// Poller asks the Git host about queued commits.
type Poller struct {
	Open Opener // nil without a token
	Repo Repository

	// IsRequested makes the next poll ask about red commits too, as after a webhook.
	IsRequested bool

	turn       int
	askedAbout map[string]time.Time // when each queued commit was last asked about
}

// Results are the outcomes of one poll, by commit.
type Results map[string]object.CheckResult

// Poll asks about the newest commit, the oldest unfinished one, and one more in turn, so that a long queue does not
// exhaust the Git host's rate limit. Before a green commit may pass over one with trailers, it asks about that too.
// The longer a commit has been red, the less often Poll asks about it.
func (p *Poller) Poll(ctx context.Context, branch Branch, queue []object.QueuedCommit) Results {
	ctx, cancel := context.WithTimeoutCause(ctx, pollTimeout, fmt.Errorf("no response within %s", pollTimeout))
	defer cancel()
	p.turn++
	if p.IsRequested {
		p.IsRequested, p.askedAbout = false, nil
	}
	oldest := slices.IndexFunc(queue, func(q object.QueuedCommit) bool { return !q.IsRed() })
	results, hasGreen, askedAbout := Results{}, false, map[string]time.Time{}
	for i, q := range slices.Backward(queue) {
		askedAbout[q.Commit] = p.askedAbout[q.Commit]
		hasTurn := i == len(queue)-1 || i == oldest || i == p.turn%len(queue)
		redInterval := min(time.Since(q.Since.Time)/10, maxRedInterval)
		isDue := hasTurn && (!q.IsRed() || time.Since(p.askedAbout[q.Commit]) >= redInterval)
		if hasGreen {
			isDue = q.HasTrailers
		}
		if isDue {
			results[q.Commit], askedAbout[q.Commit] = p.ask(ctx, branch, q), time.Now()
			hasGreen = hasGreen || results[q.Commit].State == object.CheckPassed
		}
	}
	p.askedAbout = askedAbout
	return results
}

func (p *Poller) ask(ctx context.Context, branch Branch, q object.QueuedCommit) object.CheckResult {
	var report Report
	query := Query{Commit: q.Commit, Names: q.Checks, Branch: branch}
	list, err := p.Open.lister(p.Repo, q.Forge)
	if err == nil {
		report, err = list(ctx, query)
	}
	switch {
	case err == nil:
		return Judge(query, report)
	case q.IsRed(), q.State == object.CheckPassed:
		return q.CheckResult
	}
	detail := fmt.Sprintf("%.*s", maxErrorLength, display.OneLine(err.Error()))
	return object.CheckResult{State: object.CheckUnknown, Detail: detail}
}

// Record writes the results to a status.
func (r Results) Record(status *object.ClusterStatus, now time.Time) {
	for i := range status.Queue {
		q := &status.Queue[i]
		result := cmp.Or(r[q.Commit], q.CheckResult)
		unseen := []object.CheckState{object.CheckMissing, object.CheckUnknown}
		staysUnseen := slices.Contains(unseen, q.State) && slices.Contains(unseen, result.State)
		if result.State != q.State && !staysUnseen { // otherwise occasional errors would prevent the alert
			q.Since = metav1.NewTime(now.Truncate(time.Second))
		}
		q.CheckResult = result
	}
}
