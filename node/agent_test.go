package node

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/runtimetest"
)

func TestPodRuns(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		c.wantStatus("uid-web", "Running app#0:Ready")
		st := c.server.status("uid-web")
		if st.PodIP == "" || st.HostIP == "" || st.StartTime == nil || st.ContainerStatuses[0].ContainerID == "" {
			t.Errorf("status lacks addresses, start time or id: %+v", st)
		}
	})
}

func TestPodIsRemoved(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web"))
		c.settle()
		c.server.delete("uid-web", 30)
		c.advance(4 * time.Second)
		if c.server.has("uid-web") {
			t.Error("the server still has the Pod")
		}
		if c.containerID("uid-web", "app") != "" {
			t.Error("the engine still has the Pod")
		}
	})
}

func TestCrashingContainerBacksOff(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", withScript("sleep 1; exit 3")))
		c.advance(4 * time.Second)
		c.wantStatus("uid-web", "Running app#1:CrashLoopBackOff")
		c.advance(10 * time.Second)
		c.wantStatus("uid-web", "Running app#2:CrashLoopBackOff")
	})
}

// withReadinessProbe adds a readiness probe that runs the command ready.
func withReadinessProbe(p *corev1.Pod) {
	p.Spec.Containers[0].ReadinessProbe = &corev1.Probe{
		ProbeHandler:     execOf("ready"),
		PeriodSeconds:    5,
		FailureThreshold: 2,
		SuccessThreshold: 1,
	}
}

// setExitCodes sets the exit codes of commands in containers, by their first word. Other commands exit with 0.
func (c *cluster) setExitCodes(codes map[string]int) {
	c.engine.OnExec(func(_ runtime.Container, command []string) (int, []byte, error) {
		return codes[command[0]], []byte(command[0] + " said so"), nil
	})
}

func TestReadinessProbeSetsReady(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.setExitCodes(map[string]int{"ready": 1})
		c.server.bind(aPod("web", withReadinessProbe))
		c.settle()
		c.wantStatus("uid-web", "Running app#0:Running")
		c.setExitCodes(nil)
		c.advance(5 * time.Second)
		c.wantStatus("uid-web", "Running app#0:Ready")
		c.setExitCodes(map[string]int{"ready": 1})
		c.advance(5 * time.Second)
		c.wantStatus("uid-web", "Running app#0:Ready") // one failure is below the threshold
		c.advance(5 * time.Second)
		c.wantStatus("uid-web", "Running app#0:Running")
	})
}

func TestLivenessProbeFailureRestartsContainer(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.setExitCodes(map[string]int{"alive": 1})
		c.server.bind(aPod("web", func(p *corev1.Pod) {
			p.Spec.Containers[0].LivenessProbe = &corev1.Probe{
				ProbeHandler:        execOf("alive"),
				InitialDelaySeconds: 5,
				PeriodSeconds:       5,
				FailureThreshold:    3,
			}
		}))
		c.advance(14 * time.Second)
		c.wantStatus("uid-web", "Running app#0:Ready")
		c.setExitCodes(nil)
		c.advance(3 * time.Second)
		c.wantStatus("uid-web", "Running app#0:Ready") // the third probe succeeded
		c.setExitCodes(map[string]int{"alive": 1})
		c.advance(15 * time.Second)
		c.wantStatus("uid-web", "Running app#1:Ready")
		reasons := c.server.eventReasons("web")
		if !slices.Contains(reasons, "Unhealthy") || !slices.Contains(reasons, "Killing") {
			t.Errorf("events = %v, want Unhealthy and Killing among them", reasons)
		}
	})
}

func TestLivenessProbeStopsDuringTermination(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("web", withReadinessProbe, func(p *corev1.Pod) {
			app := &p.Spec.Containers[0]
			app.LivenessProbe = &corev1.Probe{ProbeHandler: execOf("alive"), PeriodSeconds: 1, FailureThreshold: 30}
			slow := &corev1.LifecycleHandler{Sleep: &corev1.SleepAction{Seconds: 20}}
			app.Lifecycle = &corev1.Lifecycle{PreStop: slow}
		}))
		c.settle()
		c.wantStatus("uid-web", "Running app#0:Ready")
		c.server.delete("uid-web", 30)
		c.settle()
		c.setExitCodes(map[string]int{"alive": 1})
		c.advance(3 * time.Second)
		if reasons := c.server.eventReasons("web"); slices.Contains(reasons, "Unhealthy") {
			t.Errorf("events = %v, want none of a liveness probe", reasons)
		}
		c.setExitCodes(map[string]int{"ready": 1})
		c.advance(12 * time.Second)
		c.wantStatus("uid-web", "Running app#0:Running") // the readiness probe keeps running
	})
}

