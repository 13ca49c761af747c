package node

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// In these table tests, the Pod arrived and its sandbox was created at t0. The current time is ten minutes later.
var t0 = time.Date(2026, 1, 2, 3, 0, 0, 0, time.UTC)

// wanted returns what the cluster wants of pod, or of a plain Pod for nil.
func wanted(pod *corev1.Pod) desired {
	if pod == nil {
		pod = aPod("p")
	}
	return desired{Pod: pod}
}

// seen returns a Pod's observed state with the given changes. By default nothing of the Pod is on the engine.
func seen(change ...func(o *observed)) *observed {
	o := newObserved()
	o.Now = t0.Add(10 * time.Minute)
	o.Start = t0
	for _, fn := range change {
		fn(o)
	}
	return o
}

func sandboxed(o *observed) { o.Sandbox = runtime.Sandbox{ID: "s", Running: true, Created: t0} }

// pulled makes the image of attempt n of container app present.
func pulled(n int) func(o *observed) {
	return func(o *observed) { o.track("app").Image = image{Ref: image1, ID: "i", Attempt: n} }
}

// made adds attempt n of container app, changed as given. By default it is running.
func made(n int, change ...func(a *attempt)) func(o *observed) {
	return func(o *observed) {
		a := attempt{Container: runtime.Container{
			ID:      "id" + string(rune('0'+n)),
			Name:    "app",
			Attempt: n,
			State:   runtime.Running,
			Created: t0.Add(time.Minute),
			Started: t0.Add(time.Minute),
		}}
		for _, fn := range change {
			fn(&a)
		}
		o.Attempts["app"] = append(o.Attempts["app"], a)
	}
}

// exited ends an attempt some time before now.
func exited(code int, ago time.Duration) func(a *attempt) {
	return func(a *attempt) {
		a.State = runtime.Exited
		a.ExitCode = code
		a.Finished = t0.Add(10*time.Minute - ago)
	}
}

func created(a *attempt) { a.State = runtime.Created }

func paused(a *attempt) { a.State = runtime.Paused }

func altered(a *attempt) { a.Altered = true }

func lost(a *attempt) { a.Lost = true }

// backingOff delays restarts of container app.
func backingOff(delay time.Duration) func(o *observed) {
	return func(o *observed) { o.track("app").Backoff.Delay = delay }
}

// inPhase sets the phase that was reported last.
func inPhase(phase corev1.PodPhase) func(o *observed) {
	return func(o *observed) { o.Last.Phase = phase }
}

func evicted(o *observed) { o.Evicted = "The node was low on resource: memory." }

func deleted(p *corev1.Pod) {
	p.DeletionTimestamp = &metav1.Time{Time: t0}
	p.DeletionGracePeriodSeconds = ptr.To(int64(7))
}

// nextCase is a test case for next: the expected action for a desired and an observed state.
type nextCase struct {
	pod  *corev1.Pod // nil: a plain one
	gone bool
	seen *observed
	want action
}

func checkNext(t *testing.T, cases map[string]nextCase) {
	t.Helper()
	for name, tc := range cases {
		t.Run(name, func(t *testing.T) {
			d := wanted(tc.pod)
			d.Gone = tc.gone
			if diff := cmp.Diff(tc.want, next(d, tc.seen)); diff != "" {
				t.Errorf("action (-want +got):\n%s", diff)
			}
		})
	}
}

