//go:build integration

package e2e

import (
	"os/exec"
	"slices"
	"testing"
	"time"
)

// BenchmarkVersion measures how long the binary takes to start, by running `mainstay version` without a cluster.
func BenchmarkVersion(b *testing.B) {
	const runs = 20
	program := binary(b, "github.com/mainstay-cluster/mainstay/cmd/mainstay")
	env := []string{"HOME=" + b.TempDir(), "MAINSTAY_DATA_DIR=" + b.TempDir()}
	var elapsed, used []time.Duration
	for b.Loop() {
		for range runs {
			cmd := exec.CommandContext(b.Context(), program, "version")
			cmd.Env = env
			began := time.Now()
			check(b, cmd.Run())
			elapsed = append(elapsed, time.Since(began))
			used = append(used, cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
		}
	}
	for unit, all := range map[string][]time.Duration{"ms": elapsed, "cpu-ms": used} {
		slices.Sort(all)
		b.ReportMetric(1000*all[len(all)/2].Seconds(), unit)
	}
	b.ReportMetric(0, "ns/op")
}