func TestStartupProbeDelaysOtherProbes(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.setExitCodes(map[string]int{"up": 1, "alive": 1})
		c.server.bind(aPod("web", withReadinessProbe, func(p *corev1.Pod) {
			app := &p.Spec.Containers[0]
			app.StartupProbe = &corev1.Probe{ProbeHandler: execOf("up"), PeriodSeconds: 1, FailureThreshold: 30}
			app.LivenessProbe = &corev1.Probe{ProbeHandler: execOf("alive"), PeriodSeconds: 1, FailureThreshold: 1}
		}))
		c.advance(20 * time.Second)
		c.wantStatus("uid-web", "Running app#0:Running")
		c.setExitCodes(nil)
		c.advance(2 * time.Second)
		c.wantStatus("uid-web", "Running app#0:Ready")
	})
}

func TestRestartPolicies(t *testing.T) {
	for name, tc := range map[string]struct {
		policy corev1.RestartPolicy
		script string
		want   string
	}{
		"never, success":      {corev1.RestartPolicyNever, "sleep 1; exit 0", "Succeeded app#0:Completed(0)"},
		"never, failure":      {corev1.RestartPolicyNever, "sleep 1; exit 2", "Failed app#0:Error(2)"},
		"on failure, success": {corev1.RestartPolicyOnFailure, "sleep 1; exit 0", "Succeeded app#0:Completed(0)"},
		"on failure, failure": {corev1.RestartPolicyOnFailure, "sleep 1; exit 2", "Running app#1:CrashLoopBackOff"},
		"always, success":     {corev1.RestartPolicyAlways, "sleep 1; exit 0", "Running app#1:CrashLoopBackOff"},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster) {
				c.server.bind(aPod("p", withRestartPolicy(tc.policy), withScript(tc.script)))
				c.advance(5 * time.Second)
				c.wantStatus("uid-p", tc.want)
			})
		})
	}
}

func TestContainerStartErrorIsReported(t *testing.T) {
	inCluster(t, func(c *cluster) {
		notFound := errors.New(`exec: "serve": executable file not found in $PATH`)
		c.engine.Behave(always(runtimetest.Behaviour{StartErr: notFound}))
		c.server.bind(aPod("web"))
		c.advance(5 * time.Second)
		c.wantStatus("uid-web", "Running app#1:RunContainerError")
		st := c.server.status("uid-web")
		if last := st.ContainerStatuses[0].LastTerminationState.Terminated; last == nil || last.Reason != "StartError" {
			t.Errorf("last state = %+v, want StartError", last)
		}
		c.engine.Behave(always(runtimetest.Behaviour{}))
		c.advance(10 * time.Second)
		c.wantStatus("uid-web", "Running app#2:Ready")
	})
}

// lateResponseEngine is an engine that lists a started container before it responds to the start.
type lateResponseEngine struct{ runtime.Engine }

func (e lateResponseEngine) StartContainer(ctx context.Context, s runtime.Sandbox, cfg runtime.ContainerConfig) error {
	defer time.Sleep(time.Second)
	return e.Engine.StartContainer(ctx, s, cfg)
}

func TestStartErrorThatRelistShowsFirstIsReported(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.stop()
		c.startOn(lateResponseEngine{c.engine})
		c.engine.Behave(always(runtimetest.Behaviour{StartErr: errors.New("permission denied")}))
		c.server.bind(aPod("web"))
		c.advance(5 * time.Second)
		c.wantStatus("uid-web", "Running app#1:RunContainerError")
	})
}

func TestOOMKilledIsReported(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.Behave(always(runtimetest.Behaviour{
			Exits:     true,
			RunFor:    time.Second,
			ExitCode:  137,
			OOMKilled: true,
		}))
		c.server.bind(aPod("web", withRestartPolicy(corev1.RestartPolicyNever)))
		c.advance(3 * time.Second)
		c.wantStatus("uid-web", "Failed app#0:OOMKilled(137)")
	})
}