func TestStepsUntilAPodRuns(t *testing.T) {
	checkNext(t, map[string]nextCase{
		"the image comes first": {
			seen: seen(),
			want: action{Verb: pullImage, Container: "app"},
		},
		"then the sandbox": {
			seen: seen(pulled(0)),
			want: action{Verb: makeSandbox},
		},
		"then the container": {
			seen: seen(pulled(0), sandboxed),
			want: action{Verb: startOne, Container: "app"},
		},
		"all run": {
			seen: seen(sandboxed, made(0)),
			want: action{Verb: idle},
		},
		"each attempt needs the image anew": {
			seen: seen(pulled(0), sandboxed, made(0, exited(1, time.Minute))),
			want: action{Verb: pullImage, Container: "app", Attempt: 1},
		},
		"the first crash has no back-off": {
			seen: seen(pulled(1), sandboxed, made(0, exited(1, 0))),
			want: action{Verb: startOne, Container: "app", Attempt: 1},
		},
		"the second crash waits": {
			seen: seen(pulled(2), sandboxed, made(1, exited(1, 3*time.Second)), backingOff(10*time.Second)),
			want: action{Verb: idle, Again: t0.Add(10*time.Minute + 7*time.Second)},
		},
		"created, never started": {
			seen: seen(pulled(4), sandboxed, made(4, created)),
			want: action{Verb: startOne, Container: "app", Attempt: 4},
		},
		"the server knows of no attempt": {
			seen: seen(func(o *observed) {
				o.Last.ContainerStatuses = []corev1.ContainerStatus{{Name: "app"}}
			}),
			want: action{Verb: pullImage, Container: "app"},
		},
		"the restart count goes on where the server has it": {
			seen: seen(func(o *observed) {
				known := corev1.ContainerStatus{Name: "app", RestartCount: 4, ContainerID: "docker://x"}
				o.Last.ContainerStatuses = []corev1.ContainerStatus{known}
			}),
			want: action{Verb: pullImage, Container: "app", Attempt: 5},
		},
		"container of the sandbox before": {
			seen: seen(pulled(1), sandboxed, made(0, exited(137, 0), func(a *attempt) {
				a.Created = t0.Add(-time.Hour)
			})),
			want: action{Verb: startOne, Container: "app", Attempt: 1},
		},
		"sandbox died under a container": {
			seen: seen(pulled(1), made(0)),
			want: action{Verb: makeSandbox},
		},
		"sandbox died, never restarted": {
			pod:  aPod("p", policy(corev1.RestartPolicyNever)),
			seen: seen(pulled(1), made(0)),
			want: action{Verb: idle},
		},
		"sandbox failed just now": {
			seen: seen(pulled(0), func(o *observed) { o.SandboxHold.Until = o.Now.Add(time.Second) }),
			want: action{Verb: idle, Again: t0.Add(10*time.Minute + time.Second)},
		},
	})
}

func TestRunningContainersAreRepaired(t *testing.T) {
	checkNext(t, map[string]nextCase{
		"paused by hand": {
			seen: seen(sandboxed, made(0, paused)),
			want: action{Verb: unpause, Container: "app", ID: "id0"},
		},
		"limits changed by hand": {
			seen: seen(sandboxed, made(0, altered)),
			want: action{Verb: relimit, Container: "app", ID: "id0"},
		},
		"missing containers come before limits": {
			pod:  aPod("p", with("other")),
			seen: seen(sandboxed, made(0, altered)),
			want: action{Verb: pullImage, Container: "other"},
		},
		"an older attempt still runs": {
			seen: seen(sandboxed, made(0), made(1)),
			want: action{
				Verb:      killOne,
				Container: "app",
				ID:        "id0",
				Grace:     defaultGrace,
				Message:   "Stopping superseded attempt of container app",
			},
		},
		"outdated": {
			seen: seen(sandboxed, made(0, func(a *attempt) { a.SpecHash = "old" })),
			want: action{
				Verb:      killOne,
				Container: "app",
				ID:        "id0",
				Grace:     defaultGrace,
				Message:   "Container app definition changed, will be restarted",
			},
		},
		"sick": {
			seen: seen(sandboxed, made(0), func(o *observed) {
				o.track("app").Health = health{ID: "id0", Sick: &sickness{Message: "m", Grace: ptr.To(int64(3))}}
			}),
			want: action{Verb: killOne, Container: "app", ID: "id0", Grace: 3 * time.Second, Message: "m"},
		},
		"an earlier attempt was sick": {
			seen: seen(sandboxed, made(1), func(o *observed) {
				o.track("app").Health = health{ID: "id0", Sick: &sickness{}}
			}),
			want: action{Verb: idle},
		},
		"made from the same spec": {
			seen: seen(sandboxed, made(0, func(a *attempt) {
				a.SpecHash = runtime.ContainerHash(&aPod("p").Spec.Containers[0])
			})),
			want: action{Verb: idle},
		},
		"postStart hook waits for the attempt's ID": {
			seen: seen(sandboxed, made(0, func(a *attempt) { a.ID = "" }), func(o *observed) {
				o.track("app").Hook = 1
			}),
			want: action{Verb: idle},
		},
		"postStart hook is due": {
			seen: seen(sandboxed, made(0), func(o *observed) { o.track("app").Hook = 1 }),
			want: action{Verb: runHook, Container: "app", ID: "id0"},
		},
		"the third attempt pushes out the first": {
			seen: seen(sandboxed, made(0, exited(1, time.Minute)), made(1, exited(1, time.Minute)), made(2)),
			want: action{Verb: prune, Container: "app", ID: "id0"},
		},
		"lost attempts are not removed": {
			seen: seen(sandboxed,
				made(0, exited(1, time.Minute), lost),
				made(1, exited(1, time.Minute)),
				made(2)),
			want: action{Verb: idle},
		},
	})
}

