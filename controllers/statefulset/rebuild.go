package statefulset

import (
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
)

// allPodsKnown is the condition that a StatefulSet in a rebuilt cluster gets once all its Pods are known. From then on,
// a missing Pod cannot be running anywhere.
const allPodsKnown appsv1.StatefulSetConditionType = "AllPodsKnown"

// unreportedNodes returns the nodes on which missing Pods may still be running. These are the nodes that have not
// reported their Pods since the cluster was rebuilt.
func (r *statefulSetSync) unreportedNodes() []string {
	if slices.ContainsFunc(r.status.Conditions, isAllPodsKnown) {
		return nil
	}
	return podcontrol.UnreportedNodes(r.Tx, r.set)
}

func isAllPodsKnown(c appsv1.StatefulSetCondition) bool { return c.Type == allPodsKnown }

// syncAllPodsKnown sets the AllPodsKnown condition if every Pod exists although some nodes have not reported yet.
func (r *statefulSetSync) syncAllPodsKnown() {
	if slices.Contains(r.pods, nil) || len(r.unreportedNodes()) == 0 {
		return
	}
	r.status.Conditions = append(r.status.Conditions, appsv1.StatefulSetCondition{
		Type:               allPodsKnown,
		Status:             corev1.ConditionTrue,
		LastTransitionTime: metav1.NewTime(r.Now.Truncate(time.Second)),
	})
}

// mayRunElsewhere reports whether a missing Pod may still be running on a node that has not reported yet. If so, it
// records the reason for waiting and schedules another check.
func (r *statefulSetSync) mayRunElsewhere(name string) bool {
	nodes := r.unreportedNodes()
	if len(nodes) == 0 {
		return false
	}
	r.WaitReason = fmt.Sprintf("Pod %s may still be running on a node that has not joined yet: start %s; %s",
		name, strings.Join(nodes, ", "), volumes.LostNodeAdvice)
	r.RequeueAfter(podcontrol.NodePollInterval)
	return true
}
