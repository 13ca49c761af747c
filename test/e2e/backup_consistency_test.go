//go:build integration

package e2e

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/s3test"
)

var (
	backupMiB   = flag.Int("backup-mib", 256, "the size of the databases in BenchmarkDatabaseBackup")
	backupCount = flag.Int("backups", 3, "how many backups BenchmarkDatabaseBackup makes of each database")
)

// P13: without any annotation, the backup of a database in use is consistent, and fails no transaction.
func TestP13BackupOfARunningDatabaseIsConsistent(t *testing.T) {
	t.Parallel()
	for _, name := range []string{"MariaDB", "PostgreSQL", "SQLite"} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			backUpUnderLoad(t, sqlDatabases[name], 16, 2)
		})
	}
}

// BenchmarkDatabaseBackup backs up a database under light load, and checks each backup. stall-s is the longest time
// that a transaction has taken.
func BenchmarkDatabaseBackup(b *testing.B) {
	for _, name := range slices.Sorted(maps.Keys(sqlDatabases)) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				client := backUpUnderLoad(b, sqlDatabases[name], *backupMiB, *backupCount)
				b.ReportMetric(client.longest.Seconds(), "stall-s")
				b.ReportMetric(float64(len(client.acked)), "transactions")
				b.ReportMetric(float64(*backupCount), "good-backups")
			}
		})
	}
}

// backUpUnderLoad makes backups while a client writes, and then restores and checks each. It returns the client.
func backUpUnderLoad(t testing.TB, db sqlDatabase, mib, count int) *teller {
	f := newBackupFleet(t, directoryTarget(t))
	f.setSchedule(t, "    schedule:", "    keep: {last: 1000}\n    schedule:")
	client := f.startAccounts(t, db, mib)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	failure := make(chan error, 1)
	go func() { failure <- client.run(ctx) }()

	var backups []object.BackupSnapshot
	var requested []time.Time
	for range count {
		requested = append(requested, time.Now())
		backups = append(backups, f.backUpNow(t))
	}
	stop()
	if err := <-failure; err != nil {
		t.Errorf("a transaction has failed: %v", err)
	}
	log, _ := os.ReadFile(f.nodes[0].logPath())
	var freezes []string
	for _, match := range regexp.MustCompile(`frozen for a backup.*"took":"(.*)"`).FindAllSubmatch(log, -1) {
		freezes = append(freezes, string(match[1]))
	}
	t.Log("the freezes took", freezes)
	for i, backup := range backups {
		acked, _ := slices.BinarySearchFunc(client.acked, requested[i], time.Time.Compare)
		f.checkAccounts(t, db, backup, acked)
	}
	return client
}

// startAccounts starts a database on a new node, and fills it.
func (f *backupFleet) startAccounts(t testing.TB, db sqlDatabase, mib int) *teller {
	m := f.addNode(t)
	db.image(m.host, t, "database:1")
	size := fmt.Sprintf("storage: %dMi", 1024+3*mib)
	manifest := strings.NewReplacer("storage: 1Gi", size, "postgres:15", "database:1").Replace(db.manifest)
	f.deploy(t, map[string]string{"db.yaml": manifest})
	address := net.JoinHostPort(m.host.IP.String(), databasePort)
	eventually(t, "the Service leads to the database", func() error {
		conn, err := net.DialTimeout("tcp", address, time.Second)
		if err != nil {
			return err
		}
		return conn.Close()
	})
	input, output := db.connect(t, address)
	client := &teller{input: input, output: bufio.NewReader(output), accounts: mib << 10}
	fill := "CREATE TABLE transfers (amount int); " + fmt.Sprintf(db.fill, client.accounts)
	if err := client.execute(fill, "wal"); err != nil {
		t.Fatal(err)
	}
	return client
}

// backUpNow makes a backup of the database.
func (f *backupFleet) backUpNow(t testing.TB) object.BackupSnapshot {
	t.Helper()
	out := f.mainstay(t, "backup", "now", "default/"+databaseClaim, "--data-dir", f.data, "-o", "json")
	var backup object.BackupSnapshot
	if err := json.Unmarshal([]byte(out), &backup); err != nil {
		t.Fatal(err)
	}
	return backup
}

