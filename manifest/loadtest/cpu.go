//go:build unix

package loadtest

import (
	"syscall"
	"testing"
	"time"
)

// MaxCPUTime is far more processor time than the few milliseconds that these tests need. Only an algorithm whose cost
// explodes takes so long.
const MaxCPUTime = 10 * time.Second

// CPUTime returns the processor time that this process has used. Unlike wall-clock time, it does not depend
// on what else runs on the machine.
func CPUTime(t testing.TB) time.Duration {
	t.Helper()
	var usage syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &usage); err != nil {
		t.Fatal(err)
	}
	return time.Duration(usage.Utime.Nano())
}
