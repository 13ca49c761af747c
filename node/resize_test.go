package node

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// withSize gives a Pod's container these requests, and equal limits.
func withSize(cpu, memory string) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		list := corev1.ResourceList{"cpu": resource.MustParse(cpu), "memory": resource.MustParse(memory)}
		p.Spec.Containers[0].Resources = corev1.ResourceRequirements{Requests: list, Limits: list}
	}
}

// wantSize checks the CPU and memory limits that a Pod's status reports, followed by its resize conditions.
func (c *cluster) wantSize(uid types.UID, want string) {
	c.t.Helper()
	status := c.server.status(uid)
	limits := status.ContainerStatuses[0].Resources.Limits
	got := limits.Cpu().String() + " " + limits.Memory().String()
	for _, condition := range status.Conditions {
		if condition.Type == corev1.PodResizePending || condition.Type == corev1.PodResizeInProgress {
			got += " " + string(condition.Type) + ":" + condition.Reason
		}
	}
	if got != want {
		c.t.Errorf("size = %q, want %q", got, want)
	}
}

// failMethod makes every call of one of the engine's methods fail.
func (c *cluster) failMethod(method string, err error) {
	c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
		if call.Method == method {
			return err
		}
		return nil
	})
}

func TestResizePersistsWithoutRestart(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", withSize("1", "1Gi")))
		c.settle()
		c.wantSize("uid-web", "1 1Gi")
		c.server.bind(aPod("web", withSize("2", "512Mi")))
		c.settle()
		c.wantSize("uid-web", "2 512Mi")
		if reasons := c.server.eventReasons("web"); !slices.Contains(reasons, "ResizeCompleted") {
			t.Errorf("events = %v", reasons)
		}
		c.stop()
		c.server.loseStore()
		c.start()
		c.advance(15 * time.Second)
		c.wantSize("uid-web", "2 512Mi")
		c.wantStatus("uid-web", "Running app#0:Ready")
		if n := c.starts("app"); n != 1 {
			t.Errorf("the container was started %d times", n)
		}
	})
}

func TestResizePolicyDecidesAboutARestart(t *testing.T) {
	restartForMemory := func(p *corev1.Pod) {
		p.Spec.Containers[0].ResizePolicy = []corev1.ContainerResizePolicy{
			{ResourceName: "cpu", RestartPolicy: corev1.NotRequired},
			{ResourceName: "memory", RestartPolicy: corev1.RestartContainer},
		}
	}
	inCluster(t, func(c *cluster) {
		for _, step := range []struct{ cpu, memory, want string }{
			{"1", "1Gi", "Running app#0:Ready"},
			{"2", "1Gi", "Running app#0:Ready"},
			{"2", "2Gi", "Running app#1:Ready"},
		} {
			c.server.bind(aPod("web", withSize(step.cpu, step.memory), restartForMemory))
			c.settle()
			c.wantStatus("uid-web", step.want)
			c.wantSize("uid-web", step.cpu+" "+step.memory)
		}
	})
}

// The node has four cores.
func TestResizeWaitsForCapacity(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", withSize("1", "1Gi")), aPod("other", withSize("2", "1Gi")))
		c.settle()
		c.server.bind(aPod("web", withSize("5", "1Gi")))
		c.settle()
		c.wantSize("uid-web", "1 1Gi PodResizePending:Infeasible")
		c.server.bind(aPod("web", withSize("3", "1Gi")))
		c.settle()
		c.restart()
		c.engine.Kill(c.containerID("uid-web", "app"), 137)
		c.settle()
		c.wantSize("uid-web", "1 1Gi PodResizePending:Deferred")
		c.server.delete("uid-other", 1)
		c.advance(2 * resizeRetryInterval)
		c.wantSize("uid-web", "3 1Gi")
		c.wantStatus("uid-web", "Running app#1:Ready")
	})
}

func TestResizesDoNotOvercommit(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("a", withSize("1", "1Gi")), aPod("b", withSize("1", "1Gi")))
		c.settle()
		c.server.bind(aPod("a", withSize("3", "1Gi")), aPod("b", withSize("3", "1Gi")))
		c.settle()
		var cores int64
		for _, uid := range []types.UID{"uid-a", "uid-b"} {
			cores += c.server.status(uid).ContainerStatuses[0].AllocatedResources.Cpu().Value()
		}
		if cores != 4 {
			t.Errorf("%d cores are allocated, want 4", cores)
		}
	})
}

func TestResizeFailureIsReportedAndRetried(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", withSize("1", "1Gi")))
		c.settle()
		c.failMethod("Resize", errors.New("it uses more memory"))
		c.server.bind(aPod("web", withSize("1", "64Mi")))
		c.settle()
		c.wantSize("uid-web", "1 1Gi PodResizeInProgress:Error")
		c.engine.Intercept(nil)
		c.advance(runtime.RetryBackoff.Max)
		c.wantSize("uid-web", "1 64Mi")
		c.wantStatus("uid-web", "Running app#0:Ready")
	})
}

func TestBadSubPathIsConfigError(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.failMethod("StartContainer", &runtime.ConfigError{Err: errors.New("it leads out of the volume")})
		c.server.bind(aPod("web"))
		c.settle()
		c.wantStatus("uid-web", "Pending app#0:CreateContainerConfigError")
	})
}

func TestNodeReportsHugePagesAndRuntimes(t *testing.T) {
	info := runtime.Info{Runtimes: []string{"runsc"}, Capacity: corev1.ResourceList{
		"memory":        resource.MustParse("8Gi"),
		"hugepages-2Mi": resource.MustParse("1Gi"),
		"hugepages-1Gi": resource.MustParse("2Gi"),
		podspec.GPU:     resource.MustParse("2"),
	}}
	s := nodeStatus(&Config{}, nil, nodeState{Info: info}, nil, t0)
	plain := nodeStatus(&Config{}, nil, nodeState{Info: runtime.Info{Capacity: corev1.ResourceList{
		"memory": resource.MustParse("8Gi"),
	}}}, nil, t0)
	if less := plain.Allocatable.Memory().Value() - s.Allocatable.Memory().Value(); less != 3<<30 {
		t.Errorf("huge pages take %d bytes of allocatable memory, want 3Gi", less)
	}
	for _, name := range []corev1.ResourceName{"hugepages-2Mi", podspec.GPU} {
		if !s.Allocatable[name].Equal(info.Capacity[name]) {
			t.Errorf("allocatable = %v, want all of %s", s.Allocatable, name)
		}
	}
	if len(s.RuntimeHandlers) != 1 || s.RuntimeHandlers[0].Name != "runsc" {
		t.Errorf("runtime handlers = %v", s.RuntimeHandlers)
	}
}

// Servers resize a Pod in place only if its status has a size.
func TestStatusKeepsSizeWhileContainerRestarts(t *testing.T) {
	pod := aPod("web", withSize("1", "1Gi"))
	c := &pod.Spec.Containers[0]
	killed := containerInstance{Container: runtime.Container{State: runtime.Exited, Resources: &c.Resources}}
	starting := containerInstance{Container: runtime.Container{State: runtime.Created, Attempt: 1}}
	o := newObservedState()
	o.Instances[c.Name] = []containerInstance{killed, starting}
	if status := containerStatus(desiredState{Pod: pod}, o, c); status.Resources == nil {
		t.Errorf("status = %+v, want the size of the last instance", status)
	}
}
