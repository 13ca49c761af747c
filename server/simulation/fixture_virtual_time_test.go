package simulation

import (
	"regexp"
	"runtime"
	"runtime/debug"
	"strings"
	"testing"
	"testing/synctest"
)

var bubbleName = regexp.MustCompile(`synctest bubble \d+\b`)

// inVirtualTime is like synctest.Test, which panics if a goroutine outlives the test. It allows those that wait for one
// of raft's futures: raft never resolves a future that it has accepted just before its shutdown.
func inVirtualTime(t *testing.T, test func(*testing.T)) {
	t.Helper()
	var bubble string
	defer func() {
		if p := recover(); p != nil && !onlyRaftFuturesRemain(bubble) {
			panic(p)
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		bubble = bubbleName.FindString(string(debug.Stack()))
		test(t)
	})
}

func onlyRaftFuturesRemain(bubble string) bool {
	stacks, found := make([]byte, 64<<20), false
	for stack := range strings.SplitSeq(string(stacks[:runtime.Stack(stacks, true)]), "\n\n") {
		if bubbleName.FindString(stack) != bubble {
			continue
		}
		if !strings.Contains(stack, "hashicorp/raft.(*deferError).Error") {
			return false
		}
		found = true
	}
	return found
}
