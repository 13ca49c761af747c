package node

import (
	"slices"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/wording"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

func TestOnlyAContainerThatHadToBeKilledIsReported(t *testing.T) {
	for _, ignoresSignal := range []bool{true, false} {
		inCluster(t, func(c *cluster) {
			c.engine.Behave(always(runtimetest.Behaviour{IgnoresTerm: ignoresSignal}))
			c.server.bind(aPod("p"))
			c.advance(time.Minute)
			c.server.delete("uid-p", 10)
			c.advance(time.Minute)
			reasons := c.server.eventReasons("p")
			if slices.Contains(reasons, string(wording.StopSignalIgnored)) != ignoresSignal {
				t.Errorf("it ignores the signal: %t. Events: %v", ignoresSignal, reasons)
			}
		})
	}
}
