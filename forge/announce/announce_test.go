package announce_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/forge/announce"
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// bench is a cluster whose forge is in memory.
type bench struct {
	*testing.T
	store *state.Store
	forge forgetest.Fake
	stop  func()
}

// onBench runs a test in a synctest bubble, with a leader that notifies the forge.
func onBench(t *testing.T, test func(b *bench), revisions ...object.Object) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "prod"}}
		b := &bench{T: t, store: statetest.New(t, append(revisions, cluster)...)}
		b.lead()
		test(b)
		b.stop()
	})
}

// lead starts a leader's term. stop ends it.
func (b *bench) lead() {
	b.run(announce.Checks(func() (forge.Forge, error) { return &b.forge, nil }))
}

func (b *bench) run(l announce.Listener) {
	ctx, cancel := context.WithCancel(b.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = announce.Run(ctx, b.store, l, slog.New(slog.DiscardHandler))
	}()
	b.stop = func() {
		cancel()
		<-done
	}
	synctest.Wait()
}

func revision(sequence int64, phase, message string) *object.Revision {
	rev := &object.Revision{ObjectMeta: metav1.ObjectMeta{Name: fmt.Sprintf("%012d", sequence)}}
	rev.Spec.Commit = strings.Repeat(fmt.Sprint(sequence), 40)
	rev.Spec.Sequence = sequence
	rev.Status = object.RevisionStatus{Phase: phase, Message: message}
	return rev
}

// becomes sets the phase of a commit's Revision, and creates the Revision if necessary.
func (b *bench) becomes(sequence int64, phase, message string, problems ...object.Problem) {
	b.Helper()
	rev := revision(sequence, phase, message)
	rev.Status.Problems = problems
	rev.Status.ProblemsAll = int32(len(problems))
	if phase == object.RevisionHeld {
		rev.Status.Confirm = "Delete-Objects: 34"
	}
	if phase != object.RevisionActive {
		rev.Status.EndedAt = &metav1.Time{Time: time.Now()}
	}
	statetest.Update(b, b.store, func(tx *state.Txn) {
		old, known := state.Get[*object.Revision](tx, state.KeyOf(rev))
		if !known {
			tx.Create(rev)
			return
		}
		rev.ObjectMeta = *old.ObjectMeta.DeepCopy()
		tx.SetStatus(rev)
	})
	synctest.Wait()
}

// said lists what the forge was told: the first digit of the commit, the state and the title.
func (b *bench) said() (all []string) {
	for _, s := range b.forge.Said().Statuses {
		if s.Context != "mainstay/prod" {
			b.Errorf("the check is called %q", s.Context)
		}
		all = append(all, fmt.Sprintf("%s %s: %s", s.Commit[:1], s.State, s.Title))
	}
	return all
}

// events returns the Events that `mainstay status` would show.
func (b *bench) events() []*corev1.Event {
	return slices.Collect(state.List[*corev1.Event](b.store.View(), ""))
}

func (b *bench) want(want ...string) {
	b.Helper()
	if diff := cmp.Diff(want, b.said()); diff != "" {
		b.Errorf("the forge was told (-want +got):\n%s", diff)
	}
}

func TestACheckFollowsTheRolloutToItsOneEnd(t *testing.T) {
	onBench(t, func(b *bench) {
		b.becomes(1, object.RevisionActive, "")
		b.becomes(1, object.RevisionActive, "Deployment web: 1 of 3 Pods")
		b.becomes(1, object.RevisionActive, "Deployment web: 2 of 3 Pods")
		b.want("1 pending: its workloads are starting")
		time.Sleep(time.Minute)
		synctest.Wait()
		b.becomes(1, object.RevisionConverged, "")
		b.stop()
		b.lead() // another leader
		time.Sleep(time.Hour)
		b.want(
			"1 pending: its workloads are starting",
			"1 pending: Deployment web: 2 of 3 Pods",
			"1 success: everything runs: nothing had to change",
		)
	})
}

func TestAFailureTellsItsReason(t *testing.T) {
	onBench(t, func(b *bench) {
		b.becomes(1, object.RevisionFailed, "Pod web-1: ImagePullBackOff")
		first := object.Problem{Path: "web.yaml", Line: 12, Message: "no such field"}
		b.becomes(2, object.RevisionRejected, "", first, object.Problem{Path: "z.yaml"})
		b.becomes(3, object.RevisionSuperseded, "")
		b.becomes(4, object.RevisionActive, "")
		b.becomes(5, object.RevisionHeld, "it would delete 34 of 50 objects")
		b.want(
			"1 failure: Pod web-1: ImagePullBackOff",
			"2 failure: rejected: 2 problems, first web.yaml:12: no such field",
			"3 stopped: superseded by a newer commit before everything ran",
			"4 pending: its workloads are starting",
			"5 failure: held until a message has the line Delete-Objects: 34: it would delete 34 of 50 objects",
		)
	})
}

func TestASupersededCommitNamesTheNextOne(t *testing.T) {
	onBench(t, func(b *bench) {
		b.becomes(1, object.RevisionActive, "")
		b.forge.Fail(errors.New("down"))
		b.becomes(2, object.RevisionRejected, "")
		b.becomes(3, object.RevisionActive, "")
		b.becomes(1, object.RevisionSuperseded, "")
		b.forge.Fail(nil)
		time.Sleep(time.Hour)
		want := "1 stopped: superseded by 000000000003 before everything ran"
		if !slices.Contains(b.said(), want) {
			b.Errorf("said %q, want %q", b.said(), want)
		}
	})
}

