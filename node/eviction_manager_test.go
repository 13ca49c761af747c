package node

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

const mebi = 1 << 20

func plenty(r *runtime.Availability)       { r.ImageFS.Space.Free = 50 * gibi }
func littleMemory(r *runtime.Availability) { plenty(r); r.Memory.Free = 90 * mebi }
func fullDisk(r *runtime.Availability)     { r.ImageFS.Space.Free = 14 * gibi }

func critical(p *corev1.Pod) { p.Spec.Priority = new(int32(2_000_000_000)) }

// burstable gives a Pod a request, so that it is not BestEffort.
func burstable(p *corev1.Pod) {
	p.Spec.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1m")}
}

// startPodUsing starts a Pod that uses the given number of MiB of memory, and has the same number of processes.
func (c *cluster) startPodUsing(name string, amount uint64, change ...func(*corev1.Pod)) {
	c.server.bind(aPod(name, change...))
	c.settle()
	c.engine.SetLoad(types.UID("uid-"+name), "app", runtimetest.Load{Memory: amount * mebi, Processes: amount})
}

// shortageUntil makes the host short of a resource until the engine has received the given number of calls to method.
func (c *cluster) shortageUntil(short func(*runtime.Availability), method string, times int) {
	c.engine.SetAvailability(roomWith(short))
	c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
		if call.Method == method && len(c.callsOf(method)) >= times {
			c.engine.SetAvailability(roomWith(plenty))
		}
		return nil
	})
}

// callsOf returns the Pod or the image of each call of a method.
func (c *cluster) callsOf(method string) (about []string) {
	for _, call := range c.engine.Calls() {
		if call.Method == method {
			about = append(about, strings.TrimPrefix(string(call.UID), "uid-")+call.Image)
		}
	}
	return about
}

func (c *cluster) wantCalls(method string, want ...string) {
	c.t.Helper()
	if got := c.callsOf(method); !slices.Equal(got, want) {
		c.t.Errorf("%s was called for %v, want %v", method, got, want)
	}
}

func (c *cluster) wantEvent(about, reason string) {
	c.t.Helper()
	if got := c.server.eventReasons(about); !slices.Contains(got, reason) {
		c.t.Errorf("Events of %s: %v, want %s among them", about, got, reason)
	}
}

func (c *cluster) wantEvicted(uid types.UID, scarce string) {
	c.t.Helper()
	pod := &corev1.Pod{Status: c.server.status(uid)}
	s, target := pod.Status, podstatus.PodCondition(pod, corev1.DisruptionTarget)
	explained := strings.HasPrefix(s.Message, "The node was low on resource: "+scarce)
	hasSandbox := findCondition(&pod.Status, corev1.PodReadyToStartContainers).Status == corev1.ConditionTrue
	isStopped := podstatus.PodFinished(pod) && len(runtime.RunningIDs(pod)) == 0 && !hasSandbox
	if !isStopped || s.Reason != "Evicted" || !explained {
		c.t.Errorf("%s is %s, %s: %q; want it evicted for %s", uid, describe(&s), s.Reason, s.Message, scarce)
	}
	if target.Status != corev1.ConditionTrue || target.Reason != "TerminationByKubelet" || target.Message != s.Message {
		c.t.Errorf("DisruptionTarget of %s: %+v", uid, target)
	}
}

func TestEvictionContinuesUntilShortageEnds(t *testing.T) {
	for scarce, short := range map[string]func(*runtime.Availability){
		"memory": littleMemory,
		"pids":   func(r *runtime.Availability) { plenty(r); r.PIDs.Free = 9 },
	} {
		inCluster(t, func(c *cluster) {
			c.engine.Behave(always(runtimetest.Behaviour{IgnoresTerm: true}))
			c.startPodUsing("critical", 900, critical)
			c.startPodUsing("small", 20)
			c.startPodUsing("large", 300)
			c.startPodUsing("medium", 100)
			c.shortageUntil(short, "EndSandbox", 2)
			c.advance(time.Minute)
			c.wantCalls("StopContainer", "large", "medium")
			c.wantEvicted("uid-large", scarce)
			c.wantEvicted("uid-medium", scarce)
			c.wantStatus("uid-small", "Running app#0:Ready")
			c.wantEvent("large", "Evicted")
			c.wantEvent("n1", "EvictionThresholdMet")
		})
	}
}

