package node

import (
	"net/netip"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// conditionsOf returns status and reason of a Pod's conditions, and the message of those that have one.
func conditionsOf(s corev1.PodStatus) map[corev1.PodConditionType]string {
	got := map[corev1.PodConditionType]string{}
	for _, c := range s.Conditions {
		text := string(c.Status)
		for _, more := range []string{c.Reason, c.Message} {
			if more != "" {
				text += " " + more
			}
		}
		got[c.Type] = text
	}
	return got
}

func TestConditionsFollowTheContainers(t *testing.T) {
	type conditions = map[corev1.PodConditionType]string
	const notReady = "False ContainersNotReady containers with unready status: "
	const notInitialized = "False ContainersNotInitialized containers with incomplete status: "
	for name, tc := range map[string]struct {
		pod  *corev1.Pod
		seen *observedState
		want conditions
	}{
		"no sandbox yet": {
			seen: observedWith(),
			want: conditions{
				corev1.PodReadyToStartContainers: "False",
				corev1.PodInitialized:            "True",
				corev1.ContainersReady:           notReady + "[app]",
				corev1.PodReady:                  notReady + "[app]",
			},
		},
		"initializing": {
			pod:  aPod("p", withSidecar("proxy"), withInit("one")),
			seen: observedWith(sandboxed, instanceOf("proxy", 0), instanceOf("one", 0)),
			want: conditions{
				corev1.PodReadyToStartContainers: "True",
				corev1.PodInitialized:            notInitialized + "[proxy one]",
				corev1.ContainersReady:           notReady + "[proxy app]",
				corev1.PodReady:                  notReady + "[proxy app]",
			},
		},
		"a sidecar has started up": {
			pod:  aPod("p", withSidecar("proxy")),
			seen: observedWith(sandboxed, instanceOf("proxy", 0), startedUp("proxy", 0)),
			want: conditions{
				corev1.PodReadyToStartContainers: "True",
				corev1.PodInitialized:            "True",
				corev1.ContainersReady:           notReady + "[proxy app]",
				corev1.PodReady:                  notReady + "[proxy app]",
			},
		},
		"a sidecar is not ready": {
			pod:  aPod("p", withSidecar("proxy")),
			seen: observedWith(sandboxed, instanceOf("proxy", 0), startedUp("proxy", 0), appInstance(0), healthy(0)),
			want: conditions{
				corev1.PodReadyToStartContainers: "True",
				corev1.PodInitialized:            "True",
				corev1.ContainersReady:           notReady + "[proxy]",
				corev1.PodReady:                  notReady + "[proxy]",
			},
		},
		"a sidecar and the app are ready": {
			pod: aPod("p", withSidecar("proxy")),
			seen: observedWith(sandboxed, instanceOf("proxy", 0), appInstance(0), healthy(0), func(o *observedState) {
				o.container("proxy").Health = containerHealth{ID: "proxy0", Started: true, Ready: true}
			}),
			want: conditions{
				corev1.PodReadyToStartContainers: "True",
				corev1.PodInitialized:            "True",
				corev1.ContainersReady:           "True",
				corev1.PodReady:                  "True",
			},
		},
		"succeeded": {
			pod:  aPod("p", withRestartPolicy(corev1.RestartPolicyNever)),
			seen: observedWith(appInstance(0, exited(0, 0))),
			want: conditions{
				corev1.PodReadyToStartContainers: "False",
				corev1.PodInitialized:            "True PodCompleted",
				corev1.ContainersReady:           "False PodCompleted",
				corev1.PodReady:                  "False PodCompleted",
			},
		},
		"failed": {
			pod:  aPod("p", withRestartPolicy(corev1.RestartPolicyNever)),
			seen: observedWith(appInstance(0, exited(1, 0))),
			want: conditions{
				corev1.PodReadyToStartContainers: "False",
				corev1.PodInitialized:            "True",
				corev1.ContainersReady:           "False PodFailed",
				corev1.PodReady:                  "False PodFailed",
			},
		},
	} {
		t.Run(name, func(t *testing.T) {
			tc.want[corev1.PodScheduled] = "True"
			got := conditionsOf(podStatus(desiredFor(tc.pod), tc.seen))
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("conditions (-want +got):\n%s", diff)
			}
		})
	}
}

func TestPhaseOfAPodWithInitContainers(t *testing.T) {
	checkPhase(t, map[string]phaseCase{
		"initializing": {
			pod:  aPod("p", withInit("one")),
			seen: observedWith(sandboxed, instanceOf("one", 0)),
			want: corev1.PodPending,
		},
		"init container has failed": {
			pod:  aPod("p", withInit("one")),
			seen: observedWith(sandboxed, instanceOf("one", 0, exited(1, 0))),
			want: corev1.PodPending,
		},
		"initializing, and never restarted": {
			pod:  aPod("p", withInit("one"), withRestartPolicy(corev1.RestartPolicyNever)),
			seen: observedWith(sandboxed, instanceOf("one", 0)),
			want: corev1.PodPending,
		},
		"a sidecar's failure is not the Pod's": {
			pod:  aPod("p", withSidecar("proxy"), withRestartPolicy(corev1.RestartPolicyNever)),
			seen: observedWith(sandboxed, instanceOf("proxy", 0, exited(1, 0)), appInstance(0)),
			want: corev1.PodRunning,
		},
		"init container has failed permanently": {
			pod:  aPod("p", withInit("one"), withRestartPolicy(corev1.RestartPolicyNever)),
			seen: observedWith(sandboxed, instanceOf("one", 0, exited(1, 0))),
			want: corev1.PodFailed,
		},
		"initializing again in a new sandbox": {
			pod: aPod("p", withInit("one")),
			seen: observedWith(func(o *observedState) {
				o.Sandbox = runtime.Sandbox{Running: true, Created: t0.Add(5 * time.Minute)}
			}, instanceOf("one", 1), appInstance(0, exited(137, 0))),
			want: corev1.PodRunning,
		},
	})
}

