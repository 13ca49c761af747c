package feed

import (
	"context"

	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/node/responselog"
	"github.com/mainstay-cluster/mainstay/node/router"
)

// Responses returns the newest router's report. It is a responselog.Source.
func (f *Feed) Responses(ctx context.Context, switches []responselog.Switch) (_ responses.Report, ok bool) {
	f.mu.Lock()
	isNeeded := f.needsRouter && !f.isOverdue
	f.mu.Unlock()
	if !isNeeded {
		return responses.Report{}, true
	}
	numbers, err := router.ListNumbers(f.Dir)
	if err != nil || len(numbers) == 0 {
		return responses.Report{}, false
	}
	ctx, cancel := context.WithTimeout(ctx, f.timing.update)
	defer cancel()
	client := router.NewClient(f.Dir, numbers[len(numbers)-1])
	defer client.Close()
	report, err := client.Responses(ctx, switches)
	return report, err == nil
}