func TestEvictionSkipsPodPastDeadline(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.Behave(always(runtimetest.Behaviour{IgnoresTerm: true}))
		c.startPodUsing("overdue", 900, func(p *corev1.Pod) {
			p.Spec.ActiveDeadlineSeconds = new(int64(5))
			p.Spec.TerminationGracePeriodSeconds = new(int64(3600))
		})
		c.startPodUsing("small", 20)
		c.advance(10 * time.Second)
		c.shortageUntil(littleMemory, "EndSandbox", 1)
		c.advance(time.Minute)
		c.wantEvicted("uid-small", "memory")
	})
}

func TestEvictionHonorsSoftGracePeriods(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.eviction.Soft = eviction.Thresholds{eviction.Memory: {Number: 2 * gibi}}
		c.eviction.SoftGrace = eviction.Periods{eviction.Memory: time.Minute}
		c.eviction.MaxPodGrace = 20
		c.engine.Behave(always(runtimetest.Behaviour{IgnoresTerm: true}))
		c.restart()
		c.startPodUsing("first", 3000)
		c.startPodUsing("second", 2000)
		c.engine.SetAvailability(roomWith(plenty)) // 1 GiB of memory
		c.advance(time.Minute)
		if got := conditionOf(c.node(), corev1.NodeMemoryPressure); got != corev1.ConditionTrue {
			t.Errorf("MemoryPressure = %s during the grace period", got)
		}
		c.wantCalls("StopContainer")
		c.advance(19 * time.Second)
		stopping := &corev1.Pod{Status: c.server.status("uid-first")}
		target := podstatus.PodCondition(stopping, corev1.DisruptionTarget)
		if podstatus.PodFinished(stopping) || podstatus.PodReady(stopping) || target.Status != corev1.ConditionTrue {
			t.Errorf("during its grace period the Pod is %s, with %+v", describe(&stopping.Status), target)
		}
		c.wantCalls("StopContainer", "first")
		c.advance(11 * time.Second)
		c.wantEvicted("uid-first", "memory")
	})
}

// P5: a node protects itself without servers, and remembers that across a restart.
func TestEvictionNeedsNoServer(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.startPodUsing("hog", 300)
		c.server.failRequests(func(string) error { return errors.New("no route to host") })
		c.shortageUntil(littleMemory, "EndSandbox", 1)
		c.advance(time.Minute)
		c.wantCalls("StopContainer", "hog")
		c.restart()
		c.advance(time.Minute)
		c.server.loseStore()
		c.server.failRequests(nil)
		c.advance(time.Minute)
		c.wantEvicted("uid-hog", "memory")
		c.wantCalls("StartContainer", "hog")
	})
}

func TestAdmissionBlocksPodsAfterEviction(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.startPodUsing("hog", 3000) // more than is available after its eviction
		c.shortageUntil(littleMemory, "EndSandbox", 1)
		c.advance(time.Minute)
		tolerant := func(p *corev1.Pod) { p.Spec.Tolerations = []corev1.Toleration{{Operator: "Exists"}} }
		c.server.bind(aPod("best-effort"), aPod("burstable", burstable), aPod("tolerant", tolerant))
		c.advance(time.Minute)
		c.wantStatus("uid-best-effort", "Pending app#0:ContainerCreating")
		c.wantEvent("best-effort", "NodeUnderPressure")
		c.wantStatus("uid-burstable", "Running app#0:Ready")
		c.wantStatus("uid-tolerant", "Running app#0:Ready")
		c.advance(c.eviction.Transition)
		c.wantStatus("uid-best-effort", "Running app#0:Ready")
	})
}

func TestEvictionIsSkippedIfOthersFilledDisk(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.startPodUsing("web", 1)
		c.engine.SetDiskUse("uid-web", runtime.DiskUse{Layers: runtime.Footprint{Bytes: 50 * mebi}})
		c.engine.SetAvailability(roomWith(fullDisk))
		c.advance(time.Minute)
		c.startPodUsing("new", 1)
		c.wantStatus("uid-web", "Running app#0:Ready")
		c.wantStatus("uid-new", "Running app#0:Ready")
		c.wantEvent("n1", "EvictionWouldNotHelp")
	})
}

