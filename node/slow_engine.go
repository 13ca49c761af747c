package node

import (
	"context"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

// slowEngineAfter is how long a call may take before the engine is reported as slow. The call is not cancelled:
// otherwise an engine that is always this slow would never complete any work.
const slowEngineAfter = 5 * time.Second

// watchForSlowEngine calls onSlow every slowEngineAfter until stop is called. stop waits for any running call to
// onSlow.
func watchForSlowEngine(onSlow func(error)) (stop func()) {
	return wakeup.Every(context.Background(), slowEngineAfter, func() {
		onSlow(fmt.Errorf("the container engine is slow: no response within %s", slowEngineAfter))
	})
}
