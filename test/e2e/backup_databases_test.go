//go:build integration

package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

// sqlDatabase is a program whose backups are tested. It has the table accounts, whose balances add up to 0, and the
// table transfers.
type sqlDatabase struct {
	manifest string
	image    func(*testhost.Host, testing.TB, ...string)
	// connect returns a connection that takes statements, and prints their results and errors.
	connect func(t testing.TB, address string) (io.Writer, io.Reader)
	// fill creates the accounts from 1 to %d, of 1 KiB each. It prints one line.
	fill string
	// check starts the database from a restored volume, checks its integrity, and returns the result of a query.
	check func(t testing.TB, dir, query string) string
}

// accountsSummary returns the sum of all balances, and the number of transfers.
const accountsSummary = "SELECT sum(balance), (SELECT count(*) FROM transfers) FROM accounts"

var sqlDatabases = map[string]sqlDatabase{
	"MariaDB": mariaDB,
	"PostgreSQL": {
		manifest: database,
		image:    (*testhost.Host).PostgresImage,
		connect:  connectToPostgres,
		fill: "CREATE TABLE accounts AS SELECT n AS id, 0 AS balance, repeat(md5(n::text), 29) AS text " +
			"FROM generate_series(1, %d) n; ALTER TABLE accounts ADD PRIMARY KEY (id); " +
			"VACUUM ANALYZE; CHECKPOINT; SELECT 'wal';",
		check: checkPostgres,
	},
	"SQLite": {
		manifest: strings.NewReplacer(
			"        env:", "        command: [nc, -ll, -p, '5432', -e, sqlite3, -bail, $(PGDATA)]\n        env:",
			"[pg_isready, -h, 127.0.0.1]", "[sh, -c, 'netstat -ltn | grep 5432']",
		).Replace(database),
		image:   (*testhost.Host).SQLiteImage,
		connect: connectToSQLite,
		fill: "CREATE TABLE accounts (id integer PRIMARY KEY, balance, text); " +
			"INSERT INTO accounts SELECT value, 0, hex(randomblob(480)) FROM generate_series(1, %d); " +
			"PRAGMA journal_mode = wal;",
		check: checkSQLite,
	},
}

func connectToPostgres(t testing.TB, address string) (io.Writer, io.Reader) {
	program := testhost.PostgresProgram(t, "psql")
	return startConsole(t, exec.CommandContext(t.Context(), program, "-XqAt", "postgres://postgres@"+address))
}

// startConsole starts a database's client, which must end with the test's context.
func startConsole(t testing.TB, client *exec.Cmd) (io.Writer, io.Reader) {
	input, inputErr := client.StdinPipe()
	output, outputErr := client.StdoutPipe()
	client.Stderr = client.Stdout
	if err := errors.Join(inputErr, outputErr, client.Start()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = client.Wait() })
	return input, output
}

func connectToSQLite(t testing.TB, address string) (io.Writer, io.Reader) {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	context.AfterFunc(t.Context(), func() { conn.Close() })
	return conn, conn
}

func checkPostgres(t testing.TB, dir, query string) string {
	run := func(program string, args ...string) string {
		cmd := exec.Command(testhost.PostgresProgram(t, program), args...)
		cmd.Dir = dir
		cmd.Env = []string{"PGDATA=pgdata", "PGUSER=postgres", "PGHOST=" + dir, "PGCTLTIMEOUT=600"}
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 999, Gid: 999}}
		return mustOutput(t, cmd)
	}
	// The process ID is from the container.
	if err := errors.Join(os.Chown(dir, 999, 999), os.Remove(dir+"/pgdata/postmaster.pid")); err != nil {
		t.Fatal(err)
	}
	run("pg_ctl", "start", "-l", "log", "-o", "-c listen_addresses= -c fsync=off -k "+dir)
	defer run("pg_ctl", "stop")
	run("pg_amcheck", "--install-missing", "--heapallindexed", "postgres")
	return run("psql", "-XqAt", "-c", query)
}

func checkSQLite(t testing.TB, dir, query string) string {
	if result := mustOutput(t, exec.Command("sqlite3", dir+"/pgdata", "PRAGMA integrity_check")); result != "ok" {
		t.Errorf("the database is damaged: %s", result)
	}
	return mustOutput(t, exec.Command("sqlite3", dir+"/pgdata", query))
}

func mustOutput(t testing.TB, cmd *exec.Cmd) string {
	t.Helper()
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", cmd, err, out)
	}
	return strings.TrimSpace(string(out))
}

// teller transfers amounts between accounts, over one connection.
type teller struct {
	input    io.Writer
	output   *bufio.Reader
	accounts int

	acked   []time.Time
	longest time.Duration // that a transaction has taken
}

// execute runs statements that must print one line.
func (c *teller) execute(statements, want string) error {
	if _, err := fmt.Fprintln(c.input, statements); err != nil {
		return err
	}
	got, err := c.output.ReadString('\n')
	if got != want+"\n" {
		return errors.Join(fmt.Errorf("%s: the response is %q", statements, got), err)
	}
	return nil
}

// run makes up to 50 transfers a second, until ctx is done or one fails.
func (c *teller) run(ctx context.Context) error {
	const transfer = "BEGIN; UPDATE accounts SET balance = balance - 1 WHERE id = %d; " +
		"UPDATE accounts SET balance = balance + 1 WHERE id = %d; " +
		"INSERT INTO transfers VALUES (1); COMMIT; SELECT 'done';"
	random := rand.New(rand.NewPCG(1, 1))
	for backoff.Sleep(ctx, 20*time.Millisecond) {
		start := time.Now()
		from, to := 1+random.IntN(c.accounts), 1+random.IntN(c.accounts)
		if err := c.execute(fmt.Sprintf(transfer, from, to), "done"); err != nil {
			return err
		}
		c.acked = append(c.acked, time.Now())
		c.longest = max(c.longest, time.Since(start))
	}
	return nil
}
