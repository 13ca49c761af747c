package health

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	corev1 "k8s.io/api/core/v1"
	policyv1 "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

func (s *shop) annotateClaim(key, value string) {
	change(s, "data", func(c *corev1.PersistentVolumeClaim) { c.Annotations = map[string]string{key: value} })
}

func TestP15ClaimWithoutBackupIsAFinding(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBackedUpShop(t)
		change(s, "data", func(b *object.Backup) { b.Status.Restorable = &object.BackupSnapshot{} })
		s.expect(Healthy)
		time.Sleep(firstBackupGrace)
		s.expect(Degraded, "claim shop/data has no backup, so all its data would be lost with its volume")
		change(s, "data", func(b *object.Backup) { b.Status.Skipped = "the volume is empty" })
		s.expect(Healthy)
	})
}

func TestP15ClaimThatCanNeverBeBackedUpIsAFinding(t *testing.T) {
	s := newBackedUpShop(t)
	budget := &policyv1.PodDisruptionBudget{ObjectMeta: inShop("db")}
	budget.Spec.Selector = &metav1.LabelSelector{MatchLabels: map[string]string{"app": "db"}}
	budget.Status.ExpectedPods, budget.Status.DesiredHealthy = 1, 1
	s.create(budget)
	s.expect(Healthy)
	s.annotateClaim(object.BackupStopAnnotation, "true")
	s.expect(Degraded, "claim shop/data cannot be backed up on schedule → PodDisruptionBudget shop/db never lets "+
		"its Pods stop: remove the annotation mainstay.dev/backup-stop, or relax the budget")
	change(s, "db", func(b *policyv1.PodDisruptionBudget) { b.Status.DesiredHealthy = 0 })
	s.expect(Healthy)

	change(s, "pv1", func(v *corev1.PersistentVolume) {
		v.Spec.NodeAffinity, v.Spec.HostPath = nil, &corev1.HostPathVolumeSource{}
	})
	change(s, "data", func(b *object.Backup) { b.Status = object.BackupStatus{Skipped: "pin it"} })
	s.expect(Degraded, "claim shop/data is never backed up: pin it, "+
		`or give the claim the annotation mainstay.dev/backup: "false"`)
	s.annotateClaim(object.BackupAnnotation, "false")
	s.expect(Healthy)
}

func TestBackupAdviceNamesTheKeysOfComposeVolumes(t *testing.T) {
	s := newBackedUpShop(t)
	change(s, "data", func(c *corev1.PersistentVolumeClaim) {
		c.Labels = map[string]string{object.ComposeProjectLabel: "shop", dockeropts.ComposeVolumeLabel: "data"}
	})
	change(s, "pv1", func(v *corev1.PersistentVolume) {
		v.Spec.NodeAffinity, v.Spec.HostPath = nil, &corev1.HostPathVolumeSource{}
	})
	change(s, "data", func(b *object.Backup) { b.Status = object.BackupStatus{Skipped: "pin it"} })
	s.expect(Degraded, "volume shop/data is never backed up: pin it, or set x-mainstay.backup: false for the volume")
}

func TestP15VanishedAndShrunkBackupsAreReportedForAWeek(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBackedUpShop(t)
		change(s, "data", func(b *object.Backup) {
			b.Status.Backup.Next.Time = time.Now().AddDate(0, 1, 0)
			b.Status.Vanished = &object.VanishedBackups{IDs: []string{"a", "b"}, Noticed: metav1.Now()}
			before := object.BackupSnapshot{ID: "c", Bytes: 1 << 30}
			b.Status.Shrunk = &object.ShrunkBackup{Before: before, Noticed: metav1.Now()}
		})
		const accept = ". To accept it, run `mainstay backup now shop/data`"
		s.expect(Degraded,
			"the backup of claim shop/data has shrunk from 1 GiB to 0 B. "+
				`To go back, commit the line "Restore-Volume: shop/data@c (cluster prod)"`+accept,
			"backups of claim shop/data have vanished from the target (a, b): find out what has deleted them"+accept)
		time.Sleep(object.BackupNoticePeriod)
		s.expect(Healthy)
	})
}

func TestP15BackupMustFitItsClaim(t *testing.T) {
	s := newBackedUpShop(t)
	request := func(size string) {
		change(s, "data", func(c *corev1.PersistentVolumeClaim) {
			c.Spec.Resources.Requests = corev1.ResourceList{corev1.ResourceStorage: resource.MustParse(size)}
		})
	}
	change(s, "pv1", func(v *corev1.PersistentVolume) {
		v.Spec.CSI = &corev1.CSIPersistentVolumeSource{Driver: provision.LocalVolumes}
	})
	change(s, "data", func(b *object.Backup) {
		b.Status.Restorable = &object.BackupSnapshot{ID: "a", Bytes: 9 << 30, DiskBytes: 2 << 30}
	})
	request("1Gi")
	s.expect(Degraded, "the backup of claim shop/data needs 2 GiB to be restored → "+
		"the claim requests only 1Gi: request more storage")
	request("3Gi")
	s.expect(Healthy)
}

func TestP15OnlyAFallbackToLiveIsAFinding(t *testing.T) {
	s := newBackedUpShop(t)
	change(s, "data", func(b *object.Backup) { b.Status.Backup.Snapshot.Consistency = object.ConsistencyLive })
	s.expect(Healthy)
	change(s, "data", func(b *object.Backup) { b.Status.Backup.Snapshot.LiveReason = "no room" })
	s.expect(Degraded, "the last backup of claim shop/data is Live, which is not safe for a database: no room. "+
		"If that cannot change, give the claim the annotation mainstay.dev/backup-stop or mainstay.dev/backup-before")
}

func TestP14DeadMachineIsOneFindingThatNamesVisibleClaims(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newBackedUpShop(t)
		time.Sleep(3 * time.Hour)
		server := &object.Server{ObjectMeta: metav1.ObjectMeta{Name: "s1"}}
		server.Spec.Address = "10.0.0.1:7443"
		s.create(server)
		change(s, "n1", func(n *corev1.Node) {
			n.Status.Addresses = []corev1.NodeAddress{{Address: "10.0.0.1"}}
			n.Status.Conditions[0].Status = corev1.ConditionUnknown
		})
		dead := Server{Name: "s1", Node: NodeOfServer(s.store.View(), "s1"), Unreachable: true}
		s.monitor.Observe("servers", JudgeServers([]Server{dead}))
		change(s, "data", func(b *object.Backup) { b.Status.Backup.Error = "node n1 is unreachable" })
		s.setPods(podIsNotReady, "db-0")
		s.replacePod("web-0", podIsUnschedulable)
		s.report()
		time.Sleep(time.Minute)
		s.expect(Down, "node n1 holds the data of shop/data (backed up 3h earlier). "+
			"Only if the host is lost, power it off and commit it as out-of-service "+
			"with `mainstay node abandon n1`, which gives up what is not backed up. "+
			"ReplicaSet shop/db has 0 of 1 Pods ready → Pod db-0 is on node n1 → node n1 is NotReady")

		for hidden, secret := range map[string]string{kindBackup: "3h", kindClaim: "data of", kindVolume: "data of"} {
			visible := func(ref Ref) bool { return ref.Kind != hidden }
			if cause := s.monitor.Current().Report(visible).Cause; strings.Contains(cause, secret) {
				t.Errorf("without the kind %s: %s", hidden, cause)
			}
			if points := RecoveryPoints(s.store.View(), "", visible); (len(points) > 0) != (hidden == kindVolume) {
				t.Errorf("without the kind %s: %v", hidden, points)
			}
		}
	})
}
