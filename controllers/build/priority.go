package build

import (
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func yieldsTo(running, b *object.Build) bool {
	return object.SettingsOf(running).LowPriority && !object.SettingsOf(b).LowPriority
}

// interruptLowPriority frees a builder for b. The interrupted Builds start again later, from their cached steps.
func (p *pass) interruptLowPriority(builder string, b *object.Build) {
	for _, running := range slices.Collect(state.ListBy(p.tx, tables.UnfinishedBuilds, builder)) {
		if yieldsTo(running, b) {
			waiting := running.DeepCopy()
			waiting.Status = object.BuildStatus{Phase: object.BuildPending, Waiting: object.BuildersBusy}
			p.write(waiting)
		}
	}
}
