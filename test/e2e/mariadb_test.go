//go:build integration

package e2e

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

var mariaDB = sqlDatabase{
	manifest: strings.NewReplacer(
		"        env:", "        args: [--port=5432]\n        env:",
		"PGDATA", "DATADIR",
		"[pg_isready, -h, 127.0.0.1]", "[sh, -c, 'netstat -ltn | grep 5432']",
	).Replace(database),
	image:   (*testhost.Host).MariaDBImage,
	connect: connectToMariaDB,
	fill: "CREATE TABLE accounts (id int PRIMARY KEY, balance int, text text) " +
		"SELECT seq AS id, 0 AS balance, repeat(md5(seq), 29) AS text FROM seq_1_to_%d; SELECT 'wal';",
	check: checkMariaDB,
}

func mariaDBClient(t testing.TB, args ...string) *exec.Cmd {
	args = append([]string{"--no-defaults", "--batch", "--skip-column-names", "--unbuffered", "test"}, args...)
	return exec.CommandContext(t.Context(), "mariadb", args...)
}

func connectToMariaDB(t testing.TB, address string) (io.Writer, io.Reader) {
	host, port, _ := net.SplitHostPort(address)
	return startConsole(t, mariaDBClient(t, "--host", host, "--port", port))
}

func checkMariaDB(t testing.TB, dir, query string) string {
	socket := "--socket=" + filepath.Join(dir, "socket")
	server := exec.Command("mariadbd", "--no-defaults", "--user=root", "--datadir="+filepath.Join(dir, "pgdata"),
		"--skip-networking", "--skip-grant-tables", socket)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _, _ = server.Process.Kill(), server.Wait() }()
	eventually(t, "MariaDB has recovered", func() error { return mariaDBClient(t, socket, "-e", "DO 1").Run() })
	return queryIntactMariaDB(t, query, socket)
}

// queryIntactMariaDB checks the integrity of the tables, and returns the result of a query.
func queryIntactMariaDB(t testing.TB, query string, server ...string) string {
	run := func(statement string) string {
		return mustOutput(t, mariaDBClient(t, append(server, "-e", statement)...))
	}
	if result := run("CHECK TABLE accounts, transfers EXTENDED"); strings.Count(result, "\tstatus\tOK") != 2 {
		t.Errorf("the database is damaged: %s", result)
	}
	return strings.ReplaceAll(run(query), "\t", "|")
}

// P13: with a schedule of its own, MariaDB is backed up again and again under a writer, and a commit restores it.
func TestP13MariaDBIsRestoredFromItsOwnSchedule(t *testing.T) {
	t.Parallel()
	f, db := newBackupFleet(t, directoryTarget(t)), mariaDB
	const settings = `{mainstay.dev/backup-schedule: "@every 10s", mainstay.dev/backup-keep: "{last: 1000}"}`
	db.manifest = strings.Replace(db.manifest, "- metadata: {name: data", "- metadata: {annotations: "+settings+
		", name: data", 1)
	client := f.startAccounts(t, db, 4)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	failure := make(chan error, 1)
	go func() { failure <- client.run(ctx) }()

	// The backup that is restored lies between two others, during which the writer works.
	earlier := f.awaitBackupWith(t, object.ConsistencyPointInTime, time.Now().Add(2*time.Second))
	backup := f.awaitBackupWith(t, object.ConsistencyPointInTime, earlier.Time.Time)
	f.awaitBackupWith(t, object.ConsistencyPointInTime, time.Now())
	stop()
	if err := <-failure; err != nil {
		t.Fatalf("a transaction has failed: %v", err)
	}

	f.converge(t, f.commit(t, "restore\n\nRestore-Volume: default/"+databaseClaim+"@"+backup.ID, nil))
	server := []string{"--host", f.nodes[0].host.IP.String(), "--port", databasePort}
	eventually(t, "the Service leads to the database", func() error {
		out, err := mariaDBClient(t, append(server, "-e", "DO 1")...).CombinedOutput()
		if err != nil {
			return errors.Join(err, errors.New(string(out)))
		}
		return nil
	})
	result := queryIntactMariaDB(t, accountsSummary, server...)
	acked, _ := slices.BinarySearchFunc(client.acked, backup.Time.Time, time.Time.Compare)
	var sum, transfers int
	_, err := fmt.Sscanf(result, "%d|%d", &sum, &transfers)
	if err != nil || sum != 0 || acked == 0 || transfers < acked || transfers >= len(client.acked) {
		t.Errorf("the sum and transfers are %s, want 0 and from %d to less than %d", result, acked, len(client.acked))
	}
	t.Logf("restored %d of %d transfers; the longest took %s", transfers, len(client.acked), client.longest)
}
