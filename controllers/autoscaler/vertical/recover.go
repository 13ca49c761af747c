package vertical

import (
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/admission"
	"github.com/mainstay-cluster/mainstay/controllers/autoscaler"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Recover takes the sizes of the running Pods as each autoscaler's history, which was lost with the store. It also
// leaves these Pods alone for a day, because a short history is no reason to restart them. Call it in a rebuilt cluster
// after the nodes have reported, and before controllers start.
func Recover(tx *state.Txn, now time.Time) {
	cluster := tables.Cluster(tx)
	isRebuilt := cluster != nil && object.IsRecovering(cluster) // some nodes may report later
	for stored := range state.List[*vpa](tx, "") {
		workload := targetOf(tx, stored)
		if workload == nil {
			continue
		}
		pods := autoscaler.RunningPods(tx, workload)
		if len(pods) == 0 && !isRebuilt {
			continue
		}
		w := &object.WorkloadUsage{
			Kind:      object.KindOf(workload).Kind,
			Name:      workload.GetName(),
			HoldUntil: metav1.NewTime(now.Add(day).Truncate(time.Second)),
		}
		declared := podcontrol.FromTemplate(object.KindOf(workload).Workload.Template(workload), workload)
		admission.AdmitPod(tx, declared)
		for _, pod := range pods {
			addSizes(w, declared, pod, now)
		}
		a := stored.DeepCopy()
		a.Status.Recommendation = recommendPod(a, workload, w)
		setStatus(tx, a, len(pods), obstacle{}, now)
		putCheckpoint(tx, state.KeyOf(a), w)
	}
}

// addSizes records a day of the usage for which a Pod's requests would be recommended. Declared requests say nothing
// about usage.
func addSizes(w *object.WorkloadUsage, declared, pod *corev1.Pod, now time.Time) {
	for _, c := range pod.Spec.Containers {
		for _, original := range object.MeasuredContainers(&declared.Spec, c.Name) {
			for _, name := range podspec.ResizedResources(original.Resources, c.Resources) {
				h, request := historyOf(w, c.Name), c.Resources.Requests[name]
				h.advance(now)
				if name == corev1.ResourceCPU {
					h.addCPU(cpuScale.usageFor(request), day)
				} else {
					h.Memory[0].Needed = max(h.Memory[0].Needed, memoryScale.usageFor(request))
				}
			}
		}
	}
}
