package review

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/plan"
)

// A check and the output of a push show only the verdict.
func TestTheVerdictSaysThatDataIsDeleted(t *testing.T) {
	for want, report := range map[string]plan.Report{
		"1 volume loses its data":                           {},
		"3 Pods restart, 1 volume loses its data":           newImage(),
		"1 Service loses all Pods, 1 volume loses its data": {Pods: plan.PodReport{Deserted: []string{"shop/db"}}},
	} {
		report.Volumes = []plan.VolumeChange{{Claim: "kept"}, {Claim: "old", Deleted: true}}
		if _, got := reviewed(report).Verdict(); got != want {
			t.Errorf("the verdict is %q, want %q", got, want)
		}
	}
}
