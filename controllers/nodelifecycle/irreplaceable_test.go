package nodelifecycle

import (
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestP18PodStaysOnFailedNodeUntilAnotherCanTakeIt(t *testing.T) {
	impatient := []corev1.Toleration{{Operator: corev1.TolerationOpExists, TolerationSeconds: new(int64(900))}}
	for name, release := range map[string]func(*term){
		"another node fits": func(m *term) {
			statetest.Update(m.t, m.store, func(tx *state.Txn) {
				state.Edit(tx, state.Key{Name: "n2"}, func(n *corev1.Node) { n.Labels = map[string]string{"a": "b"} })
			})
		},
		"Git drains the node":   func(m *term) { m.taint("n1", "repair") },
		"Git gives up the node": func(m *term) { m.taint("n1", corev1.TaintNodeOutOfService) },
		"its tolerationSeconds pass": func(m *term) {
			statetest.Update(m.t, m.store, func(tx *state.Txn) {
				state.Edit(tx, state.KeyOf(readyPod("p", "")), func(p *corev1.Pod) { p.Spec.Tolerations = impatient })
			})
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			pod := readyPod("p", "n1")
			pod.Spec.NodeSelector = map[string]string{"a": "b"}
			m := startTerm(t, statetest.New(t, homeCluster(), joined("n1"), joined("n2"), pod), "n2")
			defer m.end()
			m.advance(time.Hour)
			if m.pods() != 1 || len(terminating(m.store)) > 0 {
				t.Fatal("the Pod is evicted, although it can run nowhere else")
			}
			release(m)
			m.advance(recheckInterval)
			if m.pods() != 0 {
				t.Errorf("%s, but the Pod stays", name)
			}
		})
	}
}

func TestPodLeavesFailedNodeIfItCanPreempt(t *testing.T) {
	for priority, want := range map[int32]int{0: 2, 1: 1} {
		synctest.Test(t, func(t *testing.T) {
			pod, full := readyPod("p", "n1"), joined("n2")
			pod.Spec.Priority = &priority
			full.Status.Allocatable[corev1.ResourcePods] = resource.MustParse("1")
			m := startTerm(t, statetest.New(t, homeCluster(), joined("n1"), full, pod, readyPod("low", "n2")), "n2")
			defer m.end()
			m.advance(time.Hour)
			if m.pods() != want {
				t.Errorf("priority %d: %d Pods, want %d", priority, m.pods(), want)
			}
		})
	}
}

func TestP6PodStaysOnUnreachableNodeUntilAnotherHasItsImage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pod := readyPod("p", "n1")
		pod.Spec.Containers = []corev1.Container{{Image: "app:1"}}
		m := startTerm(t, statetest.New(t, homeCluster(), joined("n1"), joined("n2"), pod), "n2")
		defer m.end()
		m.advance(time.Hour)
		if m.pods() != 1 {
			t.Fatal("the Pod is evicted, although no other node has its image")
		}
		pulled := m.node("n2").DeepCopy()
		pulled.Status.Images = []corev1.ContainerImage{{Names: []string{"app:1"}}}
		statetest.Update(t, m.store, func(tx *state.Txn) { tx.SetStatus(pulled) })
		synctest.Wait()
		if m.pods() != 0 {
			t.Error("the Pod stays after the pull")
		}
	})
}
