package revision

import (
	"maps"
	"slices"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/responses"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/verdict"
)

// markUnproven keeps the unproven Pods from counting as available, and releases the others.
func markUnproven(tx *state.Txn, unproven []verdict.Fact) {
	wanted := map[state.Key]string{}
	for pod := range state.ListBy(tx, tables.UnprovenPods, "") {
		if !isOutdatedFailure(tx, pod) {
			wanted[state.KeyOf(pod)] = ""
		}
	}
	for _, f := range unproven {
		key := state.KeyOf(f.Pod)
		switch {
		case metav1.GetControllerOfNoCopy(f.Pod) == nil: // no rollout waits for it
		case f.Responses.Failure != nil:
			wanted[key] = responses.Failing
		case wanted[key] == "":
			wanted[key] = responses.Awaited
		}
	}
	for _, key := range slices.SortedFunc(maps.Keys(wanted), state.Key.Compare) {
		pod, _ := state.Get[*corev1.Pod](tx, key)
		if pod.Annotations[responses.UnprovenAnnotation] == wanted[key] {
			continue
		}
		marked := pod.DeepCopy()
		metav1.SetMetaDataAnnotation(&marked.ObjectMeta, responses.UnprovenAnnotation, wanted[key])
		if wanted[key] == "" {
			delete(marked.Annotations, responses.UnprovenAnnotation)
		}
		tx.Update(marked)
	}
}

// isOutdatedFailure reports whether a Deployment is replacing a Pod that has failed. That Pod stays unproven, so that
// it goes before the older ones that work.
func isOutdatedFailure(r state.Reader, pod *corev1.Pod) bool {
	creator, top := tables.Owners(r, pod)
	d, isDeployment := top.(*appsv1.Deployment)
	if !isDeployment || pod.Annotations[responses.UnprovenAnnotation] != responses.Failing {
		return false
	}
	return !podcontrol.SameTemplate(&d.Spec.Template, object.KindOf(creator).Workload.Template(creator))
}
