package forge

import (
	"context"
	"slices"
	"time"
)

// pullsPerPage is how many pull requests one call lists.
const pullsPerPage = 50

// PullLister lists the open pull requests of one repository. Only one goroutine may use it.
type PullLister struct {
	Last []Pull    // the last result
	Next time.Time // until then, List repeats the last result; reset it when a pull request has probably changed
}

// List returns the open pull requests. It fetches a long list less often, to average one call in each interval,
// because Bitbucket allows a thousand calls an hour.
func (l *PullLister) List(ctx context.Context, host Forge, interval time.Duration) ([]Pull, error) {
	if time.Now().Before(l.Next) {
		return l.Last, nil
	}
	listed, err := host.Pulls(ctx)
	isMissing := func(p Pull) bool {
		return !slices.ContainsFunc(listed, func(other Pull) bool { return other.Number == p.Number })
	}
	if err == nil && slices.ContainsFunc(l.Last, isMissing) { // a list skips entries if it changes between two pages
		var again []Pull
		again, err = host.Pulls(ctx)
		listed = append(listed, slices.DeleteFunc(again, func(p Pull) bool { return !isMissing(p) })...)
	}
	if err != nil {
		return nil, err
	}
	l.Last, l.Next = listed, time.Now().Add(time.Duration(len(listed)/pullsPerPage)*interval)
	return listed, nil
}
