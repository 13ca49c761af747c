package notify_test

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
	"github.com/mainstay-cluster/mainstay/forge/forgetest"
	"github.com/mainstay-cluster/mainstay/forge/notify"
	"github.com/mainstay-cluster/mainstay/forge/rest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// fixture is a cluster whose forge is in memory.
type fixture struct {
	*testing.T
	store *state.Store
	forge forgetest.Fake
	stop  func()
}

// withFixture runs a test in a synctest bubble, with a leader that notifies the forge.
func withFixture(t *testing.T, test func(b *fixture), revisions ...object.Object) {
	synctest.Test(t, func(t *testing.T) {
		cluster := &object.Cluster{ObjectMeta: metav1.ObjectMeta{Name: "prod"}}
		b := &fixture{T: t, store: statetest.New(t, append(revisions, cluster)...)}
		b.startLeader()
		test(b)
		b.stop()
	})
}

// startLeader starts a leader's term. stop ends it.
func (b *fixture) startLeader() {
	b.run(notify.CommitStatuses(func(string) (forge.Forge, error) { return &b.forge, nil }))
}

func (b *fixture) run(l notify.Listener) {
	ctx, cancel := context.WithCancel(b.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = notify.Run(ctx, b.store, l, slog.New(slog.DiscardHandler))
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

// setPhase sets the phase of a commit's Revision, and creates the Revision if necessary.
func (b *fixture) setPhase(sequence int64, phase, message string, problems ...object.Problem) {
	b.Helper()
	rev := revision(sequence, phase, message)
	rev.Status.Problems = problems
	rev.Status.ProblemsTotal = int32(len(problems))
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

// statuses lists the commit statuses that were set: the first digit of the commit, the state and the title.
func (b *fixture) statuses() (all []string) {
	for _, s := range b.forge.Recorded().Statuses {
		if s.Context != "mainstay/prod" {
			b.Errorf("the check is called %q", s.Context)
		}
		all = append(all, fmt.Sprintf("%s %s: %s", s.Commit[:1], s.State, s.Title))
	}
	return all
}

// events returns the Events that `mainstay status` would show.
func (b *fixture) events() []*corev1.Event {
	return slices.Collect(state.List[*corev1.Event](b.store.View(), ""))
}

func (b *fixture) wantStatuses(want ...string) {
	b.Helper()
	if diff := cmp.Diff(want, b.statuses()); diff != "" {
		b.Errorf("the forge received (-want +got):\n%s", diff)
	}
}

func TestCommitStatusFollowsRollout(t *testing.T) {
	withFixture(t, func(b *fixture) {
		b.setPhase(1, object.RevisionActive, "")
		b.setPhase(1, object.RevisionActive, "Deployment web: 1 of 3 Pods")
		b.setPhase(1, object.RevisionActive, "Deployment web: 2 of 3 Pods")
		b.wantStatuses("1 pending: its workloads are starting")
		time.Sleep(time.Minute)
		synctest.Wait()
		b.setPhase(1, object.RevisionConverged, "")
		b.stop()
		b.startLeader() // another leader
		time.Sleep(time.Hour)
		b.wantStatuses(
			"1 pending: its workloads are starting",
			"1 pending: Deployment web: 2 of 3 Pods",
			"1 success: rollout complete: no changes",
		)
	})
}

func TestCommitStatusExplainsFailure(t *testing.T) {
	withFixture(t, func(b *fixture) {
		b.setPhase(1, object.RevisionFailed, "Pod web-1: ImagePullBackOff")
		first := object.Problem{Path: "web.yaml", Line: 12, Message: "no such field"}
		b.setPhase(2, object.RevisionRejected, "", first, object.Problem{Path: "z.yaml"})
		b.setPhase(3, object.RevisionSuperseded, "")
		b.setPhase(4, object.RevisionActive, "")
		b.setPhase(5, object.RevisionHeld, "it would delete 34 of 50 objects")
		b.wantStatuses(
			"1 failure: Pod web-1: ImagePullBackOff",
			"2 failure: rejected: 2 problems, first web.yaml:12: no such field",
			"3 stopped: superseded by a newer commit before the rollout completed",
			"4 pending: its workloads are starting",
			"5 failure: held until a commit message has the line Delete-Objects: 34: it would delete 34 of 50 objects",
		)
	})
}

func TestSupersededCommitNamesSuccessor(t *testing.T) {
	withFixture(t, func(b *fixture) {
		b.setPhase(1, object.RevisionActive, "")
		b.forge.Fail(errors.New("down"))
		b.setPhase(2, object.RevisionRejected, "")
		b.setPhase(3, object.RevisionActive, "")
		b.setPhase(1, object.RevisionSuperseded, "")
		b.forge.Fail(nil)
		time.Sleep(time.Hour)
		want := "1 stopped: superseded by 000000000003 before the rollout completed"
		if !slices.Contains(b.statuses(), want) {
			b.Errorf("said %q, want %q", b.statuses(), want)
		}
	})
}

func TestSkippedCommitsNameHeadOfPush(t *testing.T) {
	withFixture(t, func(b *fixture) {
		rev := revision(3, object.RevisionActive, "")
		rev.SetSkippedCommits([]string{strings.Repeat("2", 40), strings.Repeat("1", 40)})
		statetest.Put(b, b.store, rev)
		synctest.Wait()
		b.setPhase(3, object.RevisionConverged, "")
		b.wantStatuses(
			"3 pending: its workloads are starting",
			"2 stopped: superseded by 000000000003, which was pushed with it",
			"1 stopped: superseded by 000000000003, which was pushed with it",
			"3 success: rollout complete: no changes",
		)
	})
}

func TestOutcomesAreDeliveredAfterOutage(t *testing.T) {
	withFixture(t, func(b *fixture) {
		b.forge.Fail(errors.New("the forge is down"))
		b.setPhase(1, object.RevisionConverged, "")
		b.setPhase(2, object.RevisionFailed, "crash")
		time.Sleep(10 * time.Hour)
		b.setPhase(3, object.RevisionConverged, "")
		if n := b.forge.Attempts(); n > 1000 {
			b.Errorf("%d attempts in ten hours", n)
		}
		reported := b.events()
		if len(reported) != 1 || reported[0].Message != "the forge is down" || reported[0].Count != 1 {
			b.Errorf("events %v, want one with the error", reported)
		}
		b.stop()
		b.startLeader()
		b.forge.Fail(nil)
		time.Sleep(2 * time.Minute)
		b.wantStatuses(
			"1 success: rollout complete: no changes",
			"2 failure: crash",
			"3 success: rollout complete: no changes",
		)
	})
}

func TestTransientErrorIsNotReported(t *testing.T) {
	withFixture(t, func(b *fixture) {
		b.forge.Fail(errors.New("connection reset"))
		b.setPhase(1, object.RevisionConverged, "")
		b.forge.Fail(nil)
		time.Sleep(time.Minute)
		b.wantStatuses("1 success: rollout complete: no changes")
		if events := b.events(); len(events) > 0 {
			b.Errorf("events %v", events)
		}
	})
}

func TestNewListenerGetsNoBacklog(t *testing.T) {
	var previous []object.Object
	for i := range int64(5) {
		previous = append(previous, revision(i+1, object.RevisionConverged, ""))
	}
	withFixture(t, func(b *fixture) {
		b.setPhase(6, object.RevisionConverged, "")
		b.wantStatuses(
			"5 success: rollout complete: no changes",
			"6 success: rollout complete: no changes",
		)
	}, previous...)
}

func TestRejectedNotificationBlocksNoOther(t *testing.T) {
	withFixture(t, func(b *fixture) {
		b.stop()
		calls := map[int64]int{}
		b.run(notify.Listener{Name: "picky", Notify: func(_ context.Context, n notify.Notification) error {
			calls[n.Revision.Spec.Sequence]++
			if n.Revision.Spec.Sequence == 1 {
				return &rest.RejectedError{Status: 422, Text: "No commit found for SHA"}
			}
			return nil
		}})
		b.setPhase(1, object.RevisionConverged, "")
		b.setPhase(2, object.RevisionConverged, "")
		time.Sleep(24 * time.Hour)
		b.stop()
		if calls[2] != 1 || calls[1] < 8 || calls[1] > 20 {
			b.Errorf("tried %v: want commit 2 once, and commit 1 ever more rarely", calls)
		}
		if events := b.events(); len(events) != 1 || events[0].Count != 1 {
			b.Errorf("events %v, want one", events)
		}
	})
}

func TestRateLimitDelaysNotifications(t *testing.T) {
	withFixture(t, func(b *fixture) {
		b.forge.Fail(&rest.RateLimitError{Until: time.Now().Add(time.Hour)})
		b.setPhase(1, object.RevisionActive, "")
		b.forge.Fail(nil)
		b.setPhase(1, object.RevisionConverged, "")
		time.Sleep(59 * time.Minute)
		if n := b.forge.Attempts(); n != 1 {
			b.Errorf("%d attempts within the hour, want 1", n)
		}
		time.Sleep(2 * time.Minute)
		b.wantStatuses("1 success: rollout complete: no changes")
	})
}

// GitHub accepts at most a thousand updates of one commit status.
func TestPendingNotificationsBackOff(t *testing.T) {
	withFixture(t, func(b *fixture) {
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
		if n := len(b.statuses()); n < 10 || n > 100 {
			b.Errorf("%d states in a month", n)
		}
	})
}
