//go:build !linux

package child

import (
	"os"
	"runtime/metrics"
	"syscall"
	"time"
)

// Self stands for the path of this running binary.
const Self = "<self>"

func executable(program string) (string, error) {
	if program == Self {
		return os.Executable()
	}
	return program, nil
}

func sysProcAttr() *syscall.SysProcAttr { return nil }

// apply approximates the limits without rlimits: only the client commands run here, on the user's own files.
func (l Limits) apply() error {
	go l.exitWhenExceeded()
	return nil
}

// exitWhenExceeded runs until the process exits. If a limit is exceeded, it calls os.Exit, and the parent reports
// ErrLimitExceeded.
func (l Limits) exitWhenExceeded() {
	deadline := time.Now().Add(4 * l.Time) // wall time, so allow for a busy host
	used := []metrics.Sample{{Name: "/memory/classes/total:bytes"}}
	for now := range time.Tick(50 * time.Millisecond) {
		if metrics.Read(used); now.After(deadline) || used[0].Value.Uint64() > l.Memory {
			os.Exit(1)
		}
	}
}

// CPU time is not charged to a budget here, where no server runs.
func stoppedClock() time.Duration { return 0 }

func processClock(int) func() time.Duration { return stoppedClock }

func threadClock() func() time.Duration { return stoppedClock }
