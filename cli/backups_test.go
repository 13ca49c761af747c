package cli

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// clusterWithData returns a converged cluster with the claim default/data.
func clusterWithData(backups *object.BackupsSpec) []object.Object {
	cluster := clitest.ClusterAt(commit1, commit1[:12])
	cluster.Spec.Backups, cluster.Status.Level = backups, object.Level
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: clitest.Meta("default", "data")}
	claim.UID, claim.Spec.VolumeName, claim.Status.Phase = "claim", "v-data", corev1.ClaimBound
	volume := clitest.VolumeFor("data", "", corev1.VolumeBound, "")
	volume.Spec.ClaimRef.Namespace, volume.Spec.ClaimRef.UID = "default", claim.UID
	return []object.Object{cluster, claim, volume, clitest.Revision(commit1, 1, object.RevisionConverged)}
}

func backupOfData() *object.Backup {
	hoursAgo := func(n time.Duration) metav1.Time { return metav1.NewTime(time.Now().Add(-n * time.Hour)) }
	b := &object.Backup{ObjectMeta: clitest.Meta("default", "data")}
	b.Status.Snapshots = []object.BackupSnapshot{
		{ID: "4f2a91c0", Time: hoursAgo(10), Bytes: 3 << 29, Consistency: object.ConsistencyHooks},
		{ID: "9be01d77", Time: hoursAgo(34), Bytes: 1 << 30, Consistency: object.ConsistencyLive},
	}
	b.Status.Backup.Snapshot, b.Status.Verify.Snapshot = &b.Status.Snapshots[0], &b.Status.Snapshots[1]
	b.Status.Prune.Error = "access denied"
	return b
}

func TestBackupsAndTransfersAreShown(t *testing.T) {
	move := &object.VolumeTask{ObjectMeta: clitest.Meta("default", "transfer.data")}
	move.Spec = object.VolumeTaskSpec{Type: object.TaskMove, Claim: "data", Step: object.StepCopy, Node: "n2"}
	move.Status = object.VolumeTaskStatus{DoneBytes: 1 << 30, TotalBytes: 2 << 30}
	c := startCluster(t, append(clusterWithData(&object.BackupsSpec{Repository: "/b"}), backupOfData(), move)...)
	const last = "10h ago (1.5 GiB, Hooks) · last verified backup 34h ago"
	const unpruned = "old backups of claim default/data cannot be pruned: access denied"
	const moving = "claim default/data is being moved to node n2 (50% of 2 GiB)"
	checkOutputs(t, c.run, map[string]string{
		"get backups":          "data 10h Hooks 1.5Gi 34h pruning failed: access denied",
		"get volumetasks":      "transfer.data Move Copy n2 50% of 2Gi",
		"describe backup data": "Restore-Volume: default/data@4f2a91c0",
		"describe backups":     "1 GiB Live",
		"describe pvc data":    "Last Backup: " + last + " pruning failed: access denied Transfer: " + moving,
		"describe pv v-data":   "Transfer: " + moving,
		"status":               "default/data: " + last + " · failing Transfers " + moving,
		"status -o json":       `"bytes": 1610612736, "problem": "` + unpruned + `"`,
		"health":               unpruned,
	})
}

func TestStatusMentionsMissingBackupsOnceAndSucceeds(t *testing.T) {
	got := startCluster(t, clusterWithData(nil)...).run(t, "status")
	if strings.Count(got.out, "spec.backups") != 1 || !strings.Contains(got.out, "Healthy") || got.code != 0 {
		t.Errorf("status exits with %d:\n%s%s", got.code, got.out, got.err)
	}
}

func TestCustomResourcesKeepTheNameBackups(t *testing.T) {
	rename := strings.NewReplacer("widget", "backup", "Widget", "Backup", "example.com", "velero.io").Replace
	files := map[string][]byte{"crd.yaml": []byte(rename(widgetDefinition)), "a.yaml": []byte(rename(widget))}
	set, problems, err := new(load.Loader).Load(t.Context(), load.Files(files, ""))
	if err != nil || len(problems) > 0 {
		t.Fatal(err, problems)
	}
	objects := append(clusterWithData(nil), backupOfData())
	for _, declared := range set.Objects {
		stored, _, _ := declared.Stored()
		objects = append(objects, stored)
	}
	checkOutputs(t, startCluster(t, objects...).run, map[string]string{
		"get backups":                       "NAME SIZE a 1",
		"describe backup/a":                 "size: 1",
		"get backups.mainstay.dev":          "data 10h Hooks",
		"describe backup.mainstay.dev/data": "4f2a91c0",
	})
}

func TestRestorableBackupIsShownAsTheLastOne(t *testing.T) {
	b := backupOfData()
	good := &b.Status.Snapshots[1]
	good.Dump, good.DumpBytes = "d0d0d0d0", 2048
	good.Time.Time = time.Now().Add(30*24*time.Hour + 12*time.Hour)
	b.Status.Restorable = good
	c := startCluster(t, append(clusterWithData(&object.BackupsSpec{Repository: "/b"}), b)...)
	checkOutputs(t, c.run, map[string]string{
		"get backups":                      "data in 30d Live+Dump 1Gi+2Ki",
		"describe backup data":             "Restore-Volume: default/data@9be01d77",
		"status":                           "default/data: in 30d (1 GiB and a dump of 2 KiB, Live)",
		"health":                           "oldest first: default/data (in 30d)",
		"backup list":                      "in 30d 1 GiB d0d0d0d0 (2 KiB) Live current",
		"backup list default/data -o json": `"claim": "default/data", "id": "4f2a91c0"`,
		"backup list default/other":        "No backups of default/other found",
	})
}
