package node

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// now is the current time in these table tests.
var now = t0.Add(10 * time.Minute)

// withInit adds an ordinary init container.
func withInit(name string) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		p.Spec.InitContainers = append(p.Spec.InitContainers, corev1.Container{Name: name, Image: image2})
	}
}

// withSidecar adds an init container that runs beside the others.
func withSidecar(name string) func(*corev1.Pod) {
	return func(p *corev1.Pod) {
		always := corev1.ContainerRestartPolicyAlways
		sidecar := corev1.Container{Name: name, Image: image2, RestartPolicy: &always}
		p.Spec.InitContainers = append(p.Spec.InitContainers, sidecar)
	}
}

// attemptOf adds attempt n of any container, changed as given. By default it is running.
func attemptOf(name string, n int, change ...func(a *attempt)) func(o *observed) {
	return func(o *observed) {
		a := attempt{Container: runtime.Container{
			ID:      name + string(rune('0'+n)),
			Name:    name,
			Attempt: n,
			State:   runtime.Running,
			Created: t0.Add(time.Minute),
			Started: t0.Add(time.Minute),
		}}
		for _, fn := range change {
			fn(&a)
		}
		o.Attempts[name] = append(o.Attempts[name], a)
	}
}

// startedUp makes attempt n of a container pass its startup probe.
func startedUp(name string, n int) func(o *observed) {
	return func(o *observed) { o.track(name).Health = health{ID: name + string(rune('0'+n)), Started: true} }
}

func TestInitContainersHoldTheAppBack(t *testing.T) {
	checkNext(t, map[string]nextCase{
		"the first init container starts first": {
			pod:  aPod("p", withInit("one"), withInit("two")),
			seen: seen(sandboxed),
			want: action{Verb: pullImage, Container: "one"},
		},
		"one runs: the others wait": {
			pod:  aPod("p", withInit("one"), withInit("two")),
			seen: seen(sandboxed, attemptOf("one", 0)),
			want: action{Verb: idle},
		},
		"one has succeeded: two is next": {
			pod:  aPod("p", withInit("one"), withInit("two")),
			seen: seen(sandboxed, attemptOf("one", 0, exited(0, 0))),
			want: action{Verb: pullImage, Container: "two"},
		},
		"one has failed: it is repeated": {
			pod:  aPod("p", withInit("one"), withInit("two")),
			seen: seen(sandboxed, attemptOf("one", 0, exited(1, 0))),
			want: action{Verb: pullImage, Container: "one", Attempt: 1},
		},
		"one has failed again: all wait for its back-off": {
			pod: aPod("p", withInit("one"), withInit("two")),
			seen: seen(sandboxed, attemptOf("one", 1, exited(1, 0)), func(o *observed) {
				o.track("one").Backoff.Delay = 10 * time.Second
			}),
			want: action{Verb: idle, Again: now.Add(10 * time.Second)},
		},
		"one has failed, and the Pod never restarts": {
			pod:  aPod("p", withInit("one"), policy(corev1.RestartPolicyNever)),
			seen: seen(sandboxed, attemptOf("one", 0, exited(1, 0))),
			want: action{Verb: idle},
		},
		"all have succeeded: the app is next": {
			pod:  aPod("p", withInit("one")),
			seen: seen(sandboxed, attemptOf("one", 0, exited(0, 0))),
			want: action{Verb: pullImage, Container: "app"},
		},
		"an init container that was removed is not repeated beside the app": {
			pod:  aPod("p", withInit("one")),
			seen: seen(sandboxed, made(0)),
			want: action{Verb: idle},
		},
		"in a new sandbox all start again": {
			pod: aPod("p", withInit("one")),
			seen: seen(func(o *observed) {
				o.Sandbox = runtime.Sandbox{Running: true, Created: t0.Add(5 * time.Minute)}
			}, attemptOf("one", 0, exited(0, 0)), made(0, exited(137, 0))),
			want: action{Verb: pullImage, Container: "one", Attempt: 1},
		},
	})
}

func TestSidecarsHoldTheAppBackUntilTheyHaveStartedUp(t *testing.T) {
	checkNext(t, map[string]nextCase{
		"a sidecar that has not started up holds the app back": {
			pod:  aPod("p", withSidecar("proxy")),
			seen: seen(sandboxed, attemptOf("proxy", 0)),
			want: action{Verb: idle},
		},
		"a sidecar has started up: the app is next": {
			pod:  aPod("p", withSidecar("proxy")),
			seen: seen(sandboxed, attemptOf("proxy", 0), startedUp("proxy", 0)),
			want: action{Verb: pullImage, Container: "app"},
		},
		"a sidecar that has ended starts again before the app": {
			pod:  aPod("p", withSidecar("proxy")),
			seen: seen(sandboxed, attemptOf("proxy", 0, exited(0, 0)), startedUp("proxy", 0)),
			want: action{Verb: pullImage, Container: "proxy", Attempt: 1},
		},
		"a sidecar restarts beside the app": {
			pod:  aPod("p", withSidecar("proxy")),
			seen: seen(sandboxed, attemptOf("proxy", 0, exited(0, 0)), made(0)),
			want: action{Verb: pullImage, Container: "proxy", Attempt: 1},
		},
	})
}

