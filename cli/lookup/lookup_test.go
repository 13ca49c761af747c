package lookup

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
)

func TestLogsPrefersAReadyPod(t *testing.T) {
	newest, ready := clitest.Crashing("new"), clitest.ReadyPod("default", "old")
	newest.CreationTimestamp.Time = testNow
	if compareForLogs(ready, newest) >= 0 || compareForLogs(clitest.Crashing("a"), clitest.Unschedulable("b")) >= 0 {
		t.Error("a Ready Pod must come before one that is not, and a running one before one that waits")
	}
}

var testNow = clitest.Now
