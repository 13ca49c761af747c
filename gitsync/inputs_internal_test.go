package gitsync

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestP16WaitForOldNodeEnds(t *testing.T) {
	for name, tc := range map[string]struct {
		revision, podsNode string
		waited             time.Duration
		want               bool
	}{
		"only a node of the snapshot has Pods": {podsNode: "absent", want: true},
		"an old node has joined":               {podsNode: "joined"},
		"the time is up":                       {waited: oldNodeTimeout},
		"a commit is active":                   {revision: "abc"},
	} {
		cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "c"}}
		cluster.Status.Revision = tc.revision
		cluster.Status.Conditions = []metav1.Condition{{Type: object.Recovering, Status: metav1.ConditionTrue}}
		absent := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "absent"}}
		joined := &corev1.Node{ObjectMeta: metav1.ObjectMeta{Name: "joined"}}
		joined.Status.Conditions = []corev1.NodeCondition{{Type: corev1.NodeReady, Status: corev1.ConditionTrue}}
		pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "p"}}
		pod.Spec.NodeName = tc.podsNode
		if got := awaitsOldNode(statetest.New(t, cluster, absent, joined, pod).View(), tc.waited); got != tc.want {
			t.Errorf("%s: got %t", name, got)
		}
	}
}