func TestStepsAtTheEndOfAPod(t *testing.T) {
	checkNext(t, map[string]nextCase{
		"never, ended": {
			pod:  aPod("p", policy(corev1.RestartPolicyNever)),
			seen: seen(sandboxed, made(0, exited(1, 0))),
			want: action{Verb: idle},
		},
		"never, ended, sandbox still held": {
			pod:  aPod("p", policy(corev1.RestartPolicyNever)),
			seen: seen(sandboxed, made(0, exited(1, 0)), func(o *observed) { o.Sandbox.Held = true }),
			want: action{Verb: endSandbox},
		},
		"the server has it as failed": {
			seen: seen(sandboxed, made(0), inPhase(corev1.PodFailed)),
			want: action{Verb: killAll, Grace: defaultGrace},
		},
		"evicted, running": {
			seen: seen(sandboxed, made(0), evicted),
			want: action{Verb: killAll, Grace: evictedGrace},
		},
		"evicted, stopped": {
			seen: seen(sandboxed, made(0, exited(1, time.Hour)), evicted),
			want: action{Verb: idle},
		},
		"deadline passed": {
			pod:  aPod("p", deadlined(60)),
			seen: seen(sandboxed, made(0)),
			want: action{Verb: killAll, Grace: defaultGrace},
		},
		"deadline to come": {
			pod:  aPod("p", deadlined(900)),
			seen: seen(sandboxed, made(0)),
			want: action{Verb: idle, Again: t0.Add(15 * time.Minute)},
		},
		"deleted, running": {
			pod:  aPod("p", deleted),
			seen: seen(sandboxed, made(0)),
			want: action{Verb: killAll, Grace: 7 * time.Second},
		},
		"deleted, stopped": {
			pod:  aPod("p", deleted),
			seen: seen(sandboxed, made(0, exited(0, 0))),
			want: action{Verb: removePod},
		},
		"deleted, never started": {
			pod:  aPod("p", deleted),
			seen: seen(),
			want: action{Verb: removePod},
		},
		"deleted, removed": {
			pod:  aPod("p", deleted),
			seen: seen(func(o *observed) { o.Removed = true }),
			want: action{Verb: finish},
		},
		"gone": {
			gone: true,
			seen: seen(sandboxed, made(0)),
			want: action{Verb: killAll, Grace: defaultGrace},
		},
	})
}

func TestAFailedPullBlocksOnlyItsContainer(t *testing.T) {
	checkNext(t, map[string]nextCase{
		"pull failed just now": {
			seen: seen(failedPull(0)),
			want: action{Verb: idle, Again: t0.Add(10*time.Minute + pullShownAs)},
		},
		"pull failed a while ago": {
			seen: seen(failedPull(5 * time.Second)),
			want: action{Verb: idle, Again: t0.Add(10*time.Minute + 5*time.Second)},
		},
		"pull may be tried again": {
			seen: seen(failedPull(10 * time.Second)),
			want: action{Verb: pullImage, Container: "app"},
		},
		"a failed pull does not block others": {
			pod:  aPod("p", with("other")),
			seen: seen(failedPull(0)),
			want: action{Verb: pullImage, Container: "other"},
		},
		"a failed pull does not block the sandbox": {
			pod:  aPod("p", with("other")),
			seen: seen(failedPull(0), pulledOther),
			want: action{Verb: makeSandbox},
		},
		"a failed pull does not block other containers": {
			pod:  aPod("p", with("other")),
			seen: seen(failedPull(0), pulledOther, sandboxed),
			want: action{Verb: startOne, Container: "other"},
		},
		"an init container needs only its own image": {
			pod: aPod("p", func(p *corev1.Pod) {
				p.Spec.InitContainers = []corev1.Container{{Name: "other", Image: image2}}
			}),
			seen: seen(failedPull(0), pulledOther),
			want: action{Verb: makeSandbox},
		},
	})
}

