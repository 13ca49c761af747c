package nodelifecycle

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podproblem"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// ownedBySet makes a StatefulSet the owner of a Pod.
func ownedBySet(pod *corev1.Pod) {
	pod.OwnerReferences = []metav1.OwnerReference{{
		APIVersion: "apps/v1",
		Kind:       "StatefulSet",
		Name:       "db",
		UID:        "db",
		Controller: new(true),
	}}
}

// using returns a function that makes a Pod use a volume with the given modes. If onNode is not empty, only that node
// can mount the volume.
func using(onNode string, modes ...corev1.PersistentVolumeAccessMode) func(*corev1.Pod) []object.Object {
	return func(pod *corev1.Pod) []object.Object {
		pod.Spec.Volumes = []corev1.Volume{{Name: "data", VolumeSource: corev1.VolumeSource{
			PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"},
		}}}
		claim := &corev1.PersistentVolumeClaim{ObjectMeta: metav1.ObjectMeta{Namespace: "default", Name: "data"}}
		claim.Spec.VolumeName = "v"
		volume := &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "v"}}
		volume.Spec.AccessModes = modes
		if onNode != "" {
			volume.Spec.NodeAffinity = provision.VolumeAffinityFor(onNode)
		}
		return []object.Object{claim, volume}
	}
}

// P13: no two Pods write to a volume, or have the same identity, on two nodes at once.
func TestEvictionWaitsForPodThatMustNotRunTwice(t *testing.T) {
	names, _ := numberedNodes(3)
	for name, tc := range map[string]struct {
		how  func(*corev1.Pod) []object.Object
		held bool
	}{
		"any Pod":                {func(*corev1.Pod) []object.Object { return nil }, false},
		"of a StatefulSet":       {func(pod *corev1.Pod) []object.Object { ownedBySet(pod); return nil }, true},
		"a volume of one writer": {using("", corev1.ReadWriteOnce), true},
		"a shared volume":        {using("", corev1.ReadWriteOnce, corev1.ReadWriteMany), false},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				_, objects := numberedNodes(3)
				pod := readyPod("db-0", names[0])
				others := tc.how(pod)
				cluster := homeCluster()
				cluster.Status.Level = object.Level
				m := startTerm(t, statetest.New(t, append(append(objects, cluster, pod), others...)...), names...)
				defer m.end()
				m.alive[names[0]] = false
				m.advance(time.Hour)
				if held := m.pods() == 1; held != tc.held || len(terminating(m.store)) > 0 {
					t.Fatalf("the Pod waits for its node: %t, want %t; %d Pods", held, tc.held, m.pods())
				}
				if !tc.held {
					return
				}
				pod, _ = state.Get[*corev1.Pod](m.store.View(), state.KeyOf(pod))
				why := podproblem.DiagnosePod(pod).Summary()
				if !strings.Contains(why, names[0]) || !strings.Contains(why, corev1.TaintNodeOutOfService) {
					t.Errorf("the Pod's problem is %q, want the node and what to do", why)
				}
				m.taint(names[0], corev1.TaintNodeOutOfService)
				if m.pods() != 0 {
					t.Error("the Pod is still there although its node is out of service")
				}
			})
		})
	}
}

// While a node is reachable, it can stop its Pods itself.
func TestOutOfServiceTaintDrainsReachableNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		names, objects := numberedNodes(3)
		m := startTerm(t, statetest.New(t, append(objects, homeCluster(), readyPod("p", names[0]))...), names...)
		defer m.end()
		m.taint(names[0], corev1.TaintNodeOutOfService)
		if len(terminating(m.store)) != 1 {
			t.Errorf("%d Pods are terminating, want the one on the node", len(terminating(m.store)))
		}
	})
}

// taint gives a node a taint, as Git does.
func (m *term) taint(name, key string) {
	statetest.Update(m.t, m.store, func(tx *state.Txn) {
		node := m.node(name).DeepCopy()
		node.Spec.Taints = append(node.Spec.Taints, corev1.Taint{Key: key, Effect: corev1.TaintEffectNoExecute})
		tx.Update(node)
	})
	synctest.Wait()
}
