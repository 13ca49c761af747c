package cli

import (
	"strings"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/state/statetest"
)

// startHistory commits a file with each content, and starts a cluster in which those commits have ended in the phases.
func startHistory(t *testing.T, contents string, phases ...string) *testCluster {
	clitest.NewClone(t)
	var objects []object.Object
	var head string
	for i, content := range strings.Fields(contents) {
		clitest.Shell(t, "echo "+content+" >file; git add file; git commit -q --allow-empty -m "+content)
		_, commit := worktree.LocalCommit("HEAD")
		head = commit.Hash.String()
		r := &object.Revision{ObjectMeta: clitest.Meta("", head[:12])}
		r.Spec = object.RevisionSpec{Commit: head, Tree: commit.TreeHash.String(), Sequence: int64(i + 1)}
		r.Status.Phase = phases[i]
		objects = append(objects, r)
	}
	cluster := clitest.ClusterAt(head, head[:12])
	cluster.Status.Level = object.Level
	c := startCluster(t, cluster)
	statetest.Put(t, c.store, objects...)
	return c
}

func TestP16RevertReturnsToTheLastGoodCommit(t *testing.T) {
	const ok, failed, rejected = object.RevisionConverged, object.RevisionFailed, object.RevisionRejected
	for contents, phases := range map[string][]string{
		"old good bad worse":     {ok, ok, failed, rejected},
		"old good wrong":         {ok, ok, ok},
		"good bad wrong":         {ok, failed, ok},
		"good wrong worse wrong": {ok, ok, ok, ok}, // a second revert goes further back
	} {
		t.Run(contents, func(t *testing.T) {
			if got := startHistory(t, contents, phases...).run(t, "revert"); got.out != "file\n" {
				t.Fatalf("got %+v", got)
			}
			clitest.Shell(t, `test "$(git show :file) $(cat file)" = "good good"`)
		})
	}
}

func TestRevertLosesNoLocalWork(t *testing.T) {
	c := startHistory(t, "good bad", object.RevisionConverged, object.RevisionFailed)
	clitest.Shell(t, "echo mine >file")
	wantParts(t, c.run(t, "revert").err, "uncommitted changes")
	clitest.Shell(t, "git rm -q --cached file; echo file >.gitignore; git commit -qm ignore")
	wantParts(t, c.run(t, "revert").err, "pull or push first")
	wantParts(t, c.run(t, "revert", "--to", "HEAD~2").err, "would be overwritten")
	clitest.Shell(t, "grep -q mine file")
}

func TestBackupRestorePrintsTheCommitForOneBackup(t *testing.T) {
	cluster := clitest.ClusterAt(commit1, commit1[:12])
	cluster.Status.Level = object.Level
	claim := &corev1.PersistentVolumeClaim{ObjectMeta: clitest.Meta("shop", "db-data")}
	claim.Labels = map[string]string{object.ComposeProjectLabel: "shop", dockeropts.ComposeVolumeLabel: "db_data"}
	backups := &object.Backup{ObjectMeta: clitest.Meta("shop", "db-data")}
	backups.Status.Snapshots = []object.BackupSnapshot{
		{ID: "bbbbbbbb", Time: metav1.Date(2026, 3, 2, 10, 0, 0, 0, time.UTC)},
		{ID: "aaaaaaaa", Time: metav1.Date(2026, 3, 1, 10, 0, 0, 0, time.UTC)},
	}
	c := startCluster(t, cluster)
	statetest.Put(t, c.store, claim, backups)
	for arg, id := range map[string]string{
		"db_data@bbbb":                 "bbbbbbbb",
		"shop/db_data@2026-03-01":      "aaaaaaaa",
		"db_data@2026-03-02T09:59:59Z": "aaaaaaaa",
	} {
		wantParts(t, c.run(t, "backup", "restore", arg).out, "after 2026-03-0", "'Restore-Volume: shop/db_data@"+id)
	}
	uploads := &object.Backup{ObjectMeta: clitest.Meta("shop", "uploads"), Status: backups.Status}
	statetest.Put(t, c.store, uploads)
	both := c.run(t, "backup", "restore", "db_data@aaaa", "shop/uploads@bbbb").out
	wantParts(t, both, "'Restore shop/db_data, shop/uploads'", "db_data@aaaaaaaa", "uploads@bbbbbbbb")
	c.check(t, map[string]outcome{"backup restore db_data@2026-02-28": {code: 1, err: "No backup matches"}})
	wantParts(t, c.run(t, "get", "volumes").out, "db_data")
}
