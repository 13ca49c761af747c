package node

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

// withClaim makes a Pod's container use the claim "data".
func withClaim(p *corev1.Pod) {
	p.Spec.Volumes = []corev1.Volume{{Name: "v", VolumeSource: corev1.VolumeSource{
		PersistentVolumeClaim: &corev1.PersistentVolumeClaimVolumeSource{ClaimName: "data"},
	}}}
	p.Spec.Containers[0].VolumeMounts = []corev1.VolumeMount{{Name: "v", MountPath: "/v"}}
}

// boundClaim returns a response in which a volume of that name is bound to the claim "data".
func boundClaim(name string) nodeproto.ConfigResponse {
	v := corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: name}}
	v.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse("1Gi")}
	return nodeproto.ConfigResponse{Volumes: map[string]corev1.PersistentVolume{"data": v}}
}

// volumes returns the names of the volumes whose data is on the node.
func (c *cluster) volumes() (names []string) {
	c.t.Helper()
	all, err := c.engine.Volumes(context.Background())
	if err != nil {
		c.t.Fatal(err)
	}
	for i := range all {
		names = append(names, all[i].Name)
	}
	return names
}

// P13: only the explicit order of a server erases a volume.
func TestVolumeIsErasedOnlyOnServerOrder(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.config = boundClaim("pv")
		c.server.bind(aPod("web", withClaim))
		c.settle()
		c.wantStatus("uid-web", "Running app#0:Ready")
		for _, event := range []struct {
			name string
			do   func()
		}{
			{"the removal of its Pod", func() { c.server.delete("uid-web", 0) }},
			{"a Pod that the server does not know", func() {
				c.server.bind(aPod("other", withClaim))
				c.settle()
				c.server.drop("uid-other")
			}},
			{"a server that has lost its data", func() { c.server.loseStore() }},
			{"a restart of the agent", c.restart},
			{"a restart without servers", func() {
				c.server.failRequests(unreachable)
				c.restart()
				c.server.failRequests(nil)
			}},
		} {
			event.do()
			c.advance(time.Minute)
			if got := c.volumes(); !slices.Equal(got, []string{"pv"}) {
				t.Fatalf("volumes %q after %s, want pv", got, event.name)
			}
		}
		c.server.orderErase("pv")
		c.advance(pollWait)
		if got := c.volumes(); len(got) > 0 {
			t.Errorf("volumes %q, want that pv was erased", got)
		}
		if got := c.server.volume("pv"); !got.Erased {
			t.Errorf("last report %+v, want that it is erased", got)
		}
	})
}

func TestVolumeInUseIsErasedLater(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.config = boundClaim("pv")
		c.server.bind(aPod("web", withClaim))
		c.settle()
		c.server.orderErase("pv")
		c.advance(time.Minute)
		if got := c.volumes(); !slices.Equal(got, []string{"pv"}) || c.server.volume("pv").Erased {
			t.Errorf("volumes %q, reported %+v, want pv untouched", got, c.server.volume("pv"))
		}
		c.server.delete("uid-web", 0)
		c.advance(runtime.RetryBackoff.Max + time.Second)
		if got := c.volumes(); len(got) > 0 || !c.server.volume("pv").Erased {
			t.Errorf("volumes %q, reported %+v, want that pv was erased", got, c.server.volume("pv"))
		}
	})
}

// P5: a container that uses a claim restarts without servers, even after the agent has restarted.
func TestContainersWithVolumesRestartWithoutServers(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.config = boundClaim("pv")
		c.server.bind(aPod("web", withClaim))
		c.settle()
		c.server.failRequests(unreachable)
		c.restart()
		c.advance(serverWaitAtStartup)
		c.engine.Kill(c.containerID("uid-web", "app"), 1)
		c.advance(2 * time.Second)
		c.server.failRequests(nil)
		c.advance(runtime.RetryBackoff.Max + time.Second)
		c.wantStatus("uid-web", "Running app#1:Ready")
	})
}