func TestBackoffDoublesAndResets(t *testing.T) {
	inCluster(t, func(c *cluster) {
		var run atomic.Int64 // how long the next instance runs
		c.engine.Behave(func(runtime.ContainerConfig) runtimetest.Behaviour {
			return runtimetest.Behaviour{Exits: true, RunFor: time.Duration(run.Load()), ExitCode: 1}
		})
		c.server.bind(aPod("web"))
		c.advance(5 * time.Second) // the first start, and immediately the second
		for i, wait := range []time.Duration{10, 20, 40, 80, 160, 300, 300} {
			if i == 6 {
				run.Store(int64(11 * time.Minute))
			}
			before := c.starts("app")
			c.advance(wait*time.Second - 6*time.Second)
			if c.starts("app") != before {
				t.Fatalf("restart %d came before %ds had passed", i+2, wait)
			}
			c.advance(6 * time.Second)
			if c.starts("app") != before+1 {
				t.Fatalf("restart %d did not come after %ds", i+2, wait)
			}
		}
		run.Store(int64(time.Second))
		before := c.starts("app")
		c.advance(11*time.Minute - 2*time.Second) // the long run began 5s ago
		if got := c.starts("app") - before; got != 1 {
			t.Errorf("%d restarts after a long run, want one immediately", got)
		}
		c.advance(6 * time.Second)
		if got := c.starts("app") - before; got != 1 {
			t.Errorf("%d restarts, want the next one to wait 10s again", got)
		}
		c.advance(6 * time.Second)
		if got := c.starts("app") - before; got != 2 {
			t.Errorf("%d restarts, want the next one after 10s", got)
		}
	})
}

func TestSpecChangeReplacesOnlyThatContainer(t *testing.T) {
	inCluster(t, func(c *cluster) {
		pod := aPod("web", func(p *corev1.Pod) {
			p.Spec.Containers = append(p.Spec.Containers, corev1.Container{Name: "other", Image: image1})
		})
		c.server.bind(pod)
		c.settle()
		other := c.containerID("uid-web", "other")
		pod = pod.DeepCopy()
		pod.Spec.Containers[0].Image = image2
		c.server.bind(pod)
		c.settle()
		c.wantStatus("uid-web", "Running app#1:Ready other#0:Ready")
		if c.containerID("uid-web", "other") != other {
			t.Error("the other container was replaced too")
		}
		if got := c.server.status("uid-web").ContainerStatuses[0].Image; got != image2 {
			t.Errorf("image = %s, want %s", got, image2)
		}
	})
}

func TestLabelChangeTouchesNoContainer(t *testing.T) {
	inCluster(t, func(c *cluster) {
		pod := aPod("web")
		c.server.bind(pod)
		c.settle()
		id := c.containerID("uid-web", "app")
		pod = pod.DeepCopy()
		pod.Labels = map[string]string{"a": "b"}
		c.server.bind(pod)
		c.settle()
		if c.containerID("uid-web", "app") != id || c.starts("app") != 1 {
			t.Error("the container was replaced")
		}
	})
}

func TestDeletionCancelsImagePull(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.engine.Intercept(func(ctx context.Context, call runtimetest.Call) error {
			if call.Method == "EnsureImage" {
				<-ctx.Done()
				return context.Cause(ctx)
			}
			return nil
		})
		c.server.bind(aPod("web"))
		c.settle()
		c.server.delete("uid-web", 30)
		c.settle()
		if c.server.has("uid-web") {
			t.Error("the Pod's removal waits for a pull")
		}
	})
}

func TestDeadlineFailsThePod(t *testing.T) {
	inCluster(t, func(c *cluster) {
		c.server.bind(aPod("job", func(p *corev1.Pod) { p.Spec.ActiveDeadlineSeconds = new(int64(20)) }))
		c.advance(15 * time.Second)
		c.wantStatus("uid-job", "Running app#0:Ready")
		c.advance(6 * time.Second)
		c.wantStatus("uid-job", "Failed app#0:Completed(0)")
		if got := c.server.status("uid-job").Reason; got != "DeadlineExceeded" {
			t.Errorf("reason = %q, want DeadlineExceeded", got)
		}
	})
}
