package cronjob

import (
	"slices"

	batchv1 "k8s.io/api/batch/v1"

	"github.com/mainstay-cluster/mainstay/cluster/builds"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// awaitsBuild reports whether a new Job would lack a built image. If the build failed, such a Job would never end.
func (r *cronJobSync) awaitsBuild() bool {
	images := object.PodImages(&r.cron.Spec.JobTemplate.Spec.Template.Spec)
	return slices.ContainsFunc(builds.Awaited(r.tx, r.cron.Namespace), func(w builds.Wait) bool {
		return slices.Contains(images, w.Declared.Spec.Resolved.Image) && (w.Build == nil || !builds.IsUsable(w.Build))
	})
}

// cronJobsForBuild adds the CronJobs that may have waited for a Build.
func cronJobsForBuild(r state.Reader, b *object.Build, add func(state.Key)) {
	if builds.IsUsable(b) {
		engine.AddKeys(state.List[*batchv1.CronJob](r, b.Namespace), add)
	}
}
