package apiserver_test

import (
	"slices"
	"strings"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/statetest"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// newBackupsAPI returns an API in which the claim shop/data has a backup, and is being moved.
func newBackupsAPI(t *testing.T) testAPI {
	g := newHealthAPI(t, bind("reader", "system:monitoring", ""))
	backup := &object.Backup{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "data"}}
	backup.Status.Repository = "s3:hidden-bucket/home/shop/data"
	backup.Status.Backup.Snapshot = &object.BackupSnapshot{ID: "4f2a91c0", Time: metav1.Unix(1000, 0), Bytes: 42}
	backup.Status.Verify.Failures = 2
	move := &object.VolumeTask{ObjectMeta: metav1.ObjectMeta{Namespace: "shop", Name: "transfer.data"}}
	move.Spec = object.VolumeTaskSpec{Type: object.TaskMove, Claim: "data", Step: object.StepCopy}
	move.Spec.NewVolume = &corev1.PersistentVolume{ObjectMeta: metav1.ObjectMeta{Name: "hidden-volume"}}
	move.Spec.Pod = &corev1.PodTemplateSpec{ObjectMeta: metav1.ObjectMeta{Name: "hidden-pod"}}
	move.Status = object.VolumeTaskStatus{DoneBytes: 7, TotalBytes: 9}
	statetest.Update(t, g.Store, func(tx *state.Txn) {
		cluster, _ := state.Get[*object.Cluster](tx, state.Key{Name: "home"})
		cluster = cluster.DeepCopy()
		cluster.Status.Level = object.Level
		tx.SetStatus(cluster)
	})
	statetest.Update(t, g.Store, func(tx *state.Txn) {
		tx.Create(backup)
		tx.Create(move)
	})
	return g
}

func TestP14BackupsAndTasksRevealNoOtherObject(t *testing.T) {
	g := newBackupsAPI(t)
	const shop = "GET /apis/mainstay.dev/v1alpha1/namespaces/shop/"
	for path, text := range map[string]string{
		"volumebackups": "4f2a91c0", "volumebackups/data": "4f2a91c0",
		"volumetasks": "doneBytes", "volumetasks/transfer.data": "doneBytes",
	} {
		_, body := g.call("reader", shop+path, "")
		if !strings.Contains(body, text) || strings.Contains(body, "hidden") {
			t.Errorf("the role view gets from %s: %s", path, body)
		}
		if _, body := g.call("lister", shop+path, ""); strings.Contains(body, text) {
			t.Errorf("a user who may list only Pods gets from %s: %s", path, body)
		}
	}
	if _, body := g.call("overseer", shop+"volumebackups", ""); !strings.Contains(body, "hidden-bucket") {
		t.Errorf("a reader of the Cluster does not get the repository: %s", body)
	}
}

func TestP14BackupMetricsNeedPermission(t *testing.T) {
	g := newBackupsAPI(t)
	const claim = `namespace="shop",persistentvolumeclaim="data"`
	for _, sample := range []string{
		`mainstay_backup_last_success_timestamp_seconds{` + claim + `} 1000`,
		`mainstay_backup_size_bytes{` + claim + `} 42`,
		`mainstay_backup_failures{namespace="shop",operation="Verify",persistentvolumeclaim="data"} 2`,
		`mainstay_volume_transfer_done_bytes{` + claim + `,type="Move"} 7`,
	} {
		if !slices.Contains(g.samples("reader"), sample) || slices.Contains(g.samples("monitor"), sample) {
			t.Errorf("only the reader should get %s, and gets %q", sample, g.samples("reader"))
		}
	}
}

func TestP14ClusterRevealsNoExpiredClaims(t *testing.T) {
	g := newHealthAPI(t, oneRule("settings", "get list", "clusters"), bind("reader", "settings", ""))
	statetest.Update(t, g.Store, func(tx *state.Txn) {
		tables.UpdateClusterStatus(tx, func(s *object.ClusterStatus) {
			s.Level, s.ExpiredClaims = object.Level, []object.ExpiredClaim{{Claim: "bank/hidden"}}
		})
	})
	_, body := g.call("reader", "GET /apis/mainstay.dev/v1alpha1/clusters", "")
	if !strings.Contains(body, `"home"`) || strings.Contains(body, "hidden") {
		t.Errorf("a user who may not list all claims gets: %s", body)
	}
}
