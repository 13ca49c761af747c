package volumetask

import (
	"context"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

const (
	// releaseTimeout is far longer than the cleanup after a Pod usually takes.
	releaseTimeout = time.Minute
	// releaseInterval is short, because it adds to a Pod's downtime.
	releaseInterval = 20 * time.Millisecond
)

// awaitRelease waits for a while until no Pod has the task's volume. Servers begin StepFinish when the containers have
// exited, but the node releases the volume only after its cleanup.
func (j *Job) awaitRelease(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, releaseTimeout)
	defer cancel()
	for {
		inUse, err := j.Runtime.VolumeInUse(ctx, j.Volume.Name)
		if err != nil || !inUse || !backoff.Sleep(ctx, releaseInterval) {
			return
		}
	}
}