func TestTheOtherCommitsOfAPushNameTheOneThatCounts(t *testing.T) {
	onBench(t, func(b *bench) {
		rev := revision(3, object.RevisionActive, "")
		rev.SetPassed([]string{strings.Repeat("2", 40), strings.Repeat("1", 40)})
		statetest.Put(b, b.store, rev)
		synctest.Wait()
		b.becomes(3, object.RevisionConverged, "")
		b.want(
			"3 pending: its workloads are starting",
			"2 stopped: superseded by 000000000003, which was pushed with it",
			"1 stopped: superseded by 000000000003, which was pushed with it",
			"3 success: everything runs: nothing had to change",
		)
	})
}

func TestAfterAnOutageEveryEndIsDelivered(t *testing.T) {
	onBench(t, func(b *bench) {
		b.forge.Fail(errors.New("the forge is down"))
		b.becomes(1, object.RevisionConverged, "")
		b.becomes(2, object.RevisionFailed, "amiss")
		time.Sleep(10 * time.Hour)
		b.becomes(3, object.RevisionConverged, "")
		if n := b.forge.Attempts(); n > 1000 {
			b.Errorf("%d attempts in ten hours", n)
		}
		reported := b.events()
		if len(reported) != 1 || reported[0].Message != "the forge is down" || reported[0].Count != 1 {
			b.Errorf("events %v, want one that tells the error", reported)
		}
		b.stop()
		b.lead()
		b.forge.Fail(nil)
		time.Sleep(2 * time.Minute)
		b.want(
			"1 success: everything runs: nothing had to change",
			"2 failure: amiss",
			"3 success: everything runs: nothing had to change",
		)
	})
}

func TestAnErrorThatTheFirstRetryMendsIsNotReported(t *testing.T) {
	onBench(t, func(b *bench) {
		b.forge.Fail(errors.New("connection reset"))
		b.becomes(1, object.RevisionConverged, "")
		b.forge.Fail(nil)
		time.Sleep(time.Minute)
		b.want("1 success: everything runs: nothing had to change")
		if events := b.events(); len(events) > 0 {
			b.Errorf("events %v", events)
		}
	})
}

func TestAForgeThatIsNewHearsNothingOfThePast(t *testing.T) {
	var past []object.Object
	for i := range int64(5) {
		past = append(past, revision(i+1, object.RevisionConverged, ""))
	}
	onBench(t, func(b *bench) {
		b.becomes(6, object.RevisionConverged, "")
		b.want(
			"5 success: everything runs: nothing had to change",
			"6 success: everything runs: nothing had to change",
		)
	}, past...)
}

func TestACommitThatTheForgeRefusesHoldsUpNoOther(t *testing.T) {
	onBench(t, func(b *bench) {
		b.stop()
		told := map[int64]int{}
		b.run(announce.Listener{Name: "picky", Tell: func(_ context.Context, n announce.News) error {
			told[n.Revision.Spec.Sequence]++
			if n.Revision.Spec.Sequence == 1 {
				return &rest.RefusedError{Status: 422, Text: "No commit found for SHA"}
			}
			return nil
		}})
		b.becomes(1, object.RevisionConverged, "")
		b.becomes(2, object.RevisionConverged, "")
		time.Sleep(24 * time.Hour)
		b.stop()
		if told[2] != 1 || told[1] < 8 || told[1] > 20 {
			b.Errorf("tried %v: want commit 2 once, and commit 1 ever more rarely", told)
		}
		if events := b.events(); len(events) != 1 || events[0].Count != 1 {
			b.Errorf("events %v, want one", events)
		}
	})
}

func TestABusyForgeIsLeftAlone(t *testing.T) {
	onBench(t, func(b *bench) {
		b.forge.Fail(&rest.BusyError{Until: time.Now().Add(time.Hour)})
		b.becomes(1, object.RevisionActive, "")
		b.forge.Fail(nil)
		b.becomes(1, object.RevisionConverged, "")
		time.Sleep(59 * time.Minute)
		if n := b.forge.Attempts(); n != 1 {
			b.Errorf("%d attempts within the hour, want 1", n)
		}
		time.Sleep(2 * time.Minute)
		b.want("1 success: everything runs: nothing had to change")
	})
}

// GitHub accepts at most a thousand updates of one check.
func TestACommitThatNeverSettlesIsToldEverMoreRarely(t *testing.T) {
	onBench(t, func(b *bench) {
		rev := revision(1, object.RevisionActive, "")
		rev.Status.ActivatedAt = &metav1.Time{Time: time.Now()}
		statetest.Put(b, b.store, rev)
		for i := range 30 * 24 * 12 {
			changed := rev.DeepCopy()
			changed.Status.Message = fmt.Sprint("Pod web: restart ", i)
			statetest.Update(b, b.store, func(tx *state.Txn) {
				old, _ := state.Get[*object.Revision](tx, state.KeyOf(rev))
				changed.ObjectMeta = *old.ObjectMeta.DeepCopy()
				tx.SetStatus(changed)
			})
			time.Sleep(5 * time.Minute)
		}
		if n := len(b.said()); n < 10 || n > 100 {
			b.Errorf("%d states in a month", n)
		}
	})
}
