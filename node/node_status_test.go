package node

import (
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestNodeStatus(t *testing.T) {
	v := nodeState{
		NetworkReady: true,
		Reserved:     corev1.ResourceList{corev1.ResourceMemory: resource.MustParse("1Gi")},
		Info: runtime.Info{
			Engine:       "docker://20.10",
			Architecture: "amd64",
			Capacity: corev1.ResourceList{
				corev1.ResourceCPU:    resource.MustParse("2"),
				corev1.ResourceMemory: resource.MustParse("4Gi"),
			},
		},
	}
	n := newNode(&Config{Name: "n1", Version: "v1"}, []string{"192.0.2.1"}, v, nil, time.Now())
	if got := n.Status.Allocatable.Memory().String(); got != "3Gi" {
		t.Errorf("allocatable memory = %s, want 3Gi", got)
	}
	if got := n.Status.Capacity.Pods().Value(); got != maxPods {
		t.Errorf("pods = %d, want %d", got, maxPods)
	}
	for label, want := range map[string]string{
		"kubernetes.io/hostname": "n1",
		"kubernetes.io/os":       "linux",
		"kubernetes.io/arch":     "amd64",
	} {
		if n.Labels[label] != want {
			t.Errorf("label %s = %q, want %q", label, n.Labels[label], want)
		}
	}
	if n.Status.Addresses[0].Address != "192.0.2.1" {
		t.Errorf("addresses = %v", n.Status.Addresses)
	}
	for condition, want := range map[corev1.NodeConditionType]corev1.ConditionStatus{
		conditionLiveRestore: corev1.ConditionFalse,
		corev1.NodeReady:     corev1.ConditionTrue,
	} {
		if got := conditionOf(n, condition); got != want {
			t.Errorf("%s = %s, want %s", condition, got, want)
		}
	}
}

func TestNodeReadiness(t *testing.T) {
	for name, tc := range map[string]struct {
		v      nodeState
		ready  corev1.ConditionStatus
		engine corev1.ConditionStatus
	}{
		"all is well": {
			v:      nodeState{NetworkReady: true},
			ready:  "True",
			engine: "True",
		},
		"no Pod range yet": {
			v:      nodeState{},
			ready:  "False",
			engine: "True",
		},
		"engine silent for a moment": {
			v:      nodeState{NetworkReady: true, EngineError: "e", UnresponsiveFor: time.Second},
			ready:  "True",
			engine: "False",
		},
		"engine silent for longer": {
			v:      nodeState{NetworkReady: true, EngineError: "e", UnresponsiveFor: time.Minute},
			ready:  "False",
			engine: "False",
		},
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(&Config{}, nil, tc.v, nil, time.Now())
			if got := conditionOf(n, corev1.NodeReady); got != tc.ready {
				t.Errorf("Ready = %s, want %s", got, tc.ready)
			}
			if got := conditionOf(n, conditionEngine); got != tc.engine {
				t.Errorf("%s = %s, want %s", conditionEngine, got, tc.engine)
			}
		})
	}
}

func TestUnchangedNodeConditionsKeepTheirTimes(t *testing.T) {
	before := nodeStatus(&Config{}, nil, nodeState{NetworkReady: true}, nil, t0)
	after := nodeStatus(&Config{}, nil, nodeState{}, nil, t0.Add(time.Hour))
	preserveConditionTimes(&after, &before)
	for i, c := range after.Conditions {
		old := before.Conditions[i].LastTransitionTime
		changed := c.Type == corev1.NodeReady
		if c.LastTransitionTime.Equal(&old) == changed {
			t.Errorf("condition %s: changed at %s, before at %s", c.Type, c.LastTransitionTime, old)
		}
	}
}
