package statefulset

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/labels"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// findPods splits the StatefulSet's Pods into r.pods and r.condemned.
func (r *statefulSetSync) findPods() {
	r.pods = make([]*corev1.Pod, r.desired())
	for pod := range state.ListBy(r.Tx, tables.PodsByOwner, string(r.set.UID)) {
		_, ordinal, ok := object.SplitOrdinal(pod.Name)
		if i := ordinal - r.startOrdinal(); ok && i >= 0 && i < len(r.pods) {
			r.pods[i] = pod
			continue
		}
		r.condemned = append(r.condemned, pod)
	}
	slices.SortStableFunc(r.condemned, func(a, b *corev1.Pod) int { return cmp.Compare(ordinalOf(b), ordinalOf(a)) })
}

func ordinalOf(pod *corev1.Pod) int {
	_, ordinal, _ := object.SplitOrdinal(pod.Name)
	return ordinal
}

// createPod creates the Pod at index i of r.pods, after its claims. It creates no Pod while another Pod has the same
// name, or while one of the claims is terminating.
func (r *statefulSetSync) createPod(i int) {
	pod := r.newPod(i)
	if existing, taken := state.Get[*corev1.Pod](r.Tx, state.KeyOf(pod)); taken {
		r.WaitReason = fmt.Sprintf("Pod %s exists but is not owned by this StatefulSet: "+
			"rename the Pod or the StatefulSet", pod.Name)
		if existing.DeletionTimestamp != nil {
			r.WaitReason = fmt.Sprintf("the previous Pod %s is terminating", pod.Name)
		}
		return
	}
	if r.mayRunElsewhere(pod.Name) || !r.createClaims(r.startOrdinal()+i) {
		return
	}
	podcontrol.Create(r.Tx, pod)
	r.pods[i] = pod
	r.Created = append(r.Created, pod.Name)
}

// newPod returns a new Pod with the name, labels and volumes for index i of r.pods.
func (r *statefulSetSync) newPod(i int) *corev1.Pod {
	ordinal := r.startOrdinal() + i
	from := r.templateAt(i)
	pod := podcontrol.FromTemplate(from.spec, r.set)
	pod.Name = r.set.Name + "-" + strconv.Itoa(ordinal)
	pod.Labels = labels.Merge(pod.Labels, labels.Set{
		appsv1.StatefulSetPodNameLabel:        pod.Name,
		appsv1.PodIndexLabel:                  strconv.Itoa(ordinal),
		appsv1.ControllerRevisionHashLabelKey: from.name,
	})
	pod.Spec.Hostname = pod.Name
	pod.Spec.Subdomain = r.set.Spec.ServiceName
	podcontrol.AddClaimVolumes(pod, r.set)
	return pod
}

// templateAt returns the template for a new Pod at index i of r.pods.
func (r *statefulSetSync) templateAt(i int) revisionTemplate {
	if i < int(object.Partition(r.set)) && !r.onDelete() {
		return r.currentRevision
	}
	return r.updateRevision
}

// deleteAt deletes pods[i] and refreshes that entry. The replacement starts once the node reports that the Pod is gone.
func (r *statefulSetSync) deleteAt(pods []*corev1.Pod, i int) {
	pod := pods[i]
	if pod.DeletionTimestamp != nil {
		return
	}
	r.DeletePod(pod)
	pods[i], _ = state.Get[*corev1.Pod](r.Tx, state.KeyOf(pod))
}
