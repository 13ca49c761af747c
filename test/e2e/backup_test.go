//go:build integration

package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/s3test"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

const databaseClaim = "data-db-0"

// backedUpDatabase is stopped for each backup.
var backedUpDatabase = strings.Replace(database, "  - metadata: {name: data}",
	`  - metadata: {name: data, annotations: {mainstay.dev/backup-stop: "true"}}`, 1)

// rarely is a schedule that is never due during a test.
const rarely = "@every 24h"

// backupFleet is a fleet with a key and a backup target.
type backupFleet struct {
	*fleet
	key string // the key file
}

// P13: a drain moves the database with every acknowledged transaction. After the loss of all hosts, the repository and
// the key bring it back.
func TestP13DatabaseMovesAndOutlivesAllHosts(t *testing.T) {
	t.Parallel()
	t.Run("path", func(t *testing.T) {
		t.Parallel()
		f := newBackupFleet(t, directoryTarget(t))
		l, backup := f.moveAndLoseAllHosts(t)
		l.fleet.restoreAndUndo(t, l, backup)
	})
	t.Run("S3", func(t *testing.T) {
		t.Parallel()
		f := newBackupFleet(t, func(f *fleet) (string, map[string][]byte) {
			return s3test.Start(t, f.network.Gateway().String()+":0").Target(), s3test.Credentials()
		})
		f.moveAndLoseAllHosts(t)
	})
}

// newBackupFleet starts a server that makes backups, without nodes.
func newBackupFleet(t testing.TB, startTarget func(*fleet) (string, map[string][]byte)) *backupFleet {
	return withBackups(t, newServer(t, defaultSettings()), startTarget)
}

// withBackups gives a running server a key and a backup target.
func withBackups(t testing.TB, server *fleet, startTarget func(*fleet) (string, map[string][]byte)) *backupFleet {
	f := &backupFleet{fleet: server}
	f.key = filepath.Join(t.TempDir(), "mainstay.key")
	target, credentials := startTarget(f.fleet)
	settings := fmt.Sprintf("%sspec:\n  backups:\n    repository: %s\n    schedule: %q\n    verifySchedule: %[3]q\n",
		aCluster, target, rarely)
	if credentials != nil {
		settings += "    secretRef: {namespace: default, name: backups}\n"
	}
	f.write(t, map[string]string{"mainstay.yaml": settings})
	f.inRepository(t, "", "key", "create", "--file", f.key)
	if credentials != nil {
		args := []string{"secret", "create", "backups"}
		for name, value := range credentials {
			args = append(args, "--from-literal", name+"="+string(value))
		}
		f.inRepository(t, "", args...)
	}
	f.stop(t)
	f.env = []string{"MAINSTAY_KEY_FILE=" + f.key}
	f.startServer(t)
	f.commit(t, "make backups", nil)
	return f
}

// directoryTarget must be called before the fleet is created. Cleanups run in reverse order, and a server that still
// runs would write to the directory while it is being removed.
func directoryTarget(t testing.TB) func(*fleet) (string, map[string][]byte) {
	dir := t.TempDir()
	return func(*fleet) (string, map[string][]byte) { return dir, nil }
}

// moveAndLoseAllHosts returns a ledger on the new host, and the backup that was restored there.
func (f *backupFleet) moveAndLoseAllHosts(t *testing.T) (*ledger, object.BackupSnapshot) {
	from, to := f.startDatabaseOnFirstOfTwo(t, backedUpDatabase)
	l := openLedger(t, f.fleet, to)

	f.write(t, drained(from))
	if plan, _ := f.try("plan", f.repo); findLine(plan, databaseClaim, from.name, to.name) != nil {
		t.Errorf("the plan does not show the move:\n%s", plan)
	}
	f.converge(t, f.commit(t, "retire "+from.name, nil))
	f.checkMoved(t, from, to)
	l.checkComplete(t)

	backedUp, since := l.acknowledged(), time.Now()
	f.setSchedule(t, rarely, "@every 20s")
	backup := f.awaitBackupAfter(t, since)
	f.setSchedule(t, "@every 20s", rarely)
	f.destroyAllHosts(t)
	l.close()

	f.commit(t, "give up "+from.name, withTaint(from, "node.kubernetes.io/out-of-service"))
	recovered := f.recoverOnNewHost(t)
	l = newLedger(t, recovered, recovered.nodes[0], backedUp)
	l.checkComplete(t)
	return l, backup
}

// startDatabaseOnFirstOfTwo adds two nodes, and returns them.
func (f *fleet) startDatabaseOnFirstOfTwo(t testing.TB, manifest string) (first, second *fleetNode) {
	first = f.addNode(t)
	first.host.PostgresImage(t, "postgres:15")
	f.deploy(t, map[string]string{"db.yaml": manifest})
	second = f.addNode(t)
	second.host.PostgresImage(t, "postgres:15")
	f.deploy(t, nil)
	return first, second
}

// drained returns the file that drains one node, and no other.
func drained(m *fleetNode) map[string]string { return withTaint(m, "old") }

