package build

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

func yieldsTo(running, b *object.Build) bool {
	return object.IsPreview(running) && !object.IsPreview(b)
}

// interruptPreviews frees a builder for b. The interrupted Builds start again later, from their cached steps.
func (p *pass) interruptPreviews(builder string, b *object.Build) {
	for _, running := range slices.Collect(state.ListBy(p.tx, tables.UnfinishedBuilds, builder)) {
		if yieldsTo(running, b) {
			waiting := running.DeepCopy()
			waiting.Status = object.BuildStatus{Phase: object.BuildPending, Waiting: object.BuildersBusy}
			p.write(waiting)
		}
	}
}

// runsPreview reports whether the namespace is that of a preview. After a rebuild, only its Pods show that.
func (p *pass) runsPreview() bool {
	for pod := range state.List[*corev1.Pod](p.tx, p.namespace) {
		return object.IsPreview(pod)
	}
	return tables.PreviewIn(p.tx, p.namespace) != nil
}