func TestReasonOfAPodPastItsDeadline(t *testing.T) {
	o := observedWith(sandboxed, appInstance(0, exited(0, 0)))
	pod := aPod("p", withDeadline(600)) // it ends just now
	o.LastStatus = podStatus(desiredFor(pod), o)
	if o.LastStatus.Phase != corev1.PodFailed || o.LastStatus.Reason != reasonDeadline ||
		o.LastStatus.Message != messageDeadline {
		t.Errorf("status = %s, %s, %s", o.LastStatus.Phase, o.LastStatus.Reason, o.LastStatus.Message)
	}
	if again := podStatus(desiredFor(pod), o); again.Reason != reasonDeadline || again.Message != messageDeadline {
		t.Errorf("the next status forgets why: %s, %s", again.Reason, again.Message)
	}
}

func TestFailedPodKeepsReasonPastDeadline(t *testing.T) {
	o := observedWith(appInstance(0, exited(1, 0)))
	o.LastStatus = corev1.PodStatus{Phase: corev1.PodFailed, Reason: "Evicted"}
	if got := podStatus(desiredFor(aPod("p", withDeadline(1))), o).Reason; got != "Evicted" {
		t.Errorf("reason = %q, want Evicted", got)
	}
}

// Servers would take the missing VOLUME for one that the image has dropped.
func TestContainerThatEngineForgetsKeepsItsVolumesInStatus(t *testing.T) {
	pod := aPod("p")
	pod.Annotations = map[string]string{dockeropts.ContainerOptionKey("app", "imageVolumes"): "kept"}
	hasVolume := func(a *containerInstance) { a.VolumePaths = []string{"/data"} }
	inspected := podStatus(desiredFor(pod), observedWith(sandboxed, appInstance(0, hasVolume)))
	for attempt, want := range []int{1, 0} { // the next container has an image of its own
		o := observedWith(sandboxed, appInstance(attempt))
		o.LastStatus = inspected
		if got := podStatus(desiredFor(pod), o).ContainerStatuses[0].VolumeMounts; len(got) != want {
			t.Errorf("container %d has the mounts %v, want %d", attempt, got, want)
		}
	}
}

func TestStartTimeOfAPod(t *testing.T) {
	o := observedWith()
	if got := podStatus(desiredFor(nil), o).StartTime; got == nil || !got.Time.Equal(t0) {
		t.Errorf("startTime = %v, want when the Pod came to the node, %v", got, t0)
	}
	before := metav1.NewTime(t0.Add(-time.Hour))
	o.LastStatus.StartTime = &before
	if got := podStatus(desiredFor(nil), o).StartTime; !got.Equal(&before) {
		t.Errorf("startTime = %v, want the server's, %v", got, before)
	}
}

func TestAddressesOfAPod(t *testing.T) {
	own := func(o *observedState) { o.Sandbox.IP = netip.MustParseAddr("10.244.1.2") }
	host := func(o *observedState) { o.HostIPs = []string{"192.0.2.1"} }
	before := func(o *observedState) { o.LastStatus.PodIP = "10.244.1.9" }
	onHost := aPod("p", func(p *corev1.Pod) { p.Spec.HostNetwork = true })
	for name, tc := range map[string]struct {
		pod  *corev1.Pod
		seen *observedState
		want string
	}{
		"its own":                     {seen: observedWith(sandboxed, own, host), want: "10.244.1.2"},
		"the host's":                  {pod: onHost, seen: observedWith(sandboxed, host), want: "192.0.2.1"},
		"none in its sandbox":         {seen: observedWith(sandboxed, host), want: ""},
		"none yet":                    {seen: observedWith(host), want: ""},
		"none after its sandbox died": {seen: observedWith(host, before, own, appInstance(0, exited(1, 0))), want: ""},
		"the last one after it has ended": {
			pod:  aPod("p", withRestartPolicy(corev1.RestartPolicyNever)),
			seen: observedWith(host, before, appInstance(0, exited(0, 0))),
			want: "10.244.1.9",
		},
	} {
		t.Run(name, func(t *testing.T) {
			s := podStatus(desiredFor(tc.pod), tc.seen)
			if s.PodIP != tc.want || s.HostIP != "192.0.2.1" || len(s.HostIPs) != 1 {
				t.Errorf("Pod %q, host %q %v, want %q", s.PodIP, s.HostIP, s.HostIPs, tc.want)
			}
			if tc.want != "" && (len(s.PodIPs) != 1 || s.PodIPs[0].IP != tc.want) {
				t.Errorf("podIPs = %v, want %q", s.PodIPs, tc.want)
			}
		})
	}
}

// The scheduler must not learn of a Pod's termination before its host ports are free.
func TestUnreadyStatusChangesOnlyReadiness(t *testing.T) {
	o := observedWith(sandboxed, appInstance(0), healthy(0))
	o.LastStatus = podStatus(desiredFor(nil), o)
	s := unreadyStatus(desiredFor(nil), o)
	if s.Phase != corev1.PodRunning || s.ContainerStatuses[0].Ready || readyStatus(&s) != corev1.ConditionFalse {
		t.Errorf("status = %+v, want it running and not ready", s)
	}
	if !o.LastStatus.ContainerStatuses[0].Ready || ptr.Deref(s.ContainerStatuses[0].Started, false) != true {
		t.Error("more than readiness has changed")
	}
}
