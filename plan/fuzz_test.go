package plan_test

import (
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// FuzzTransferTrailer checks that the trailers of a message stay the same when they are read again, and that none
// counts as applied in an empty cluster.
func FuzzTransferTrailer(f *testing.F) {
	f.Add(plan.RestoreVolume + ": shop/pgdata@2030-01-31 12:00+01")
	f.Add(plan.RestoreVolume + ": shop/db:/data@1a2b3c4d")
	f.Add(plan.RenameVolume + ": shop/./data shop/uploads")
	f.Add(plan.AcceptDataLoss + ": all")
	empty := statetest.New(f).View()
	f.Fuzz(func(t *testing.T, message string) {
		for _, line := range plan.TransferTrailers("Subject\n\n" + message) {
			if plan.WasApplied(empty, line, "3f2a9c1") {
				t.Errorf("%q was applied", line)
			}
			if again := plan.TransferTrailers("Subject\n\n" + line); !slices.Equal(again, []string{line}) {
				t.Errorf("%q becomes %q", line, again)
			}
		}
	})
}
