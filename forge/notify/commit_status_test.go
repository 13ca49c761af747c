package notify_test

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

func TestCommitStatusChangesOnlyWithTheVerdict(t *testing.T) {
	const (
		success = "1 success: rollout complete: no changes"
		failure = "1 failure: rollout failed"
	)
	for name, tc := range map[string]struct{ phases, want []string }{
		"it runs after its deadline": {
			phases: []string{object.RevisionFailed, object.RevisionConverged},
			want:   []string{failure, success},
		},
		"it becomes active again and fails": {
			phases: []string{object.RevisionConverged, object.RevisionActive, object.RevisionFailed},
			want:   []string{success, failure},
		},
		"it becomes active again": {
			phases: []string{object.RevisionConverged, object.RevisionActive, object.RevisionConverged},
			want:   []string{success},
		},
		"it becomes active again and is superseded": {
			phases: []string{object.RevisionConverged, object.RevisionActive, object.RevisionSuperseded},
			want:   []string{success},
		},
		"a newer version accepts it, so its rollout only begins": {
			phases: []string{object.RevisionRejected, object.RevisionConverged},
			want:   []string{"1 failure: rejected: invalid manifests", success},
		},
	} {
		t.Run(name, func(t *testing.T) {
			withFixture(t, func(b *fixture) {
				for _, phase := range tc.phases {
					b.setPhase(1, phase, "")
					b.stop()
					time.Sleep(time.Minute)
					b.startLeader()
				}
				b.wantStatuses(tc.want...)
			})
		})
	}
}

func TestRollbackUpdatesFailedCommitStatus(t *testing.T) {
	withFixture(t, func(b *fixture) {
		b.setPhase(1, object.RevisionFailed, "crash")
		time.Sleep(time.Minute)
		statetest.Update(b, b.store, func(tx *state.Txn) {
			rev, _ := state.Get[*object.Revision](tx, state.KeyOf(revision(1, "", "")))
			rev = rev.DeepCopy()
			rev.Status.RolledBack, rev.Status.Fallback = true, "good"
			rev.Status.EndedAt = &metav1.Time{Time: time.Now()}
			rev.Status.ActivatedAt = rev.Status.EndedAt
			tx.SetStatus(rev)
		})
		time.Sleep(time.Minute)
		b.wantStatuses("1 failure: crash", "1 failure: rolled back to good: crash")
	})
}
