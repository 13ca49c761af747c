// Package cutover switches the traffic of a Compose project from its old Pods to the new ones in one step, once all of
// those work. Otherwise a page of one release would ask the other for its assets. It records its decisions as the
// podcontrol.Stage of each Pod, and starts and stops nothing itself. Start at project.decide.
package cutover

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/endpoints"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// workers is more than one so that transactions of several projects share a Raft log entry.
const workers = 4

// Controller returns the cutover controller. Its keys are the namespaces of projects.
func Controller() engine.Controller {
	return engine.Controller{
		Name:    "cutover",
		Workers: workers,
		Triggers: []engine.Trigger{
			engine.Each(projectOfPod),
			engine.Each(func(d *appsv1.Deployment) (state.Key, bool) {
				return state.Key{Name: d.Namespace}, tables.ProjectName(&d.Spec.Template) != ""
			}),
			engine.EachMany(projectsOfFailedRevision),
		},
		Reconcile: reconcile,
	}
}

func projectOfPod(pod *corev1.Pod) (state.Key, bool) {
	return state.Key{Name: pod.Namespace}, tables.ProjectName(pod) != ""
}

// projectsOfFailedRevision adds the projects whose new Pods may have failed a commit by their responses.
func projectsOfFailedRevision(r state.Reader, rev *object.Revision, add func(state.Key)) {
	if rev.Status.Phase != object.RevisionFailed {
		return
	}
	for pod := range state.ListBy(r, tables.UnprovenPods, "") {
		if key, ok := projectOfPod(pod); ok {
			add(key)
		}
	}
}

func reconcile(tx *state.Txn, key state.Key, now time.Time) (time.Duration, error) {
	p := &project{Reader: tx, now: now, stages: map[state.Key]podcontrol.Stage{}}
	p.decide(podcontrol.Overlaps(tx, key.Name))

	var changed []*corev1.Pod
	for pod := range state.List[*corev1.Pod](tx, key.Name) {
		if stage := p.stageOf(pod); stage != podcontrol.StageOf(pod) {
			changed = append(changed, withStage(pod, stage, now))
		}
	}
	for _, pod := range changed {
		tx.Update(pod)
	}
	endpoints.SyncServicesOf(tx, changed, now) // so that nodes get the whole switch as one change
	return p.again, nil
}

// withStage returns a copy of a Pod that has entered a stage.
func withStage(pod *corev1.Pod, stage podcontrol.Stage, now time.Time) *corev1.Pod {
	pod = pod.DeepCopy()
	delete(pod.Annotations, podcontrol.StageAnnotation)
	delete(pod.Annotations, podcontrol.SwitchedAnnotation)
	if stage != "" {
		metav1.SetMetaDataAnnotation(&pod.ObjectMeta, podcontrol.StageAnnotation, string(stage))
	}
	if stage == podcontrol.StageTrial {
		pod.Annotations[podcontrol.SwitchedAnnotation] = now.UTC().Format(time.RFC3339)
	}
	return pod
}
