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

	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
	"github.com/mainstay-cluster/mainstay/object"
)

const mebi = 1 << 20

func plenty(r *runtime.Room)       { r.ImageFS.Space.Free = 50 * gibi }
func littleMemory(r *runtime.Room) { plenty(r); r.Memory.Free = 90 * mebi }
func fullDisk(r *runtime.Room)     { r.ImageFS.Space.Free = 14 * gibi }

func critical(p *corev1.Pod) { p.Spec.Priority = new(int32(2_000_000_000)) }

// burstable gives a Pod a request, so that it is not BestEffort.
func burstable(p *corev1.Pod) {
	p.Spec.Containers[0].Resources.Requests = corev1.ResourceList{corev1.ResourceCPU: resource.MustParse("1m")}
}

// use starts a Pod that uses so many MiB of memory, and has as many processes.
func (c *cluster) use(name string, amount uint64, change ...func(*corev1.Pod)) {
	c.server.bind(aPod(name, change...))
	c.settle()
	c.engine.SetLoad(types.UID("uid-"+name), "app", runtimetest.Load{Memory: amount * mebi, Processes: amount})
}

// shortUntil makes the host short of something until the engine has been asked so many times to do method.
func (c *cluster) shortUntil(short func(*runtime.Room), method string, times int) {
	c.engine.SetRoom(roomy(short))
	c.engine.Intercept(func(_ context.Context, call runtimetest.Call) error {
		if call.Method == method && len(c.called(method)) >= times {
			c.engine.SetRoom(roomy(plenty))
		}
		return nil
	})
}

// called returns the Pod or the image of each call of a method.
func (c *cluster) called(method string) (about []string) {
	for _, call := range c.engine.Calls() {
		if call.Method == method {
			about = append(about, strings.TrimPrefix(string(call.UID), "uid-")+call.Image)
		}
	}
	return about
}

func (c *cluster) wantsCalls(method string, want ...string) {
	c.t.Helper()
	if got := c.called(method); !slices.Equal(got, want) {
		c.t.Errorf("%s was called for %v, want %v", method, got, want)
	}
}

func (c *cluster) wantsEvent(about, reason string) {
	c.t.Helper()
	if got := c.server.eventReasons(about); !slices.Contains(got, reason) {
		c.t.Errorf("Events of %s: %v, want %s among them", about, got, reason)
	}
}

func (c *cluster) wantsEvicted(uid types.UID, scarce string) {
	c.t.Helper()
	pod := &corev1.Pod{Status: c.server.status(uid)}
	s, target := pod.Status, object.PodCondition(pod, corev1.DisruptionTarget)
	explained := strings.HasPrefix(s.Message, "The node was low on resource: "+scarce)
	if !stopped(pod) || s.Reason != "Evicted" || !explained {
		c.t.Errorf("%s is %s, %s: %q; want it evicted for %s", uid, describe(&s), s.Reason, s.Message, scarce)
	}
	if target.Status != corev1.ConditionTrue || target.Reason != "TerminationByKubelet" || target.Message != s.Message {
		c.t.Errorf("DisruptionTarget of %s: %+v", uid, target)
	}
}

func TestPodsAreEvictedOneByOneUntilTheShortageEnds(t *testing.T) {
	for scarce, short := range map[string]func(*runtime.Room){
		"memory": littleMemory,
		"pids":   func(r *runtime.Room) { plenty(r); r.PIDs.Free = 9 },
	} {
		inCluster(t, func(c *cluster) {
			c.engine.Behave(always(runtimetest.Behaviour{IgnoresTerm: true}))
			c.use("critical", 900, critical)
			c.use("small", 20)
			c.use("large", 300)
			c.use("medium", 100)
			c.shortUntil(short, "EndSandbox", 2)
			c.after(time.Minute)
			c.wantsCalls("StopContainer", "large", "medium")
			c.wantsEvicted("uid-large", scarce)
			c.wantsEvicted("uid-medium", scarce)
			c.wants("uid-small", "Running app#0:Ready")
			c.wantsEvent("large", "Evicted")
			c.wantsEvent("n1", "EvictionThresholdMet")
		})
	}
}