func TestWhenAContainerStartsAgain(t *testing.T) {
	held := func(until time.Duration) func(o *observed) {
		return func(o *observed) {
			o.track("app").Hold = problem{Reason: reasonConfigError, Since: now, Until: now.Add(until)}
		}
	}
	for name, tc := range map[string]struct {
		seen *observed
		want time.Duration // from now; 0 for at once
	}{
		"after its back-off": {
			seen: seen(sandboxed, made(1, exited(1, time.Second)), backingOff(10*time.Second)),
			want: 9 * time.Second,
		},
		"after its back-off, although a problem ends before": {
			seen: seen(sandboxed, made(1, exited(1, 0)), backingOff(10*time.Second), held(5*time.Second)),
			want: 10 * time.Second,
		},
		"after a problem, although its back-off ends before": {
			seen: seen(sandboxed, made(1, exited(1, 0)), backingOff(10*time.Second), held(20*time.Second)),
			want: 20 * time.Second,
		},
		"after its back-off, counted from when its end was noticed": {
			seen: seen(sandboxed, backingOff(10*time.Second), made(1, exited(1, 0), func(a *attempt) {
				a.Finished = time.Time{}
				a.Noticed = now.Add(-3 * time.Second)
			})),
			want: 7 * time.Second,
		},
		"after its back-off, if the engine could not start it": {
			seen: seen(sandboxed, backingOff(10*time.Second), made(1, exited(128, 0), func(a *attempt) {
				a.Started = time.Time{}
			})),
			want: 10 * time.Second,
		},
		"at once if it was created but never started": {
			seen: seen(sandboxed, backingOff(time.Minute), made(1, created, func(a *attempt) {
				a.Noticed = now
			})),
		},
		"at once after its sandbox was replaced": {
			seen: seen(sandboxed, backingOff(time.Minute), made(1, exited(137, 0), func(a *attempt) {
				a.Created = t0.Add(-time.Hour)
			})),
		},
		"at once after a long run": {
			seen: seen(sandboxed, backingOff(time.Minute), made(1, exited(1, 0), func(a *attempt) {
				a.Started = now.Add(-forgiveAfter)
			})),
		},
		"at once after it was removed by hand": {
			seen: seen(sandboxed, made(1, exited(137, 0), lost), backingOff(time.Minute)),
		},
		"at once after its spec has changed": {
			seen: seen(sandboxed, backingOff(time.Minute), made(1, exited(1, 0), func(a *attempt) {
				a.SpecHash = "old"
			})),
		},
	} {
		t.Run(name, func(t *testing.T) {
			got := next(wanted(nil), tc.seen)
			if tc.want == 0 {
				if got.Verb != pullImage {
					t.Errorf("action = %+v, want the next attempt at once", got)
				}
				return
			}
			if diff := cmp.Diff(action{Verb: idle, Again: now.Add(tc.want)}, got); diff != "" {
				t.Errorf("action (-want +got):\n%s", diff)
			}
		})
	}
}

// If there are several reasons to wait, the earliest deadline wins.
func TestTheWorkerWakesForTheFirstContainer(t *testing.T) {
	o := seen(sandboxed,
		attemptOf("app", 1, exited(1, 0)), backingOff(time.Minute),
		attemptOf("other", 1, exited(1, 0)), func(o *observed) { o.track("other").Backoff.Delay = 20 * time.Second })
	pod := aPod("p", with("other"))
	if got := next(wanted(pod), o).Again; !got.Equal(now.Add(20 * time.Second)) {
		t.Errorf("it wakes at %s, want 20s from now, %s", got, now)
	}
	deadlined(610)(pod)
	if got := next(wanted(pod), o).Again; !got.Equal(now.Add(10 * time.Second)) {
		t.Errorf("with a deadline it wakes at %s, want 10s from now, %s", got, now)
	}
}

func TestGracePeriod(t *testing.T) {
	ofSpec := func(seconds int64) func(*corev1.Pod) {
		return func(p *corev1.Pod) { p.Spec.TerminationGracePeriodSeconds = &seconds }
	}
	withoutPeriod := func(p *corev1.Pod) {
		ofSpec(5)(p)
		deleted(p)
		p.DeletionGracePeriodSeconds = nil
	}
	for name, tc := range map[string]struct {
		change func(*corev1.Pod)
		want   time.Duration
	}{
		"not set":                  {change: func(*corev1.Pod) {}, want: 30 * time.Second},
		"from the spec":            {change: ofSpec(5), want: 5 * time.Second},
		"at least a second":        {change: ofSpec(0), want: time.Second},
		"from the deletion":        {change: deleted, want: 7 * time.Second},
		"deleted without a period": {change: withoutPeriod, want: 5 * time.Second},
	} {
		if got := wanted(aPod("p", tc.change)).grace(); got != tc.want {
			t.Errorf("%s: %s, want %s", name, got, tc.want)
		}
	}
}