func TestEvictionForDiskRemovesPodFiles(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.startPodUsing("writer", 1)
		c.startPodUsing("other", 1)
		c.engine.SetDiskUse("uid-writer", runtime.DiskUse{Layers: runtime.Footprint{Bytes: 3 * gibi}})
		c.engine.SetDiskUse("uid-other", runtime.DiskUse{Layers: runtime.Footprint{Bytes: 2 * gibi}})
		c.shortageUntil(fullDisk, "RemoveContainer", 1)
		c.advance(time.Minute)
		c.wantCalls("RemoveContainer", "writer")
		c.wantCalls("RemoveEmptyDirs", "writer")
		c.wantStatus("uid-other", "Running app#0:Ready")
		c.server.loseStore()
		c.restart()
		c.advance(time.Minute)
		c.wantEvicted("uid-writer", "ephemeral-storage")
		c.wantCalls("StartContainer", "writer", "other")
	})
}

func TestContainerGCKeepsNewestAttempt(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.startPodUsing("job", 0, withScript("exit 0"), withRestartPolicy(corev1.RestartPolicyNever))
		c.startPodUsing("web", 0)
		c.engine.Kill(c.containerID("uid-web", "app"), 1)
		c.engine.SetAvailability(roomWith(func(r *runtime.Availability) { r.ImageFS.Space.Free = 16 * gibi }))
		c.advance(time.Minute)
		c.wantCalls("RemoveContainer")
		c.engine.SetAvailability(roomWith(fullDisk))
		c.advance(time.Minute)
		c.wantCalls("RemoveContainer", "web")
		c.server.loseStore()
		c.restart()
		c.wantStatus("uid-job", "Succeeded app#0:Completed(0)")
		c.wantStatus("uid-web", "Running app#1:Ready")
	})
}

// pullImages makes the engine pull images one after the other, as if for Pods that have gone since.
func (c *cluster) pullImages(images ...string) {
	for _, image := range images {
		c.engine.SetRegistry(image, nil)
		if _, err := c.engine.EnsureImage(c.t.Context(), image, corev1.PullAlways, nil); err != nil {
			c.t.Fatal(err)
		}
		c.advance(time.Second)
	}
}

func TestImageGCRunsBeforeEviction(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.startPodUsing("writer", 1)
		c.engine.SetDiskUse("uid-writer", runtime.DiskUse{Layers: runtime.Footprint{Bytes: 3 * gibi}})
		c.pullImages("oldest:1", "older:1", "newer:1")
		c.advance(c.eviction.MinImageAge)
		c.shortageUntil(fullDisk, "RemoveUnusedImage", 2)
		c.advance(time.Minute)
		c.wantCalls("RemoveUnusedImage", "oldest:1", "older:1")
		c.wantStatus("uid-writer", "Running app#0:Ready")
		c.wantEvent("n1", "ImageRemoved")
	})
}

// P6: servers stop asking for an image once the node has it, long before the rollout is over.
func TestImageGCKeepsNeededImages(t *testing.T) {
	inCluster(t, func(c *cluster) {
		ask := func(images ...string) {
			c.server.mu.Lock()
			c.server.pull = images
			c.server.wake()
			c.server.mu.Unlock()
			c.settle()
		}
		c.pullImages("unused:1", "waiting:1")
		c.startPodUsing("pending", 0, func(p *corev1.Pod) {
			p.Spec.InitContainers = []corev1.Container{{Name: "init", Image: image1}}
			p.Spec.Containers[0].Image = "waiting:1"
		})
		c.engine.SetRegistry("ahead:1", nil)
		ask("ahead:1")
		ask()
		c.restart()
		c.advance(c.eviction.MinImageAge)
		c.pullImages("young:1")
		c.engine.SetAvailability(roomWith(fullDisk))
		c.advance(time.Minute)
		c.wantCalls("RemoveUnusedImage", "unused:1")
		c.stop()
		c.advance(prePulledImageTTL)
		c.start()
		c.advance(time.Minute)
		c.wantCalls("RemoveUnusedImage", "unused:1", "ahead:1", "young:1")
	})
}
