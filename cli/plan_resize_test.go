package cli

import (
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/plan"
)

func TestAPlanSaysThatAPodIsResizedInPlace(t *testing.T) {
	var out strings.Builder
	changes := []plan.ObjectChange{{Action: plan.Update, Kind: "Pod", Name: "db", Resized: true}}
	err := printChanges(&out, changes, func(int) [][]cell { return nil })
	if want := "~ Pod db (resized in place)"; err != nil || !strings.Contains(out.String(), want) {
		t.Errorf("printed %q (%v), want %q", out.String(), err, want)
	}
}