// P13: a node that was unreachable receives a Pod's replacement in the same response that removes the Pod.
func TestPodWaitsUntilClaimIsReleased(t *testing.T) {
	for mode, together := range map[corev1.PersistentVolumeAccessMode]bool{
		corev1.ReadWriteOnce: false,
		corev1.ReadWriteMany: true,
	} {
		t.Run(string(mode), func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				config := boundClaim("pv")
				volume := config.Volumes["data"]
				volume.Spec.AccessModes = []corev1.PersistentVolumeAccessMode{mode}
				config.Volumes["data"] = volume
				c.server.config = config
				c.engine.Behave(always(runtimetest.Behaviour{IgnoresTerm: true}))
				slow := func(p *corev1.Pod) { p.Spec.TerminationGracePeriodSeconds = ptr.To[int64](60) }
				c.server.bind(aPod("old", withClaim, slow))
				c.settle()
				c.server.failRequests(unreachable)
				c.advance(time.Minute)
				c.server.drop("uid-old")
				c.server.bind(aPod("new", withClaim))
				c.server.failRequests(nil)
				c.advance(30 * time.Second)
				if got := c.starts("app") == 2; got != together {
					t.Errorf("both Pods run: %t, want %t", got, together)
				}
				c.advance(time.Minute)
				c.wantStatus("uid-new", "Running app#0:Ready")
			})
		})
	}
}

func TestVolumeGrowsOnServerOrder(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.config = boundClaim("pv")
		c.server.bind(aPod("web", withClaim))
		c.settle()
		c.server.mu.Lock()
		c.server.grow = map[string]resource.Quantity{"pv": resource.MustParse("2Gi")}
		c.server.mu.Unlock()
		c.advance(2 * pollWait)
		if got := c.server.volume("pv").Capacity; got.String() != "2Gi" {
			t.Errorf("reported capacity %s, want 2Gi", got.String())
		}
	})
}

func TestVolumesAndSizesAreReported(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.config = boundClaim("pv")
		c.server.bind(aPod("web", withClaim))
		c.settle()
		if got := c.server.volume("pv").Capacity; got.String() != "1Gi" {
			t.Errorf("reported capacity %s, want 1Gi", got.String())
		}
		c.restart()
		c.server.mu.Lock()
		defer c.server.mu.Unlock()
		if got := c.server.registeredVolumes; len(got) != 1 || got[0].Name != "pv" {
			t.Errorf("registered volumes %+v, want pv", got)
		}
	})
}

func TestVolumeMountFailureIsReported(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
			if call.Method == "StartContainer" {
				return &runtime.MountError{Volume: "data", Err: errors.New("no such device")}
			}
			return nil
		})
		c.server.bind(aPod("web"))
		c.advance(3 * time.Second)
		c.wantStatus("uid-web", "Pending app#0:ContainerCreating")
		const want = `MountVolume.SetUp failed for volume "data" : no such device`
		if got := c.server.status("uid-web").ContainerStatuses[0].State.Waiting.Message; got != want {
			t.Errorf("message = %q, want %q", got, want)
		}
		if got := c.server.eventReasons("web"); !slices.Contains(got, "FailedMount") {
			t.Errorf("events %q, want one of FailedMount", got)
		}
		c.engine.Intercept(nil)
		c.advance(10 * time.Second)
		c.wantStatus("uid-web", "Running app#0:Ready")
	})
}

func TestAgentReportsVolumeThatDisappears(t *testing.T) {
	inCluster(t, func(c *cluster) {
		reported := func() (names []string) {
			c.server.mu.Lock()
			defer c.server.mu.Unlock()
			for _, r := range c.server.reports {
				names = ptr.Deref(r.AllVolumes, names)
			}
			return names
		}
		c.server.config = boundClaim("pv")
		c.server.bind(aPod("web", withClaim))
		c.settle()
		c.server.delete("uid-web", 0)
		c.advance(time.Minute)
		if got := reported(); !slices.Equal(got, []string{"pv"}) {
			t.Fatalf("reported %q, want pv", got)
		}
		if err := c.engine.EraseVolume(context.Background(), "pv"); err != nil { // behind the agent's back
			t.Fatal(err)
		}
		c.advance(volumeCheckInterval + time.Second)
		if got := reported(); len(got) > 0 {
			t.Errorf("reported %q after the volume was deleted", got)
		}
	})
}
