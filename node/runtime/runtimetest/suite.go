package runtimetest

import (
	"context"
	"fmt"
	"net/netip"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Subject is a runtime to test, with functions that act on its containers externally.
type Subject struct {
	Runtime      runtime.Engine
	Image        string                 // an image on the node that has a shell, echo and sleep
	Reopen       func() runtime.Engine  // returns a new runtime for the same engine and cluster
	Kill         func(id string)        // sends SIGKILL to a container's process
	Pause        func(id string)        // pauses a container
	ChangeLimits func(id string)        // changes a container's limits
	Remove       func(id string)        // kills and removes a container
	KillSandbox  func(sandboxID string) // sends SIGKILL to a sandbox
	Timeout      time.Duration          // timeout of each test
	PodCIDR      netip.Prefix           // Pod range to pass to Configure
}

// Run tests that a runtime fulfils the contract of runtime.Engine. Every test has Pods of its own, so all share one
// subject.
func Run(t *testing.T, s Subject) {
	if err := s.Runtime.Configure(t.Context(), runtime.Network{PodCIDR: s.PodCIDR}); err != nil {
		t.Fatal(err)
	}
	for name, check := range map[string]func(*suite){
		"a Pod is listed as it was given":                testPodIsListed,
		"sandboxes have addresses of their own":          testSandboxAddresses,
		"EnsureSandbox is idempotent":                    testSandboxIsIdempotent,
		"StartContainer is idempotent":                   testStartIsIdempotent,
		"a new runtime finds everything":                 testReopen,
		"an exit code is reported":                       testExitCode,
		"attempts are listed oldest first":               testAttemptOrder,
		"a container that cannot be started says why":    testStartFailure,
		"stopping ends a container, and is idempotent":   testStop,
		"a container that ignores the signal is killed":  testStopKillsAfterGrace,
		"removing a container is idempotent":             testRemoveContainer,
		"removing a Pod leaves nothing":                  testRemovePod,
		"a container killed externally is noticed":       testExternalKill,
		"the end of a container is reported immediately": testExitEvent,
		"a container removed externally is noticed":      testExternalRemove,
		"a paused container is noticed and resumed":      testPause,
		"changed limits are noticed and restored":        testLimitDrift,
		"a dead sandbox is replaced":                     testSandboxIsReplaced,
		"the sandbox of a terminated Pod is freed":       testEndSandbox,
		"an alias passes between containers":             testAlias,
		"commands run in containers":                     testExec,
		"a command that hangs ends with its context":     testExecDeadline,
		"output can be read":                             testLogs,
		"following output ends with the container":       testLogsFollow,
		"pull policies":                                  testPullPolicies,
		"Info describes the host":                        testInfo,
		"a volume outlives its Pods":                     testVolumeOutlivesPods,
		"a volume is erased once nobody uses it":         testEraseVolume,
		"a Pod's volume is remembered":                   testVolumeIsRemembered,
		"a volume grows":                                 testGrowVolume,
		"a staged volume is hidden until published":      testStaging,
		"an open volume outlasts its Pods":               testOpenVolume,
		"only a higher generation lifts a seal":          testSealVolume,
		"an outdated mount keeps recorded losses":        testRecordDataLosses,
		"a provisioned volume is never created empty":    testProvisionedVolumeIsNotCreated,
		"a record is kept until it is dropped":           testRecords,
		"Events end with their context":                  testEventsStop,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			check(newSuite(t, s))
		})
	}
	// This runs alone, because Reopen thaws all containers, as a restarted agent must.
	t.Run("starts and commands wait for a thaw", func(t *testing.T) { testFreeze(newSuite(t, s)) })
}

func newSuite(t *testing.T, s Subject) *suite {
	errTimeout := fmt.Errorf("the test took over %s", s.Timeout)
	ctx, cancel := context.WithTimeoutCause(t.Context(), s.Timeout, errTimeout)
	t.Cleanup(cancel)
	return &suite{T: t, Subject: s, ctx: ctx}
}

