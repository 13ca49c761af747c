package verdict

import (
	"strings"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
)

// withReversals are facts in which a rollback would change workloads.
type withReversals struct {
	fixedFacts
	reversals []Reversal
}

func (f withReversals) Reversals() []Reversal { return f.reversals }

func TestP18RollbackIsWithheldOnlyIfItDoesHarm(t *testing.T) {
	failed, other := &appsv1.Deployment{}, &appsv1.Deployment{}
	failed.Name, other.Name = "failed", "other"
	for name, tc := range map[string]struct {
		reversal Reversal
		want     string // a part of the objection; "" for none
	}{
		"nothing has been written": {Reversal{Workload: failed, CanWrite: true, HasNewImage: true}, ""},
		"a new image has written":  {Reversal{Workload: failed, Upgraded: "volume db"}, "would start on volume db"},
		"the volume could be shared": {
			Reversal{Workload: failed, Upgraded: "volume db", HowToShare: "say so"},
			"only ordinary files, such as uploads, say so",
		},
		"no old image would start": {Reversal{Workload: other, Upgraded: "volume db", OldServes: true}, ""},
		"it may be migrating":      {Reversal{Workload: failed, IsStarting: true, HasConnected: true}, "migrating"},
		"it has had its time beside the old Pod": {
			Reversal{Workload: failed, IsStarting: true, HasConnected: true, OldServes: true},
			"",
		},
		"it has not had its time": {
			Reversal{Workload: other, IsStarting: true, HasConnected: true, OldServes: true},
			"migrating",
		},
		"it works, and stops first": {
			Reversal{Workload: other, Works: true, Serves: true, StopsFirst: true, HasNewImage: true},
			"would have to stop",
		},
		"it works, and overlaps": {Reversal{Workload: other, Works: true, Serves: true, HasNewImage: true}, ""},
		"it works beside the old Pod": {
			Reversal{Workload: other, Works: true, Serves: true, StopsFirst: true, HasNewImage: true, OldServes: true},
			"",
		},
	} {
		t.Run(name, func(t *testing.T) {
			facts := withReversals{reversals: []Reversal{tc.reversal}}
			facts.pending = []Fact{{Object: failed, State: Stalled, Basis: Observed}}
			v := Decide(Baseline{ActivatedAt: activatedAt, CanRollBack: true}, facts, after(60))
			if v.RollBack != (tc.want == "") || !v.RollBack && !strings.Contains(v.Withheld.Text, tc.want) {
				t.Errorf("rolled back: %t; the objection is %+v, want %q", v.RollBack, v.Withheld, tc.want)
			}
		})
	}
}
