package volumetask

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

func TestP13MoveComparesEverythingAgainUnlessPodsStayedStopped(t *testing.T) {
	for stopAtSeal, wantPasses := range map[string]int{"first": 1, "second": 2, "": 2} {
		r := newCopyRig(t, object.TaskMove)
		r.details.Task.Spec.StopPods = true
		r.write("data")
		r.stop.id.Store("first")
		r.perform(object.StepStop)
		r.wantSeals("")
		r.stop.id.Store(stopAtSeal)
		passes := 0
		r.source.with(func() { r.source.onOpen = func() { passes++ } })
		r.perform(object.StepFinish)
		r.wantPublished("data")
		r.source.with(func() {
			if passes != wantPasses {
				t.Errorf("sealed in stop %q: %d passes, want %d", stopAtSeal, passes, wantPasses)
			}
		})
	}
}
