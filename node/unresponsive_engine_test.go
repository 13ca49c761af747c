package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// While an engine hangs no Pod fails, and when it responds again no Pod is restarted.
func TestEngineHangRestartsNoPod(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", withReadinessProbe, func(p *corev1.Pod) {
			p.Spec.Containers[0].LivenessProbe = &corev1.Probe{
				ProbeHandler:     execOf("alive"),
				PeriodSeconds:    5,
				FailureThreshold: 2,
			}
		}))
		c.settle()
		var hangs atomic.Bool
		hangs.Store(true)
		c.engine.Intercept(func(ctx context.Context, call runtimetest.Call) error {
			if hangs.Load() {
				<-ctx.Done()
				return context.Cause(ctx)
			}
			return nil
		})
		c.advance(35 * time.Second)
		for _, condition := range []corev1.NodeConditionType{conditionEngine, corev1.NodeReady} {
			if got := conditionOf(c.node(), condition); got != corev1.ConditionFalse {
				t.Errorf("%s = %s, want False", condition, got)
			}
		}
		c.advance(time.Minute)
		c.wantStatus("uid-web", "Running app#0:Ready")
		hangs.Store(false)
		c.advance(time.Minute)
		c.wantStatus("uid-web", "Running app#0:Ready")
		if c.starts("app") != 1 {
			t.Error("the container was restarted")
		}
		if got := conditionOf(c.node(), corev1.NodeReady); got != corev1.ConditionTrue {
			t.Errorf("Ready = %s, want True", got)
		}
	})
}

// A server may know the node from an earlier run. It must send no more Pods if a new agent finds no engine.
func TestNodeIsNotReadyWithoutEngine(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		c.stop()
		refused := errors.New("cannot connect to the Docker daemon")
		c.engine.Intercept(func(context.Context, runtimetest.Call) error { return refused })
		c.start()
		c.advance(engineNotReadyAfter / 2)
		if got := conditionOf(c.node(), corev1.NodeReady); got != corev1.ConditionTrue {
			t.Errorf("Ready = %s after a moment, want True", got)
		}
		c.advance(engineNotReadyAfter + runtime.RetryBackoff.Max)
		if got := conditionOf(c.node(), corev1.NodeReady); got != corev1.ConditionFalse {
			t.Errorf("Ready = %s, want False", got)
		}
		c.wantStatus("uid-web", "Running app#0:Ready")
		c.engine.Intercept(nil)
		c.advance(runtime.RetryBackoff.Max + time.Second)
		if got := conditionOf(c.node(), corev1.NodeReady); got != corev1.ConditionTrue {
			t.Errorf("Ready = %s with an engine, want True", got)
		}
		if c.starts("app") != 1 {
			t.Error("the container was restarted")
		}
	})
}

// While a Pod range cannot be used, the node is not Ready, and Pods wait. Both say why.
func TestNodeIsNotReadyWithUnusablePodCIDR(t *testing.T) {
	inCluster(t, func(c *cluster) {
		overlap := errors.New("the Pod range overlaps that of interface ms-1")
		var fails atomic.Bool
		fails.Store(true)
		c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
			if fails.Load() && (call.Method == "Configure" || call.Method == "EnsureSandbox") {
				return overlap
			}
			return nil
		})
		c.restart()
		c.server.bind(aPod("web"))
		c.advance(15 * time.Second)
		c.wantStatus("uid-web", "Pending app#0:ContainerCreating")
		if got := c.server.status("uid-web").ContainerStatuses[0].State.Waiting.Message; got != overlap.Error() {
			t.Errorf("the Pod's message = %q, want %q", got, overlap)
		}
		conditions := c.node().Status.Conditions
		if !slices.ContainsFunc(conditions, func(nc corev1.NodeCondition) bool {
			return nc.Type == corev1.NodeReady &&
				nc.Status == corev1.ConditionFalse &&
				strings.Contains(nc.Message, overlap.Error())
		}) {
			t.Errorf("conditions = %+v, want Ready False because %q", conditions, overlap)
		}
		fails.Store(false)
		c.advance(25 * time.Second)
		c.wantStatus("uid-web", "Running app#0:Ready")
		if got := conditionOf(c.node(), corev1.NodeReady); got != corev1.ConditionTrue {
			t.Errorf("Ready = %s, want True", got)
		}
	})
}

// conditionOf returns the status of a node's condition.
func conditionOf(n *corev1.Node, t corev1.NodeConditionType) corev1.ConditionStatus {
	for _, c := range n.Status.Conditions {
		if c.Type == t {
			return c.Status
		}
	}
	return corev1.ConditionUnknown
}

func TestEngineCallTimesOut(t *testing.T) {
	inCluster(t, func(c *cluster) {
		var hung atomic.Bool
		c.engine.Intercept(func(ctx context.Context, call runtimetest.Call) error {
			if call.Method == "StartContainer" && hung.CompareAndSwap(false, true) {
				<-ctx.Done()
				return context.Cause(ctx)
			}
			return nil
		})
		c.server.bind(aPod("web"), aPod("db"))
		c.advance(3 * time.Minute)
		c.wantStatus("uid-web", "Running app#0:Ready")
		c.wantStatus("uid-db", "Running app#0:Ready")
	})
}
