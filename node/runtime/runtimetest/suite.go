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

// Subject is a runtime to test, with functions that act on its containers behind its back.
type Subject struct {
	Runtime runtime.Runtime
	Image   string                 // present on the node, with a shell, echo and sleep
	Reopen  func() runtime.Runtime // returns a new runtime for the same engine and cluster
	Kill    func(id string)        // sends SIGKILL to a container's process
	Pause   func(id string)        // pauses a container
	Alter   func(id string)        // changes a container's limits
	Remove  func(id string)        // kills and removes a container
	EndPod  func(sandboxID string) // sends SIGKILL to a sandbox
	Timeout time.Duration          // of each test
	PodCIDR netip.Prefix           // for Configure
}

// Run tests that a runtime fulfils the contract of runtime.Runtime. Every test has Pods of its own, so all share one
// subject.
func Run(t *testing.T, s Subject) {
	if err := s.Runtime.Configure(t.Context(), runtime.Network{PodCIDR: s.PodCIDR}); err != nil {
		t.Fatal(err)
	}
	for name, check := range map[string]func(*suite){
		"a Pod is listed as it was given":                listed,
		"sandboxes have addresses of their own":          addresses,
		"EnsureSandbox is idempotent":                    sandboxOnce,
		"StartContainer is idempotent":                   startOnce,
		"a new runtime finds everything":                 reopened,
		"an exit code is reported":                       exitCode,
		"attempts are listed oldest first":               attempts,
		"a container that cannot be started says why":    startFailure,
		"stopping ends a container, and is idempotent":   stop,
		"a container that ignores the signal is killed":  stopStubborn,
		"removing a container is idempotent":             removeContainer,
		"removing a Pod leaves nothing":                  removePod,
		"a container killed behind its back is noticed":  killed,
		"the end of a container is reported at once":     endReported,
		"a container removed behind its back is noticed": removed,
		"a paused container is noticed and resumed":      paused,
		"changed limits are noticed and restored":        altered,
		"a dead sandbox is replaced":                     sandboxReplaced,
		"the sandbox of an ended Pod is freed":           sandboxEnded,
		"commands run in containers":                     execs,
		"a command that hangs ends with its context":     execDeadline,
		"output can be read":                             logs,
		"following output ends with the container":       logsFollow,
		"pull policies":                                  images,
		"Info describes the host":                        info,
		"a volume outlives its Pods":                     volumeOutlivesPods,
		"a volume is erased once nobody uses it":         volumeErased,
		"a Pod's volume is remembered":                   volumeRemembered,
		"a volume grows":                                 volumeGrows,
		"a record is kept until it is dropped":           recordKept,
		"Events end with their context":                  eventsEnd,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			tooLong := fmt.Errorf("the test took over %s", s.Timeout)
			ctx, cancel := context.WithTimeoutCause(t.Context(), s.Timeout, tooLong)
			t.Cleanup(cancel)
			check(&suite{T: t, Subject: s, ctx: ctx})
		})
	}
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

// run starts attempt 0 of the Pod's container and returns it as listed.
func (s *suite) run(p *corev1.Pod) runtime.Container {
	s.Helper()
	s.start(p, 0)
	return s.newest(p.UID)
}

func (s *suite) start(p *corev1.Pod, attempt int) {
	s.Helper()
	if err := s.tryStart(p, attempt); err != nil {
		s.Fatal(err)
	}
}

func (s *suite) tryStart(p *corev1.Pod, attempt int) error {
	s.Helper()
	return s.tryStartWith(p, attempt, nil)
}

// tryStartWith is tryStart with volumes, by claim.
func (s *suite) tryStartWith(p *corev1.Pod, attempt int, volumes map[string]corev1.PersistentVolume) error {
	s.Helper()
	sandbox := s.sandbox(p)
	c := &p.Spec.Containers[0]
	id, err := s.Runtime.EnsureImage(s.ctx, c.Image, corev1.PullIfNotPresent, nil)
	if err != nil {
		s.Fatal(err)
	}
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
	if err != nil {
		s.Fatal(err)
	}
	return sandbox
}

// look returns a Pod as rt lists it.
func (s *suite) look(rt runtime.Runtime, uid types.UID) (runtime.Pod, bool) {
	s.Helper()
	pods, err := rt.Pods(s.ctx)
	if err != nil {
		s.Fatal(err)
	}
	for _, p := range pods {
		if p.Pod.UID == uid {
			return p, true
		}
	}
	return runtime.Pod{}, false
}

// newest returns the newest attempt of a Pod's container.
func (s *suite) newest(uid types.UID) runtime.Container {
	s.Helper()
	p, _ := s.look(s.Runtime, uid)
	if len(p.Containers) == 0 {
		s.Fatalf("pod %s has no containers", uid)
	}
	return p.Containers[len(p.Containers)-1]
}

// eventually calls act and waits until reached accepts the Pod. It lists the Pod after each event. act is called only
// after the first event, which has no UID: from then on no change is missed.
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
		if p, _ := s.look(s.Runtime, uid); reached(p) {
			return p
		}
	}
	p, _ := s.look(s.Reopen(), uid)
	s.Fatalf("no event came after which the pod was as expected; last: %+v", p)
	return runtime.Pod{}
}

// newestIs accepts a Pod whose newest attempt is in that state.
func newestIs(state runtime.State) func(runtime.Pod) bool {
	return func(p runtime.Pod) bool {
		return len(p.Containers) > 0 && p.Containers[len(p.Containers)-1].State == state
	}
}

func nothing() {}
