//go:build integration

package e2e

import (
	"encoding/json"
	"strings"
	"testing"
	"time"
)

// databaseWithQueue has a second claim at /queue.
var databaseWithQueue = strings.Replace(database, "  volumeClaimTemplates:", `        - {name: queue, mountPath: /queue}
  volumeClaimTemplates:
  - metadata: {name: queue}
    spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 32Mi}}}`, 1)

// P13: the loss of a node brings back neither a backup that a commit has rejected, nor the files of an emptied volume.
func TestP13RejectedAndDeletedDataDoesNotReturn(t *testing.T) {
	t.Parallel()
	f := newBackupFleet(t, directoryTarget(t))
	home, other := f.startDatabaseOnFirstOfTwo(t, databaseWithQueue)
	for _, command := range []string{"touch", "rm"} {
		f.execInDatabase(t, command, "/queue/invoice")
		f.requestBackup(t, "default/queue-db-0")
	}
	l := openLedger(t, f.fleet, other)
	l.checkComplete(t)
	l.close()
	good := f.backUpNow(t)
	l.execute(t, "DELETE FROM paid")
	f.backUpNow(t)

	f.breakDumpBeforePipe(t) // so that no backup follows the restore
	f.converge(t, f.commit(t, "go back\n\nRestore-Volume: default/"+databaseClaim+"@"+good.ID, nil))
	f.awaitLineOf(t, "health -o json", `"backup"`, good.ID)
	home.powerOff(t)
	commit := f.commit(t, "give up the node", withTaint(home, "node.kubernetes.io/out-of-service"))
	f.converge(t, commit)
	f.awaitHealthText(t, "went back to backup "+good.ID)
	newLedger(t, f.fleet, other, l.acknowledged()).checkComplete(t)
	f.execInDatabase(t, "test", "!", "-e", "/queue/invoice")
}

// breakDumpBeforePipe gives databaseWithQueue a dump whose first command fails. That must fail its backups.
func (f *backupFleet) breakDumpBeforePipe(t *testing.T) {
	const broken = "{name: data, annotations: {mainstay.dev/backup-dump: pg_dumpall -h /tmp -U wrong | gzip}}"
	f.deploy(t, map[string]string{"db.yaml": strings.Replace(databaseWithQueue, "{name: data}", broken, 1)})
	f.awaitOutput(t, []string{f.bin, "get", "pvc", "-o", "json"}, "pg_dumpall")
	if out, err := f.try("backup", "now", "default/"+databaseClaim, "--data-dir", f.data); exitCodeOf(err) != 1 {
		t.Fatalf("a backup with a broken dump: %v\n%s", err, out)
	}
	f.awaitHealthText(t, "the dump command exited with code 1")
}

func (f *fleet) execInDatabase(t *testing.T, command ...string) {
	t.Helper()
	f.host.Run(t, "env", append([]string{"MAINSTAY_DATA_DIR=" + f.data, f.bin, "exec", "db-0", "--"}, command...)...)
}

// P13: neither @latest nor a rebuild prefers a backup whose date is a year ahead.
func TestP13DatabaseIgnoresBackupFromTheFuture(t *testing.T) {
	t.Parallel()
	f := newBackupFleet(t, directoryTarget(t))
	m := f.addNode(t)
	m.host.PostgresImage(t, "postgres:15")
	f.deploy(t, map[string]string{"db.yaml": database})
	f.copyBackup(t, f.backUpNow(t).ID, time.Now().AddDate(1, 0, 0))
	l := openLedger(t, f.fleet, m)
	l.checkComplete(t)
	l.close()
	f.backUpNow(t)

	f.converge(t, f.commit(t, "go back\n\nRestore-Volume: default/"+databaseClaim+"@latest", nil))
	l.execute(t, "TABLE paid")
	f.destroyAllHosts(t)
	recovered := f.recoverOnNewHost(t)
	newLedger(t, recovered, recovered.nodes[0], l.acknowledged()).checkComplete(t)
}

// copyBackup saves a backup of the database again, with its host and tags but another date.
func (f *backupFleet) copyBackup(t *testing.T, id string, date time.Time) {
	dir := t.TempDir()
	var found []struct {
		Hostname string
		Tags     []string
	}
	if err := json.Unmarshal([]byte(f.restic(t, dir, "snapshots", id, "--json", "--no-lock")), &found); err != nil {
		t.Fatal(err)
	}
	f.restic(t, dir, "restore", id, "--no-lock", "--target", dir)
	f.restic(t, dir, "backup", ".", "--time", date.Format(time.DateTime),
		"--host", found[0].Hostname, "--tag", strings.Join(found[0].Tags, ","))
}
