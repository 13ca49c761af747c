package verdict

import (
	"iter"
	"slices"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
)

// TestP15Verdicts in package server takes real commits through these rules. The tests here cover what it cannot stage.

// fixedFacts are facts that a test has written down.
type fixedFacts struct {
	pending, problems, exits, responses []Fact
	circumstances                       Circumstances
}

func (f fixedFacts) Pending() iter.Seq[[]Fact]            { return slices.Values([][]Fact{f.pending}) }
func (f fixedFacts) Problems() []Fact                     { return f.problems }
func (f fixedFacts) Exits() []Fact                        { return f.exits }
func (f fixedFacts) Responses() []Fact                    { return f.responses }
func (f fixedFacts) Deadline(object.Object) time.Duration { return time.Hour }
func (f fixedFacts) Trace(object.Object) Trace            { return Trace{} }
func (f fixedFacts) Circumstances(Fact) Circumstances     { return f.circumstances }
func (f fixedFacts) Reversals() []Reversal                { return nil }

var activatedAt = time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)

func after(seconds int) time.Time { return activatedAt.Add(time.Duration(seconds) * time.Second) }

func TestGuessNeverFailsACommit(t *testing.T) {
	const none Basis = 0
	for basis, want := range map[Basis]Outcome{Observed: Failed, Derived: Failed, Guessed: Converged, none: Converged} {
		broken := Fact{Object: &corev1.Service{}, State: Broken, Basis: basis}
		overdue := broken
		overdue.State, overdue.Progress = Opening, func(time.Time) time.Time { return activatedAt }
		for name, facts := range map[string]fixedFacts{
			"a problem":         {problems: []Fact{broken}},
			"a pending step":    {pending: []Fact{broken}},
			"a missed deadline": {problems: []Fact{overdue}},
		} {
			v := Decide(Baseline{ActivatedAt: activatedAt, CanRollBack: true}, facts, activatedAt.Add(2*time.Hour))
			if v.Outcome != want || v.RollBack != (want == Failed) || len(v.Warnings) == len(v.Evidence) {
				t.Errorf("%s with basis %d: got %+v", name, basis, v)
			}
		}
	}
}

func TestP18CrashesAfterARebootFailNoObservedCommit(t *testing.T) {
	crash := Fact{Object: &appsv1.Deployment{}, Subject: object.Subject{Kind: "Deployment"}, Basis: Observed}
	crash.Exit = &Exit{Code: 1, Restarts: 2, IsDown: true, StartedAt: after(100), EndedAt: after(101)}
	baseline := Baseline{ActivatedAt: activatedAt, ConvergedAt: after(5), CanRollBack: true}
	facts := fixedFacts{exits: []Fact{crash}}
	facts.circumstances.Nodes = [][]NodeCondition{{{Type: corev1.NodeReady, IsOver: true, EndedAt: after(95)}}}

	v := Decide(baseline, facts, after(102))
	if v.Outcome != Converged || !v.RecheckAt.Equal(after(95).Add(recoveredNodeGrace)) {
		t.Fatalf("just after the reboot: got %+v", v)
	}
	if v = Decide(baseline, facts, v.RecheckAt); !v.RollBack {
		t.Errorf("when the node has had its time: got %+v", v)
	}
}

func TestP18ErrorsAfterARestartOfTheDatabaseFailNoObservedCommit(t *testing.T) {
	for databaseStart, want := range map[int]Outcome{2: Failed, 100: Converged} {
		failure := &responses.Failure{Status: 500, Since: after(95), Last: after(200), Repeated: true}
		f := Fact{Object: &appsv1.Deployment{}, Subject: object.Subject{Kind: "Deployment"}, Basis: Observed}
		f.Responses = &Responses{Failure: failure, WorkingSince: after(1)}
		f.Responses.Neighbors.LastStart = after(databaseStart)
		baseline := Baseline{ActivatedAt: activatedAt, ConvergedAt: after(5)}
		if v := Decide(baseline, fixedFacts{responses: []Fact{f}}, after(200)); v.Outcome != want {
			t.Errorf("the database has started after %d s: got %+v", databaseStart, v)
		}
	}
}