// with adds a container with another image.
func with(name string) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		p.Spec.Containers = append(p.Spec.Containers, corev1.Container{Name: name, Image: image2})
	}
}

// pulledOther makes the image of container other present.
func pulledOther(o *observed) { o.track("other").Image = image{Ref: image2, ID: "j"} }

func deadlined(seconds int64) func(*corev1.Pod) {
	return func(p *corev1.Pod) { p.Spec.ActiveDeadlineSeconds = &seconds }
}

// failedPull makes a pull for container app fail some time ago. It may be retried 10 s after that.
func failedPull(ago time.Duration) func(o *observed) {
	return func(o *observed) {
		since := o.Now.Add(-ago)
		o.track("app").Hold = problem{
			Reason:  reasonErrImagePull,
			Message: "no such host",
			Since:   since,
			Until:   since.Add(10 * time.Second),
		}
	}
}

func TestBackoff(t *testing.T) {
	b := backoff{}
	var waits []time.Duration
	for range 8 {
		waits = append(waits, b.wait(0)/time.Second)
		b = b.after(0)
	}
	if diff := cmp.Diff([]time.Duration{0, 10, 20, 40, 80, 160, 300, 300}, waits); diff != "" {
		t.Errorf("waits in seconds (-want +got):\n%s", diff)
	}
	if got := b.wait(forgiveAfter); got != 0 {
		t.Errorf("after a long run it waits %s, want 0", got)
	}
	if got := b.after(forgiveAfter); got.Delay != firstBackoff {
		t.Errorf("the crash after that waits %s, want %s", got.Delay, firstBackoff)
	}
}

func TestBackoffIsRecalledFromTheAttempts(t *testing.T) {
	for name, tc := range map[string]struct {
		gap, want time.Duration
	}{
		"no gap":  {gap: 0, want: 10 * time.Second},
		"10s":     {gap: 10 * time.Second, want: 20 * time.Second},
		"11s":     {gap: 11 * time.Second, want: 20 * time.Second},
		"161s":    {gap: 161 * time.Second, want: 300 * time.Second},
		"an hour": {gap: time.Hour, want: 300 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			previous := &attempt{Container: runtime.Container{Finished: t0}}
			latest := &attempt{Container: runtime.Container{Attempt: 1, Started: t0.Add(tc.gap)}}
			if got := recall(previous, latest).Delay; got != tc.want {
				t.Errorf("back-off = %s, want %s", got, tc.want)
			}
		})
	}
	if got := recall(nil, &attempt{}).Delay; got != 0 {
		t.Errorf("back-off of a first attempt = %s, want 0", got)
	}
	second := &attempt{Container: runtime.Container{Attempt: 1, Started: t0}}
	if got := recall(nil, second).Delay; got != firstBackoff {
		t.Errorf("back-off after an attempt that is unknown = %s, want %s", got, firstBackoff)
	}
}

func TestVanishedAttemptsAreRemembered(t *testing.T) {
	o := seen(sandboxed, made(0, exited(3, time.Minute)), made(1))
	o.merge(runtime.Pod{})
	last := o.latest("app")
	before := o.previous("app")
	if last.Attempt != 1 || last.State != runtime.Exited || !last.Unknown || last.ExitCode != exitLost ||
		!last.Finished.Equal(o.Now) || !last.Noticed.Equal(o.Now) {
		t.Errorf("newest = %+v, want it to have ended now with an unknown exit code", last)
	}
	if before == nil || before.ExitCode != 3 || before.Unknown {
		t.Errorf("the attempt before = %+v, want its own exit code", before)
	}
	o.merge(runtime.Pod{Containers: []runtime.Container{{ID: "id2", Name: "app", Attempt: 2, State: runtime.Running}}})
	if n := len(o.Attempts["app"]); n != keptOfEach {
		t.Errorf("%d attempts remembered, want %d", n, keptOfEach)
	}
}
