package cronjob

import (
	"maps"
	"slices"
	"time"

	batchv1 "k8s.io/api/batch/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// cronJobForOrphan returns the CronJob that a Pod without a controller may have been created for.
func cronJobForOrphan(pod *corev1.Pod) (state.Key, bool) {
	name, _, ok := object.SplitCronRun(pod.Annotations[object.JobAnnotation])
	return state.Key{Namespace: pod.Namespace, Name: name}, ok && metav1.GetControllerOfNoCopy(pod) == nil
}

// restoreJobs recreates the Jobs of the orphaned Pods that nodes report after a cluster rebuild. The Job controller
// then adopts and counts the Pods. The newest run continues, and so does any run that has an unfinished Pod. All other
// runs are restored only as history.
func (r *cronJobSync) restoreJobs() {
	running := r.orphanedRuns(func(job string) bool { return !object.IsManualRun(job) })
	for _, scheduled := range slices.Backward(slices.SortedFunc(maps.Keys(running), time.Time.Compare)) {
		job := r.newJob(scheduled)
		job.CreationTimestamp = metav1.NewTime(scheduled)
		if last := r.cron.Status.LastScheduleTime; last == nil || scheduled.After(last.Time) {
			r.cron.Status.LastScheduleTime = &metav1.Time{Time: scheduled}
		} else if !running[scheduled] {
			job.Annotations[object.JobFinishedAnnotation] = "true"
		}
		r.restoreJob(job)
	}
}

// orphanedRuns returns the times of the selected runs that have Pods but no Job, and whether a Pod is unfinished.
func (r *cronJobSync) orphanedRuns(selects func(job string) bool) map[time.Time]bool {
	running := map[time.Time]bool{}
	for pod := range state.ListBy(r.tx, tables.OrphanJobPods, r.cron.Namespace+"/"+r.cron.Name) {
		job := pod.Annotations[object.JobAnnotation]
		if owner, ok := podcontrol.CronJobOf(r.tx, pod); ok && owner.UID == r.cron.UID && selects(job) {
			_, at, _ := object.SplitCronRun(job)
			running[at] = running[at] || !podstatus.PodFinished(pod)
		}
	}
	return running
}

func (r *cronJobSync) restoreJob(job *batchv1.Job) {
	podcontrol.InheritEncrypted(r.tx, job)
	r.tx.Create(job)
	r.events().Normal("Restored", "Restored job "+job.Name+" from the Pods that nodes have reported")
}

// awaitsAdoption reports whether one of the CronJob's Jobs has yet to adopt a Pod. If the next run replaced that Job
// now, the Pod would keep running.
func (r *cronJobSync) awaitsAdoption() bool {
	for pod := range state.ListBy(r.tx, tables.OrphanJobPods, r.cron.Namespace+"/"+r.cron.Name) {
		if job, ok := podcontrol.JobOf(r.tx, pod); ok && metav1.IsControlledBy(job, r.cron) {
			return true
		}
	}
	return false
}
