package plan_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/plantest"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// deployments declares n Deployments with the same image.
func deployments(b *testing.B, n int, image string) (out []plan.Desired) {
	for i := range n {
		manifest := strings.NewReplacer("name: web,", fmt.Sprintf("name: web-%d,", i), "web:1", image).Replace(webShop)
		out = append(out, plantest.Desired(b, "web.yaml", manifest))
	}
	return out
}

// deployedStore returns a store with many Deployments, and their declarations with an image.
func deployedStore(b *testing.B, image string) (*state.Store, []plan.Desired) {
	const n = 4000
	s := statetest.New(b)
	statetest.Update(b, s, func(tx *state.Txn) {
		p, _ := plan.Compute(deployments(b, n, "web:1"), rules, tx)
		plan.Apply(tx, p, commitA, time.Unix(0, 0))
	})
	return s, deployments(b, n, image)
}

func benchmarkCompute(b *testing.B, image string, changed int) {
	s, want := deployedStore(b, image)
	for b.Loop() {
		p, problems := plan.Compute(want, rules, s.View())
		if len(problems) > 0 || p.Counts.Changed != changed {
			b.Fatal(p.Counts, problems)
		}
	}
}

func BenchmarkComputeUntouched(b *testing.B) { benchmarkCompute(b, "web:1", 0) }
func BenchmarkComputeChanged(b *testing.B)   { benchmarkCompute(b, "web:2", 4000) }

// BenchmarkHoldChanged checks the plan of BenchmarkComputeChanged.
func BenchmarkHoldChanged(b *testing.B) {
	s, want := deployedStore(b, "web:2")
	p, _ := plan.Compute(want, rules, s.View())
	for b.Loop() {
		if hold := plan.HoldOf(&p, s.View(), ""); hold != nil {
			b.Fatal(hold)
		}
	}
}
