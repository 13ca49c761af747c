package announce_test

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestTheEndOfARolloutIsFinal(t *testing.T) {
	const (
		success = "1 success: everything runs: nothing had to change"
		failure = "1 failure: it failed"
	)
	for name, tc := range map[string]struct{ phases, want []string }{
		"it runs after its deadline": {
			phases: []string{object.RevisionFailed, object.RevisionConverged},
			want:   []string{failure},
		},
		"it comes into force again": {
			phases: []string{object.RevisionConverged, object.RevisionActive, object.RevisionConverged},
			want:   []string{success},
		},
		"it comes into force again and is superseded": {
			phases: []string{object.RevisionConverged, object.RevisionActive, object.RevisionSuperseded},
			want:   []string{success},
		},
		"a newer version accepts it, so its rollout only begins": {
			phases: []string{object.RevisionRejected, object.RevisionConverged},
			want:   []string{"1 failure: rejected: it has problems", success},
		},
	} {
		t.Run(name, func(t *testing.T) {
			onBench(t, func(b *bench) {
				for _, phase := range tc.phases {
					b.becomes(1, phase, "")
					b.stop()
					time.Sleep(time.Minute)
					b.lead()
				}
				b.want(tc.want...)
			})
		})
	}
}

func TestAFailedCheckSaysThatItsCommitWasTakenBackLater(t *testing.T) {
	onBench(t, func(b *bench) {
		b.becomes(1, object.RevisionFailed, "amiss")
		time.Sleep(time.Minute)
		statetest.Update(b, b.store, func(tx *state.Txn) {
			rev, _ := state.Get[*object.Revision](tx, state.KeyOf(revision(1, "", "")))
			rev = rev.DeepCopy()
			rev.Status.TakenBack, rev.Status.Fallback = true, "good"
			rev.Status.EndedAt = &metav1.Time{Time: time.Now()}
			tx.SetStatus(rev)
		})
		time.Sleep(time.Minute)
		b.want("1 failure: amiss", "1 failure: taken back, good is in force again: amiss")
	})
}
