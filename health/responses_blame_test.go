package health

import (
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// putWorkload stores a workload, and a Pod that it has created at a time.
func putWorkload(t *testing.T, s *state.Store, name, after string, created time.Time) *corev1.Pod {
	key := state.Key{Namespace: "shop", Name: name}
	set := &appsv1.DaemonSet{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: name}}
	set.Annotations = map[string]string{object.AfterAnnotation: after}
	statetest.Put(t, s, set)
	set, _ = state.Get[*appsv1.DaemonSet](s.View(), key)
	pod := &corev1.Pod{ObjectMeta: metav1.ObjectMeta{Namespace: key.Namespace, Name: name}}
	pod.OwnerReferences = []metav1.OwnerReference{*metav1.NewControllerRef(set, object.KindOf(set).GroupVersionKind)}
	statetest.Put(t, s, pod)
	pod, _ = state.Get[*corev1.Pod](s.View(), key)
	pod = pod.DeepCopy()
	pod.CreationTimestamp = metav1.NewTime(created)
	return pod
}

func TestP7ErrorsOfAProxyAreTracedToWhatWasReplacedLast(t *testing.T) {
	now := time.Date(2027, 1, 1, 12, 0, 0, 0, time.UTC)
	cluster := &object.Cluster{Status: object.ClusterStatus{Level: object.Level}}
	cluster.Name = "home"
	for want, proxyCreated := range map[string]time.Time{"app": now.Add(-time.Hour), "proxy": now.Add(time.Hour)} {
		s := statetest.NewAt(t, now, cluster.DeepCopy())
		putWorkload(t, s, "app", "", now)
		proxy := putWorkload(t, s, "proxy", "DaemonSet/app", proxyCreated)
		if got := lastReplaced(s.View(), proxy).GetName(); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
