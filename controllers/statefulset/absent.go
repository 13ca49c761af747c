package statefulset

import (
	"fmt"
	"slices"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	apimeta "k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state/tables"
	"github.com/mainstay-cluster/mainstay/state/volumes"
)

// complete is the condition that a StatefulSet in a rebuilt cluster gets once all its Pods are known. From then on, a
// missing Pod cannot be running anywhere.
const complete appsv1.StatefulSetConditionType = "AllPodsKnown"

// nodePollInterval is how often a StatefulSet checks whether the nodes that it waits for are back.
const nodePollInterval = 5 * time.Second

// absentNodes returns the nodes on which missing Pods may still run: those of a rebuilt cluster that have not reported
// their Pods yet.
func (r *rollout) absentNodes() []string {
	if slices.ContainsFunc(r.status.Conditions, isComplete) {
		return nil
	}
	cluster := tables.Cluster(r.tx)
	if cluster == nil {
		return nil
	}
	rebuilt := apimeta.FindStatusCondition(cluster.Status.Conditions, object.Recovering)
	if rebuilt == nil || rebuilt.Status == metav1.ConditionFalse &&
		r.set.CreationTimestamp.After(rebuilt.LastTransitionTime.Time) {
		return nil // The StatefulSet is newer than the rebuild, so it has no Pods from before.
	}
	return volumes.Awaited(r.tx)
}

func isComplete(c appsv1.StatefulSetCondition) bool { return c.Type == complete }

// noteComplete sets the complete condition if all Pods are known while some nodes are still absent.
func (r *rollout) noteComplete() {
	if slices.Contains(r.pods, nil) || len(r.absentNodes()) == 0 {
		return
	}
	r.status.Conditions = append(r.status.Conditions, appsv1.StatefulSetCondition{
		Type:               complete,
		Status:             corev1.ConditionTrue,
		LastTransitionTime: metav1.NewTime(r.now.Truncate(time.Second)),
	})
}

// mayRunElsewhere reports whether a missing Pod may still run on an absent node. If so, it records the reason for
// waiting and schedules another check.
func (r *rollout) mayRunElsewhere(name string) bool {
	nodes := r.absentNodes()
	if len(nodes) == 0 {
		return false
	}
	r.waits = fmt.Sprintf("Pod %s may still run on a node that has not come back since the cluster was rebuilt: "+
		"start %s, or remove from Git what is off for good", name, strings.Join(nodes, ", "))
	r.requeueAfter(nodePollInterval)
	return true
}