func withTaint(m *fleetNode, key string) map[string]string {
	const node = "{apiVersion: v1, kind: Node, metadata: {name: %s}, spec: {taints: [{key: %s, effect: NoExecute}]}}\n"
	return map[string]string{"drained.yaml": fmt.Sprintf(node, m.name, key)}
}

// checkMoved checks that the database runs on one node, and that its old copy is kept on the other.
func (f *fleet) checkMoved(t testing.TB, from, to *fleetNode) {
	t.Helper()
	if err := findLine(f.mainstay(t, "get", "pods", "-o", "wide"), "db-0", to.name); err != nil {
		t.Error(err)
	}
	from.awaitNoContainers(t)
	table := f.mainstay(t, "get", "pv")
	if err := errors.Join(findLine(table, "Bound", "on "+to.name), findLine(table, "Released", from.name)); err != nil {
		t.Error(err)
	}
}

func (f *fleet) setSchedule(t testing.TB, from, to string) {
	t.Helper()
	settings, err := os.ReadFile(filepath.Join(f.repo, "mainstay.yaml"))
	if err != nil {
		t.Fatal(err)
	}
	changed := strings.Replace(string(settings), from, to, 1)
	f.commit(t, "change the schedule", map[string]string{"mainstay.yaml": changed})
}

// awaitBackupAfter waits for a good backup of the database that began after a given time.
func (f *fleet) awaitBackupAfter(t *testing.T, since time.Time) object.BackupSnapshot {
	t.Helper()
	return f.awaitBackupWith(t, object.ConsistencyStopped, since) // the first one stops no Pod
}

// awaitBackupWith is like awaitBackupAfter, for any consistency.
func (f *fleet) awaitBackupWith(t *testing.T, consistency object.Consistency, since time.Time) object.BackupSnapshot {
	t.Helper()
	var backup object.Backup
	eventually(t, "the database is backed up", func() error {
		out, err := f.try("get", "backups", databaseClaim, "-o", "json")
		if err := errors.Join(err, json.Unmarshal([]byte(out), &backup)); err != nil {
			return err
		}
		if last := backup.Status.Backup.Snapshot; last == nil || !last.Time.After(since) {
			return errors.New(out)
		}
		if backup.Status.Backup.Snapshot.Consistency != consistency {
			return errors.New(out)
		}
		return nil
	})
	return *backup.Status.Backup.Snapshot
}

// destroyAllHosts kills the server, and all processes of the nodes.
func (f *fleet) destroyAllHosts(t *testing.T) {
	f.kill(t)
	for _, m := range f.nodes {
		m.powerOff(t)
	}
}

// powerOff kills a node's agent, its engine and its containers.
func (m *fleetNode) powerOff(t testing.TB) {
	m.kill(t)
	running := m.containers(t)
	m.host.KillEngine(t)
	for _, c := range running {
		if err := syscall.Kill(c.Pid, syscall.SIGKILL); err != nil && !errors.Is(err, syscall.ESRCH) {
			t.Fatal(err)
		}
	}
}

// recoverOnNewHost runs `mainstay up` with a clone and the key, and waits until its head has converged.
func (f *backupFleet) recoverOnNewHost(t *testing.T) *fleet {
	host := f.network.Host(t)
	host.PostgresImage(t, "postgres:15")
	return f.recoverOn(t, host)
}

// recoverOn is like recoverOnNewHost for a host that has the images.
func (f *backupFleet) recoverOn(t *testing.T, host *testhost.Host) *fleet {
	c := f.newHostCluster(t, host)
	c.repo = filepath.Join(host.Dir, "clone")
	f.git(t, "clone", "--quiet", "-c", "user.name=Ada", "-c", "user.email=ada@example.com", ".", c.repo)
	t.Cleanup(func() { c.stop(t) })
	c.launch(t, "up", "--repo", c.repo, "--key-file", f.key,
		"--data-dir", c.data, "--docker-host", host.DockerHost(), "--node-name", "new")
	c.awaitAPI(t)
	c.converge(t, c.head(t))
	return &fleet{cluster: c, nodes: []*fleetNode{{cluster: c, name: "new"}}}
}

// restoreAndUndo restores a backup by a commit. The next commit brings back the newer data.
func (f *fleet) restoreAndUndo(t *testing.T, l *ledger, backup object.BackupSnapshot) {
	l.close()
	l.execute(t, "CREATE TABLE IF NOT EXISTS newer ()")
	newer := strings.TrimSpace(path.Base(f.mainstay(t, "get", "pv", "-o", "name"))) // there is only one
	restore := "Restore-Volume: default/" + databaseClaim + "@"

	f.converge(t, f.commit(t, "go back\n\n"+restore+backup.ID, nil))
	if tables := l.execute(t, "SELECT count(*) FROM pg_tables WHERE tablename = 'newer'"); tables[0] != "0" {
		t.Error("the restored database has a table that is newer than the backup")
	}
	f.converge(t, f.commit(t, "undo the restore\n\n"+restore+newer, nil))
	l.execute(t, "TABLE newer")
	newLedger(t, f, l.node, l.acknowledged()).checkComplete(t)
}
