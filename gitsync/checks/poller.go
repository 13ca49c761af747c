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
)

// Poller asks the Git host about queued commits.
type Poller struct {
	Open Opener // nil without a token
	Repo Repository

	turn int
}

// Results are the outcomes of one poll, by commit.
type Results map[string]object.CheckResult

// Poll asks about the newest commit, the oldest unfinished one, and one more in turn, so that a long queue does not
// exhaust the Git host's rate limit. Before a green commit may pass over one with trailers, it asks about that too.
func (p *Poller) Poll(ctx context.Context, queue []object.QueuedCommit) Results {
	ctx, cancel := context.WithTimeoutCause(ctx, pollTimeout, fmt.Errorf("no response within %s", pollTimeout))
	defer cancel()
	p.turn++
	oldest := slices.IndexFunc(queue, func(q object.QueuedCommit) bool { return !q.IsRed() })
	results, hasGreen := Results{}, false
	for i, q := range slices.Backward(queue) {
		isDue := i == len(queue)-1 || i == oldest || i == p.turn%len(queue)
		if hasGreen {
			isDue = q.HasTrailers
		}
		if isDue {
			results[q.Commit] = p.ask(ctx, q)
			hasGreen = hasGreen || results[q.Commit].State == object.CheckPassed
		}
	}
	return results
}

func (p *Poller) ask(ctx context.Context, q object.QueuedCommit) object.CheckResult {
	var found []Check
	list, err := p.Open.lister(p.Repo, q.Forge)
	if err == nil {
		found, err = list(ctx, q.Commit, q.Checks)
	}
	switch {
	case err == nil:
		return Judge(q.Checks, found)
	case q.IsRed():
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
