package wait

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestP15OutageOfWhatACommitTouchedIsNoConvergence(t *testing.T) {
	for _, tc := range []struct {
		kind        string
		isNew, want bool
	}{
		{"Deployment", true, true},
		{"PersistentVolumeClaim", true, true}, // a full one that the commit enlarges
		{"Service", false, true},
		{"Service", true, false},
		{"Job", false, false},
	} {
		subject := object.Subject{Kind: tc.kind, Namespace: "shop", Name: "web"}
		baseline := object.Baseline{Expected: []object.Expectation{{Subject: subject, New: tc.isNew}}}
		r := &object.Revision{}
		object.BaselineRecord.Set(r, baseline)
		finding := health.Finding{Affected: []health.Ref{health.Ref(subject)}}
		finding.State = health.Down
		report := health.Report{Findings: []health.Finding{finding}}
		if _, got := affectedOutage(r, report); got != tc.want {
			t.Errorf("%+v: got %t", tc, got)
		}
		if _, got := affectedOutage(&object.Revision{}, report); got {
			t.Errorf("%+v: it counts for a commit that has not touched it", tc)
		}
	}
}
