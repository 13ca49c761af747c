package cli

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/plan"
)

func TestPlanShowsInPlaceResize(t *testing.T) {
	var out strings.Builder
	changes := []plan.ObjectChange{{Action: plan.Update, Kind: "Pod", Name: "db", Resized: true}}
	err := commits.PrintChanges(&out, changes, func(int) [][]output.Cell { return nil })
	if want := "~ Pod db (resized in place)"; err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("printed %q (%v), want %q", out.String(), err, want)
	}
}
