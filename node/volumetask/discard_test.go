package volumetask

import (
	"context"
	"errors"
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

func TestCopyStartsOverAfterItsVolumeWasDeleted(t *testing.T) {
	for _, taskType := range []object.TaskType{object.TaskMove, object.TaskClone} {
		for _, method := range []string{"StageVolume", "PublishVolume"} {
			t.Run(string(taskType)+"/"+method, func(t *testing.T) {
				r := newCopyRig(t, taskType)
				r.write("data")
				r.perform(object.StepCopy)
				r.destination.Intercept(func(ctx context.Context, c runtimetest.Call) error {
					if c.Method != method {
						return nil
					}
					return errors.Join(errors.New("writes were lost"), r.destination.DiscardStaged(ctx, nil))
				})
				r.advance(object.StepFinish)
				r.wantError("writes were lost")
				r.destination.Intercept(nil)
				r.perform(object.StepFinish)
				r.wantPublished("data")
			})
		}
	}
}