// checkAccounts restores a backup with restic. It must be intact, and have some number of transfers or more.
func (f *backupFleet) checkAccounts(t testing.TB, db sqlDatabase, backup object.BackupSnapshot, acked int) {
	if backup.Consistency != object.ConsistencyPointInTime {
		t.Errorf("backup %s is %s: %s", backup.ID, backup.Consistency, backup.LiveReason)
	}
	dir, err := os.MkdirTemp("/tmp", "restored-") // the database's user must be able to reach it
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	f.restic(t, dir, "restore", backup.ID, "--no-lock", "--target", dir)
	result := db.check(t, dir, accountsSummary)
	var sum, transfers int
	_, err = fmt.Sscanf(result, "%d|%d", &sum, &transfers)
	if err != nil || sum != 0 || transfers < acked {
		t.Errorf("backup %s has the sum and transfers %s, want 0 and at least %d", backup.ID, result, acked)
	}
}

// restic runs restic in a directory, on the database's repository.
func (f *backupFleet) restic(t testing.TB, dir string, args ...string) string {
	const claim = "default/" + databaseClaim
	cmd := exec.Command("restic", append(args, "--no-cache")...)
	cmd.Dir = dir
	cmd.Env = []string{
		"RESTIC_REPOSITORY=" + strings.TrimSpace(f.inRepository(t, "", "backup", "repository", claim)),
		"RESTIC_PASSWORD=" + strings.TrimSpace(f.inRepository(t, "", "backup", "password", claim, "--key-file", f.key)),
	}
	return mustOutput(t, cmd)
}

// P5: the node starts what it has stopped for a backup, although the server is gone.
func TestP5PodStoppedForBackupStartsWithoutServer(t *testing.T) {
	t.Parallel()
	f := newBackupFleet(t, directoryTarget(t))
	since := time.Now()
	l := f.interruptStoppedBackup(t, func() { f.kill(t) })
	f.startServer(t)
	l.checkComplete(t)
	if backup := f.awaitBackupAfter(t, since); backup.DumpBytes == 0 {
		t.Errorf("the backup has no dump: %+v", backup)
	}
}

// P5: a target that hangs while the database is stopped is a finding, and no lasting outage.
func TestP5PodStoppedForBackupStartsWithoutTarget(t *testing.T) {
	t.Parallel()
	var port string
	f := newBackupFleet(t, func(f *fleet) (string, map[string][]byte) {
		listener, err := net.Listen("tcp", f.network.Gateway().String()+":0")
		if err != nil {
			t.Fatal(err)
		}
		_, port, _ = net.SplitHostPort(listener.Addr().String())
		return s3test.Serve(t, listener).Target(), s3test.Credentials()
	})
	l := f.interruptStoppedBackup(t, func() { f.nodes[0].drop(t, "tcp sport "+port) })
	l.checkComplete(t)
	f.awaitHealthText(t, databaseClaim+" cannot be backed up")
}

// interruptStoppedBackup injects a fault while a database stops for its backup, and waits until it runs again.
func (f *backupFleet) interruptStoppedBackup(t *testing.T, fault func()) *ledger {
	m := f.addNode(t)
	m.host.PostgresImage(t, "postgres:15")
	manifest := strings.NewReplacer(
		"        env:", "        lifecycle: {preStop: {sleep: {seconds: 8}}}\n        env:",
		"annotations: {", "annotations: {mainstay.dev/backup-dump: psql -h /tmp -l | gzip, ",
	).Replace(backedUpDatabase)
	f.deploy(t, map[string]string{"db.yaml": manifest})
	l := openLedger(t, f.fleet, m)
	started := l.execute(t, "SELECT extract(epoch FROM pg_postmaster_start_time())")[0]
	f.backUpNow(t) // this stops no Pod
	f.setSchedule(t, rarely, "@every 20s")
	f.awaitOutput(t, []string{f.bin, "get", "pods"}, "db-0", "0/1")
	fault()
	eventually(t, "the database has restarted", func() error {
		now, err := l.query(t.Context(), "SELECT extract(epoch FROM pg_postmaster_start_time())")
		if slices.Contains(now, started) {
			return errors.New("not yet")
		}
		return err
	})
	return l
}