// suite is one running test.
type suite struct {
	*testing.T
	Subject
	ctx context.Context // bounds every call of the test
}

// pod returns a Pod with one container that runs command. It is removed when the test ends.
func (s *suite) pod(name string, command ...string) *corev1.Pod {
	s.Helper()
	p := &corev1.Pod{
		ObjectMeta: metav1.ObjectMeta{
			Name:      name,
			Namespace: "suite",
			UID:       types.UID("uid-" + name),
			Labels:    map[string]string{"app": name},
			OwnerReferences: []metav1.OwnerReference{{
				APIVersion: "apps/v1",
				Kind:       "ReplicaSet",
				Name:       "owner",
				UID:        "uid-owner",
			}},
		},
		Spec: corev1.PodSpec{Containers: []corev1.Container{{Name: "main", Image: s.Image, Command: command}}},
	}
	s.Cleanup(func() {
		if err := s.Runtime.RemovePod(context.WithoutCancel(s.ctx), p.UID); err != nil {
			s.Errorf("remove pod: %v", err)
		}
	})
	return p
}

// run starts instance 0 of the Pod's container and returns it as listed.
func (s *suite) run(p *corev1.Pod) runtime.Container {
	s.Helper()
	s.must(s.start(p, 0, nil))
	return s.newest(p.UID)
}

// start starts an instance of the Pod's container. volumes are keyed by claim.
func (s *suite) start(p *corev1.Pod, attempt int, volumes map[string]corev1.PersistentVolume) error {
	s.Helper()
	sandbox := s.sandbox(p)
	c := &p.Spec.Containers[0]
	id, err := s.Runtime.EnsureImage(s.ctx, c.Image, corev1.PullIfNotPresent, nil)
	s.must(err)
	return s.Runtime.StartContainer(s.ctx, sandbox, runtime.ContainerConfig{
		Pod:       p,
		Container: c,
		Attempt:   attempt,
		ImageID:   id,
		Command:   c.Command,
		Args:      c.Args,
		Volumes:   volumes,
	})
}

func (s *suite) sandbox(p *corev1.Pod) runtime.Sandbox {
	s.Helper()
	sandbox, err := s.Runtime.EnsureSandbox(s.ctx, p)
	s.must(err)
	return sandbox
}

// listedPod returns a Pod as rt lists it.
func (s *suite) listedPod(rt runtime.Engine, uid types.UID) (runtime.Pod, bool) {
	s.Helper()
	pods, err := rt.Pods(s.ctx)
	s.must(err)
	for _, p := range pods {
		if p.Pod.UID == uid {
			return p, true
		}
	}
	return runtime.Pod{}, false
}

// newest returns the newest instance of a Pod's container.
func (s *suite) newest(uid types.UID) runtime.Container {
	s.Helper()
	p, _ := s.listedPod(s.Runtime, uid)
	if len(p.Containers) == 0 {
		s.Fatalf("pod %s has no containers", uid)
	}
	return p.Containers[len(p.Containers)-1]
}

// eventually calls act and waits until reached returns true for the Pod. It lists the Pod after each event. act is
// called only after the first event, the one without a UID. From then on, no change is missed.
func (s *suite) eventually(uid types.UID, act func(), reached func(runtime.Pod) bool) runtime.Pod {
	s.Helper()
	for event, err := range s.Runtime.Events(s.ctx) {
		if err != nil {
			s.Fatalf("events: %v", err)
		}
		if event.UID == "" {
			act()
		} else if event.UID != uid {
			continue
		}
		if p, _ := s.listedPod(s.Runtime, uid); reached(p) {
			return p
		}
	}
	p, _ := s.listedPod(s.Reopen(), uid)
	s.Fatalf("the pod did not reach the expected state after any event; last state: %+v", p)
	return runtime.Pod{}
}

// newestIs returns a predicate that is true if a Pod's newest container instance is in the given state.
func newestIs(state runtime.State) func(runtime.Pod) bool {
	return func(p runtime.Pod) bool {
		return len(p.Containers) > 0 && p.Containers[len(p.Containers)-1].State == state
	}
}

func noop() {}