func TestAPodThatStopsAtItsDeadlineDoesNotHoldUpEviction(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.Behave(always(runtimetest.Behaviour{IgnoresTerm: true}))
		c.use("overdue", 900, func(p *corev1.Pod) {
			p.Spec.ActiveDeadlineSeconds = new(int64(5))
			p.Spec.TerminationGracePeriodSeconds = new(int64(3600))
		})
		c.use("small", 20)
		c.after(10 * time.Second)
		c.shortUntil(littleMemory, "EndSandbox", 1)
		c.after(time.Minute)
		c.wantsEvicted("uid-small", "memory")
	})
}

func TestASoftThresholdGivesTheNodeAndThePodTime(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.eviction.Soft = eviction.Thresholds{eviction.Memory: {Number: 2 * gibi}}
		c.eviction.SoftGrace = eviction.Periods{eviction.Memory: time.Minute}
		c.eviction.MaxPodGrace = 20
		c.engine.Behave(always(runtimetest.Behaviour{IgnoresTerm: true}))
		c.restart()
		c.use("first", 3000)
		c.use("second", 2000)
		c.engine.SetRoom(roomy(plenty)) // 1 GiB of memory
		c.after(time.Minute)
		if got := conditionOf(c.node(), corev1.NodeMemoryPressure); got != corev1.ConditionTrue {
			t.Errorf("MemoryPressure = %s during the grace period", got)
		}
		c.wantsCalls("StopContainer")
		c.after(19 * time.Second)
		stopping := &corev1.Pod{Status: c.server.status("uid-first")}
		target := object.PodCondition(stopping, corev1.DisruptionTarget)
		if object.PodFinished(stopping) || object.PodReady(stopping) || target.Status != corev1.ConditionTrue {
			t.Errorf("during its grace period the Pod is %s, with %+v", describe(&stopping.Status), target)
		}
		c.wantsCalls("StopContainer", "first")
		c.after(11 * time.Second)
		c.wantsEvicted("uid-first", "memory")
	})
}

// P5: a node protects itself without servers, and remembers that across a restart.
func TestEvictionNeedsNoServer(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.use("hog", 300)
		c.server.answerWith(func(string) error { return errors.New("no route to host") })
		c.shortUntil(littleMemory, "EndSandbox", 1)
		c.after(time.Minute)
		c.wantsCalls("StopContainer", "hog")
		c.restart()
		c.after(time.Minute)
		c.server.forget()
		c.server.answerWith(nil)
		c.after(time.Minute)
		c.wantsEvicted("uid-hog", "memory")
		c.wantsCalls("StartContainer", "hog")
	})
}

func TestNewPodsWaitAfterAnEvictionUntilThePressureEnds(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.use("hog", 300)
		c.shortUntil(littleMemory, "EndSandbox", 1)
		c.after(time.Minute)
		tolerant := func(p *corev1.Pod) { p.Spec.Tolerations = []corev1.Toleration{{Operator: "Exists"}} }
		c.server.bind(aPod("best-effort"), aPod("burstable", burstable), aPod("tolerant", tolerant))
		c.after(time.Minute)
		c.wants("uid-best-effort", "Pending app#0:ContainerCreating")
		c.wantsEvent("best-effort", "NodeUnderPressure")
		c.wants("uid-burstable", "Running app#0:Ready")
		c.wants("uid-tolerant", "Running app#0:Ready")
		c.after(c.eviction.Transition)
		c.wants("uid-best-effort", "Running app#0:Ready")
	})
}

func TestADiskThatOthersHaveFilledEvictsNothing(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.use("web", 1)
		c.engine.SetDiskUse("uid-web", runtime.DiskUse{Layers: runtime.Footprint{Bytes: 50 * mebi}})
		c.engine.SetRoom(roomy(fullDisk))
		c.after(time.Minute)
		c.use("new", 1)
		c.wants("uid-web", "Running app#0:Ready")
		c.wants("uid-new", "Running app#0:Ready")
		c.wantsEvent("n1", "EvictionWouldNotHelp")
	})
}

