package controllers_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/intstr"

	"github.com/mainstay-cluster/mainstay/controllers/podcontrol"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/test/tier"
)

// history is a random sequence of commits, faults and the work of controllers and nodes, in any order.
type history struct {
	*sim
	random *rand.Rand
	runs   map[string]types.UID // Pods whose containers run on some node, by name
	log    []string
}

// In any history, no two Pods of an ordinal run at once, and Pods start and stop in order. Once the template is good
// and the faults stop, the StatefulSet converges to what Git declares.
func TestStatefulSetRandomHistoriesConverge(t *testing.T) {
	for seed := range tier.Size[uint64](40, 200) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			h := &history{random: rand.New(rand.NewPCG(seed, 0)), runs: map[string]types.UID{}}
			set := statefulSetOf(int32(h.random.IntN(5)))
			if h.random.IntN(3) == 0 {
				set.Spec.PodManagementPolicy = appsv1.ParallelPodManagement
			}
			h.sim = newSetSim(t, set)
			h.sim.stuck = broken
			defer func() {
				if t.Failed() {
					t.Logf("history: %v", h.log)
				}
			}()
			for range 120 {
				h.randomStep()
			}
			h.mustConverge()
		})
	}
}

// randomStep performs one random step.
func (h *history) randomStep() {
	pods := h.pods()
	switch n := h.random.IntN(40); {
	case n == 0:
		h.commit()
	case n == 1 && len(pods) > 0: // a drain
		h.note("drain")
		pod := pods[h.random.IntN(len(pods))]
		statetest.Update(h.t, h.store, func(tx *state.Txn) { podcontrol.Delete(tx, pod, h.now) })
	case n == 2 && len(pods) > 0: // a probe fails
		h.note("unready")
		pod := pods[h.random.IntN(len(pods))]
		statetest.Update(h.t, h.store, func(tx *state.Txn) {
			tx.SetStatus(podstatus.MarkNotReady(pod, "Probe", "", h.now))
		})
	case n == 3:
		h.note("time")
		h.now = h.now.Add(time.Duration(h.random.IntN(15)) * time.Minute)
	case n < 15 || len(pods) == 0:
		h.runController()
	default:
		h.runNode(pods[h.random.IntN(len(pods))])
	}
}

func (h *history) note(what string) { h.log = append(h.log, what+" → "+h.podSummary()) }

// commit changes one thing in Git.
func (h *history) commit() {
	h.changeSet(func(spec *appsv1.StatefulSetSpec) {
		switch h.random.IntN(5) {
		case 0:
			spec.Replicas = new(int32(h.random.IntN(6)))
		case 1:
			withPartition(int32(h.random.IntN(4)))(spec)
		case 2:
			spec.UpdateStrategy.RollingUpdate = &appsv1.RollingUpdateStatefulSetStrategy{
				MaxUnavailable: new(intstr.FromInt32(1 + h.random.Int32N(3))),
			}
		case 3:
			spec.Ordinals = &appsv1.StatefulSetOrdinals{Start: h.random.Int32N(3)}
		default:
			useImage([]string{"app:1", "app:2", "app:3", "app:bad1", "app:bad2"}[h.random.IntN(5)])(spec)
		}
	})
	h.note("commit")
}

// runController lets the controller work, and checks the order in which it starts and stops Pods.
func (h *history) runController() {
	before := h.pods()
	h.reconcile("statefulset", state.KeyOf(h.set()))
	after := h.pods()
	if h.podSummary() != "" {
		h.note("control")
	}
	if h.set().Spec.PodManagementPolicy == appsv1.ParallelPodManagement {
		return
	}
	had := func(pod *corev1.Pod) bool {
		return slices.ContainsFunc(before, func(p *corev1.Pod) bool { return p.UID == pod.UID })
	}
	for _, pod := range after {
		if !had(pod) {
			h.mustHaveAllBelow(pod, after)
		}
	}
}

// mustHaveAllBelow fails unless every wanted Pod below a new one was available when it was created.
func (h *history) mustHaveAllBelow(started *corev1.Pod, pods []*corev1.Pod) {
	h.t.Helper()
	_, last, _ := object.SplitOrdinal(started.Name)
	available := 0
	for _, pod := range pods {
		_, ordinal, _ := object.SplitOrdinal(pod.Name)
		if ordinal >= object.FirstOrdinal(h.set()) && ordinal < last && podstatus.PodReady(pod) {
			available++
		}
	}
	if want := last - object.FirstOrdinal(h.set()); available != want {
		h.t.Fatalf("%s was started while %d Pods below it were available, want %d", started.Name, available, want)
	}
}

// runNode performs a node's next step for a Pod, and tracks which Pods run.
func (h *history) runNode(pod *corev1.Pod) {
	h.advance(pod, h.random.IntN(2))
	now, ok := state.Get[*corev1.Pod](h.store.View(), state.KeyOf(pod))
	if !ok {
		delete(h.runs, pod.Name)
		return
	}
	if now.Spec.NodeName == "" {
		return
	}
	if other, runs := h.runs[pod.Name]; runs && other != pod.UID {
		h.t.Fatalf("two Pods %s run at the same time", pod.Name)
	}
	h.runs[pod.Name] = pod.UID
}

// mustConverge fixes the template, runs all remaining steps, and checks the result.
func (h *history) mustConverge() {
	h.t.Helper()
	h.changeSet(useImage("app:9"))
	for range 4 {
		h.finish()
		h.now = h.now.Add(object.ProgressDeadline)
		if strings.Contains(h.podSummary(), "bad") { // below the partition, which only Git may lower
			h.changeSet(withPartition(0))
		}
	}
	set := h.set()
	if rollout := object.KindOf(set).Workload.Rollout(set); !rollout.Done {
		h.t.Fatalf("the rollout is not done: %s, status %+v", h.podSummary(), set.Status)
	}
	first, keep := object.FirstOrdinal(set), int(object.Partition(set))
	pods := h.pods()
	if len(pods) != int(*set.Spec.Replicas) {
		h.t.Fatalf("Pods are %s, want %d", h.podSummary(), *set.Spec.Replicas)
	}
	for i, pod := range pods {
		if pod.Name != fmt.Sprint("db-", first+i) || i >= keep && pod.Spec.Containers[0].Image != "app:9" {
			h.t.Errorf("Pods are %s, want ordinals from %d, and version 9 from the %dth on",
				h.podSummary(), first, keep)
		}
	}
}
