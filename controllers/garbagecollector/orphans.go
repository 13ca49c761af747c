package garbagecollector

import (
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

var orphansKey = state.Key{Name: "orphans"}

// orphanGC returns the controller that deletes Pods that have no controller and are not declared. Right after a cluster
// rebuild, that is true of every Pod. So nothing is deleted until a revision is active and all its workloads have
// adopted their Pods.
func orphanGC() engine.Controller {
	triggers := []engine.Trigger{
		engine.Each(engine.FixedKey[*object.Cluster](orphansKey)),
		engine.Each(engine.FixedKey[*object.Source](orphansKey)),
		engine.Each(func(pod *corev1.Pod) (state.Key, bool) {
			return orphansKey, metav1.GetControllerOfNoCopy(pod) == nil && pod.DeletionTimestamp == nil
		}),
	}
	for _, kind := range object.Workloads() {
		triggers = append(triggers, engine.EachKind(kind, func(_ state.Reader, _ object.Object, add func(state.Key)) {
			add(orphansKey)
		}))
	}
	return engine.Controller{
		Name:      "garbage-orphans",
		Triggers:  triggers,
		Reconcile: deleteOrphans,
	}
}

func deleteOrphans(tx *state.Txn, _ state.Key, now time.Time) (time.Duration, error) {
	if !hasActiveRevision(tx) {
		return 0, nil
	}
	var unwanted []*corev1.Pod
	for pod := range state.ListBy(tx, tables.PodsByOwner, "") {
		isWanted := tables.IsDeclared(tx, pod) || object.IsOneOff(pod) || tables.IsMissing(tx, pod.Namespace)
		if pod.DeletionTimestamp == nil && !isWanted {
			unwanted = append(unwanted, pod)
		}
	}
	if len(unwanted) == 0 || !allObserved(tx) {
		return 0, nil
	}
	for _, pod := range unwanted {
		if tx.Writes() >= burst {
			return engine.Soon, nil
		}
		if !willBeAdopted(tx, pod) && !standsInForDeployment(tx, pod) && !isNeededRun(tx, pod) {
			podcontrol.Delete(tx, pod, now)
		}
	}
	return 0, nil
}

// isNeededRun reports whether the Pod of a replaced Job is still at work, or proves that its work is done.
func isNeededRun(r state.Reader, pod *corev1.Pod) bool {
	hasSucceeded := pod.Status.Phase == corev1.PodSucceeded
	return podcontrol.MustFinish(r, pod) || hasSucceeded && podcontrol.IsRolledBackRun(r, pod)
}

// allObserved reports whether all workloads have been reconciled since they last changed.
func allObserved(r state.Reader) bool {
	for _, kind := range object.Workloads() {
		for workload := range state.ListKind(r, kind, "") {
			if !kind.Workload.Rollout(workload).Observed {
				return false
			}
		}
	}
	return true
}

// willBeAdopted reports whether a workload will adopt the Pod.
func willBeAdopted(r state.Reader, pod *corev1.Pod) bool {
	if object.IsJobPod(pod) {
		_, adopted := podcontrol.JobOf(r, pod)
		_, restored := podcontrol.CronJobOf(r, pod)
		return adopted || restored
	}
	for _, kind := range object.Workloads() {
		if !kind.Workload.CreatesPods() || kind.Kind == "Job" { // A Job adopts only Pods with its hash.
			continue
		}
		for workload := range state.ListKind(r, kind, pod.Namespace) {
			if podcontrol.CanAdopt(r, workload, pod) {
				return true
			}
		}
	}
	return false
}

// standsInForDeployment reports whether the Pod still stands in for missing Pods of a Deployment. That applies to Pods
// of the old template if the cluster was rebuilt during a rollout.
func standsInForDeployment(r state.Reader, pod *corev1.Pod) bool {
	if podstatus.PodFinished(pod) || object.IsJobPod(pod) {
		return false
	}
	if d, ok := podcontrol.DeploymentOf(r, pod); ok {
		return !fullyAvailable(d)
	}
	for d := range state.List[*appsv1.Deployment](r, pod.Namespace) {
		if podcontrol.Selects(d.Spec.Selector, pod.Labels) && !fullyAvailable(d) {
			return true
		}
	}
	return false
}

func fullyAvailable(d *appsv1.Deployment) bool {
	rollout := object.KindOf(d).Workload.Rollout(d)
	return rollout.Available >= rollout.Desired
}
