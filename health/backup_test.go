package health

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
)

// newBackedUpShop returns a shop whose claim is due for a backup in an hour.
func newBackedUpShop(t *testing.T) *shop {
	s := newShop(t)
	claim, _ := state.Get[*corev1.PersistentVolumeClaim](s.store.View(), state.Key{Namespace: "shop", Name: "data"})
	change(s, "pv1", func(v *corev1.PersistentVolume) { v.Spec.ClaimRef.UID = claim.UID })
	change(s, "n1", declare(object.FeatureVolumeTasks, object.FeatureRestic))
	change(s, "prod", func(c *object.Cluster) { c.Spec.Backups = &object.BackupsSpec{Repository: "/backups"} })
	s.addBackup(inShop("data"), "")
	s.expect(Healthy) // n2 lacks restic, but has no volume
	return s
}

func declare(features ...string) func(*corev1.Node) {
	return func(node *corev1.Node) { node.Status.DeclaredFeatures = features }
}

func (s *shop) addBackup(meta metav1.ObjectMeta, failure string) {
	runs := object.BackupRuns{Next: new(metav1.NewTime(time.Now().Add(time.Hour))), Error: failure}
	runs.Snapshot = &object.BackupSnapshot{ID: "abc", Time: metav1.Now()}
	s.create(&object.Backup{ObjectMeta: meta, Status: object.BackupStatus{Backup: runs}})
}

func TestP15FailedBackupOperationsAreAdvisory(t *testing.T) {
	for want, fail := range map[string]func(*object.Backup){
		"claim shop/data cannot be backed up: full": func(b *object.Backup) { b.Status.Backup.Error = "full" },
		"the backup of claim shop/data cannot be read back: torn": func(b *object.Backup) {
			b.Status.Verify.Error = "torn"
		},
		"old backups of claim shop/data cannot be pruned: denied": func(b *object.Backup) {
			b.Status.Prune.Error = "denied"
		},
	} {
		s := newBackedUpShop(t)
		change(s, "data", fail)
		s.expect(Degraded, want)
		f := s.report().Findings[0]
		if !f.Advisory || f.Command != "mainstay describe backup.mainstay.dev/data -n shop" {
			t.Errorf("%+v, want an advisory that describes the Backup", f)
		}
		change(s, "prod", func(c *object.Cluster) { c.Spec.Backups = nil })
		s.expect(Healthy)
	}
}

func TestP15BackupBecomesOverdueWithoutAnyChange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBackedUpShop(t)
		time.Sleep(time.Hour + maxBackupGrace - time.Second)
		s.expect(Healthy)
		time.Sleep(time.Second)
		s.expect(Degraded, "the backup of claim shop/data is more than 6 hours late")
	})
}

func TestBackupsThatFailTogetherAreOneFinding(t *testing.T) {
	s := newBackedUpShop(t)
	for i := range 100 {
		s.addBackup(metav1.ObjectMeta{Namespace: fmt.Sprint("team", i), Name: "data"}, "refused")
	}
	s.expect(Degraded, "claim team0/data cannot be backed up: refused → "+
		"100 backups are failing: check the repository and the Secret in spec.backups")

	// P14: a tenant does not learn of the others.
	tenant := s.monitor.Current().Report(func(ref Ref) bool { return ref.Namespace == "team7" })
	expectReport(t, tenant, Degraded, "claim team7/data cannot be backed up: refused")
}

func TestBackupsThatFailDifferentlyAreSeparateFindings(t *testing.T) {
	s := newBackedUpShop(t)
	for i, step := range []struct {
		failure  string
		findings int
	}{
		{"the dump has failed", 1},
		{"refused", 2},
		{"refused", 2},
		{"cannot write a", 3},
		{"cannot write b", 4},
		{"cannot write c", 5},
		{"cannot write d", 6},
		{"cannot write e", 1},
	} {
		s.addBackup(inShop(fmt.Sprint("data", i)), step.failure)
		if got := s.report().Findings; len(got) != step.findings {
			t.Fatalf("%d failures give %d findings, want %d: %+v", i+1, len(got), step.findings, got)
		}
	}
}

func TestP15NodeWithoutResticIsNamed(t *testing.T) {
	s := newBackedUpShop(t)
	change(s, "n1", declare(object.FeatureVolumeTasks))
	const cause = "node n1 cannot back up its volumes: install restic there"
	s.expect(Degraded, cause)
	change(s, "data", func(b *object.Backup) { b.Status.Backup.Error = "no restic" })
	s.expect(Degraded, "claim shop/data cannot be backed up: no restic → "+cause)
	change(s, "data", func(b *object.Backup) { b.Status = object.BackupStatus{Skipped: "opted out"} })
	s.expect(Healthy)
}

func TestP15ClusterSnapshotIsChecked(t *testing.T) {
	s := newBackedUpShop(t)
	s.addBackup(metav1.ObjectMeta{Namespace: object.ClusterBackupNamespace, Name: object.ClusterBackupName}, "full")
	s.expect(Degraded, "the cluster's own state cannot be backed up: full")
}

func TestP13VerificationThatNeverEndsIsAFinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBackedUpShop(t)
		due := metav1.NewTime(time.Now().Add(-verifyGrace))
		change(s, "data", func(b *object.Backup) { b.Status.Verify.Next = &due })
		s.expect(Degraded, "the verification of the backup of claim shop/data is more than 24 hours late")
	})
}

func TestCopiesOfTheWALThatPileUpAreAFinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBackedUpShop(t)
		change(s, "data", func(b *object.Backup) {
			b.Status.WAL = object.WALStatus{DueSince: new(metav1.Now()), Expired: maxExpiredCopies}
		})
		s.expect(Healthy)
		change(s, "data", func(b *object.Backup) { b.Status.WAL.Expired++ })
		s.expect(Degraded, "over 20000 old copies of the WAL of claim shop/data slow down the new ones: "+
			`allow pruning, or prune them by hand as the manual says under "Append-only targets"`)
	})
}