func TestAnEvictionForDiskSpaceRemovesThePodsFiles(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.use("writer", 1)
		c.use("other", 1)
		c.engine.SetDiskUse("uid-writer", runtime.DiskUse{Layers: runtime.Footprint{Bytes: 3 * gibi}})
		c.engine.SetDiskUse("uid-other", runtime.DiskUse{Layers: runtime.Footprint{Bytes: 2 * gibi}})
		c.shortUntil(fullDisk, "RemoveContainer", 1)
		c.after(time.Minute)
		c.wantsCalls("RemoveContainer", "writer")
		c.wantsCalls("RemoveEmptyDirs", "writer")
		c.wants("uid-other", "Running app#0:Ready")
		c.server.forget()
		c.restart()
		c.after(time.Minute)
		c.wantsEvicted("uid-writer", "ephemeral-storage")
		c.wantsCalls("StartContainer", "writer", "other")
	})
}

func TestCleanupKeepsTheLastContainerOfEachPod(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.use("job", 0, running("exit 0"), policy(corev1.RestartPolicyNever))
		c.use("web", 0)
		c.engine.Kill(c.id("uid-web", "app"), 1)
		c.engine.SetRoom(roomy(func(r *runtime.Room) { r.ImageFS.Space.Free = 16 * gibi }))
		c.after(time.Minute)
		c.wantsCalls("RemoveContainer")
		c.engine.SetRoom(roomy(fullDisk))
		c.after(time.Minute)
		c.wantsCalls("RemoveContainer", "web")
		c.server.forget()
		c.restart()
		c.wants("uid-job", "Succeeded app#0:Completed(0)")
		c.wants("uid-web", "Running app#1:Ready")
	})
}

// pull makes the engine pull images one after the other, as if for Pods that have gone since.
func (c *cluster) pull(images ...string) {
	for _, image := range images {
		c.engine.SetRegistry(image, nil)
		if _, err := c.engine.EnsureImage(c.t.Context(), image, corev1.PullAlways, nil); err != nil {
			c.t.Fatal(err)
		}
		c.after(time.Second)
	}
}

func TestImagesAreRemovedBeforeAPodIsEvicted(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.use("writer", 1)
		c.engine.SetDiskUse("uid-writer", runtime.DiskUse{Layers: runtime.Footprint{Bytes: 3 * gibi}})
		c.pull("oldest:1", "older:1", "newer:1")
		c.after(c.eviction.MinImageAge)
		c.shortUntil(fullDisk, "RemoveUnusedImage", 2)
		c.after(time.Minute)
		c.wantsCalls("RemoveUnusedImage", "oldest:1", "older:1")
		c.wants("uid-writer", "Running app#0:Ready")
		c.wantsEvent("n1", "ImageRemoved")
	})
}

// P6: servers stop asking for an image once the node has it, long before the rollout is over.
func TestImagesThatPodsNeedOrWillNeedAreKept(t *testing.T) {
	inCluster(t, func(c *cluster) {
		ask := func(images ...string) {
			c.server.mu.Lock()
			c.server.pull = images
			c.server.wake()
			c.server.mu.Unlock()
			c.settle()
		}
		c.pull("unused:1", "waiting:1")
		c.use("pending", 0, func(p *corev1.Pod) {
			p.Spec.InitContainers = []corev1.Container{{Name: "init", Image: image1}}
			p.Spec.Containers[0].Image = "waiting:1"
		})
		c.engine.SetRegistry("ahead:1", nil)
		ask("ahead:1")
		ask()
		c.restart()
		c.after(c.eviction.MinImageAge)
		c.pull("young:1")
		c.engine.SetRoom(roomy(fullDisk))
		c.after(time.Minute)
		c.wantsCalls("RemoveUnusedImage", "unused:1")
		c.stop()
		c.after(aheadKept)
		c.start()
		c.after(time.Minute)
		c.wantsCalls("RemoveUnusedImage", "unused:1", "ahead:1", "young:1")
	})
}
