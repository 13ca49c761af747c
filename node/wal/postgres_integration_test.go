//go:build integration

package wal

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

var postgresDir = flag.String("postgres", "", "the directory of PostgreSQL's programs (default: the installed ones)")

// trialInterval replaces copyInterval. It leaves restic time to start.
const trialInterval = 6 * time.Second

// server is a real PostgreSQL with default settings on a rig's volume.
type server struct {
	*rig
	random *rand.Rand
	acked  []time.Time // for each row of the table orders
}

// nobody is the user and the group that PostgreSQL runs as.
const nobody = 65534

func newEmptyServer(t testing.TB) *server {
	s := &server{rig: newRig(t, nil), random: rand.New(rand.NewPCG(93, 1))}
	s.interval = trialInterval
	s.check(errors.Join(os.Chmod(filepath.Dir(s.root), 0o755), os.Chmod(s.root, 0o777)))
	s.must("initdb", "--no-sync", "--no-locale", "--username=postgres")
	s.check(os.WriteFile(s.path("volume/postgresql.auto.conf"), []byte("max_prepared_transactions = 1"), 0o600))
	s.start()
	t.Cleanup(func() { _ = s.command("pg_ctl", "stop", "--mode=immediate").Run() })
	return s
}

func newServer(t testing.TB) *server {
	s := newEmptyServer(t)
	s.must("pgbench", "--initialize", "--scale=2")
	s.sql("create table orders (id int primary key); create extension amcheck")
	return s
}

func (s *server) command(name string, args ...string) *exec.Cmd {
	dir := cmp.Or(*postgresDir, filepath.Dir(testhost.PostgresProgram(s, name)))
	cmd := exec.Command(filepath.Join(dir, name), args...)
	cmd.Dir, cmd.Env = s.root, []string{"PGDATA=" + s.path("volume"), "PGHOST=" + s.root, "PGUSER=postgres"}
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: nobody, Gid: nobody}}
	return cmd
}

func (s *server) must(name string, args ...string) string {
	s.Helper()
	out, err := s.command(name, args...).CombinedOutput()
	if err != nil {
		log, _ := os.ReadFile(s.path("log"))
		s.Fatalf("%s %q: %v\n%s\n%s", name, args, err, out, log)
	}
	return strings.TrimSpace(string(out))
}

func (s *server) sql(text string) string { return s.must("psql", "-Atc", text) }

func (s *server) start(options ...string) {
	s.must("pg_ctl", "start", "--timeout=600", "--log=log", "-o", "-h '' -k "+s.root+" "+strings.Join(options, " "))
}

func (s *server) stop(mode string) { s.must("pg_ctl", "stop", "--timeout=600", "--mode="+mode) }

func (s *server) order() {
	s.sql(fmt.Sprintf("insert into orders values (%d)", len(s.acked)+1))
	s.acked = append(s.acked, time.Now())
}

// backUpFrozen suspends the server's processes for a backup.
func (s *server) backUpFrozen() {
	signal := func(name string) {
		const script = `pid=$(head -1 "$0") && kill -$1 $pid && pkill -$1 -P $pid`
		s.check(exec.Command("sh", "-c", script, s.path("volume/postmaster.pid"), name).Run())
	}
	signal("STOP")
	defer signal("CONT")
	s.backUp()
}

// recover replaces the volume, checks that the database has what the restore claims, and returns when the first lost
// order was acknowledged, or zero.
func (s *server) recover(limit *metav1.Time) (firstLost time.Time) {
	s.Helper()
	s.close()
	until, err := s.restore("volume", limit)
	s.check(errors.Join(err, os.RemoveAll(s.path("volume/postmaster.pid"))))
	s.start()
	s.must("pg_amcheck", "--heapallindexed")
	var count, highest, imbalance int
	_, err = fmt.Sscanf(s.sql(`select count(*), coalesce(max(id), 0), (select sum(abalance) from pgbench_accounts) -
		(select sum(bbalance) from pgbench_branches) from orders`), "%d|%d|%d", &count, &highest, &imbalance)
	s.check(err)
	if count < len(s.acked) {
		firstLost = s.acked[count]
	}
	if count != highest || imbalance != 0 || cmp.Or(firstLost, until).Before(until) {
		s.Fatalf("until %s: %d orders up to %d, imbalance %d, first loss %s",
			until, count, highest, imbalance, firstLost)
	}
	s.acked = s.acked[:count]
	for _, backup := range s.response.Backups {
		s.check(os.RemoveAll(s.path(backup.ID)))
	}
	s.response.History += "+"
	s.response.Backups, s.report = nil, nodeproto.WALReport{}
	return firstLost
}

// copyNow makes a copy that must continue the last backup.
func (s *server) copyNow() {
	s.Helper()
	time.Sleep(time.Second) // times are stored in seconds
	s.attempt(s.Context())
	if !s.report.Listed || s.report.Outdated != "" {
		s.Fatalf("the report is %+v", s.report)
	}
}

var incidents = []struct {
	name string
	do   func(*server)
}{
	{"nothing", func(*server) {}},
	{"a restart", func(s *server) { s.stop("fast"); s.start() }},
	{"a crash", func(s *server) { s.stop("immediate"); s.start() }},
	{"recycling", func(s *server) { s.sql("select pg_switch_wal(); checkpoint") }},
	{"a bulk update that is rolled back", func(s *server) {
		s.sql("begin; update pgbench_accounts set abalance = 1; rollback")
	}},
	{"an unreachable target", func(s *server) {
		s.check(os.Rename(s.target, s.target+".away"))
		time.Sleep(trialInterval)
		s.check(os.Rename(s.target+".away", s.target))
	}},
	{"another database", func(s *server) { s.sql("create database other"); s.sql("drop database other") }},
}

func TestP13PostgresReplaysEveryCopy(t *testing.T) {
	s := newServer(t)
	s.backUpFrozen()
	for _, incident := range incidents {
		s.copyNow()
		t.Log(incident.name)
		incident.do(s)
		s.order()
	}
	s.copyNow()
	s.crashWithinARecord()
	s.order()
	s.copyNow()
	limit := metav1.Now().Rfc3339Copy()
	s.sql("drop table orders")
	s.copyNow()
	s.stop("immediate")
	if lost := s.recover(&limit); !lost.IsZero() {
		t.Errorf("the order of %s is lost", lost)
	}
}

// crashWithinARecord leaves the first half of a record in the log. The server then writes on behind it.
func (s *server) crashWithinARecord() {
	segment := s.sql("select pg_walfile_name(pg_logical_emit_message(true, '', repeat('x', 20000000)))")
	s.stop("immediate")
	s.check(os.Remove(s.path("volume/pg_wal/" + segment)))
	s.start()
}

func TestP13MinimalLevelIsNeverReplayed(t *testing.T) {
	s := newServer(t)
	s.backUpFrozen()
	s.copyNow()
	s.stop("fast")
	s.start("-c wal_level=minimal -c max_wal_senders=0")
	s.attempt(t.Context())
	if s.report.Skipped != "wal_level is minimal" {
		t.Errorf("the report is %+v", s.report)
	}
	s.stop("fast")
	s.start()
	s.attempt(t.Context())
	if s.report.Outdated == "" {
		t.Errorf("the report is %+v", s.report)
	}
}

// work takes orders under pgbench, and makes the backups that the copier asks for.
func (s *server) work(duration time.Duration) (load *exec.Cmd) {
	load = s.command("pgbench", "--client=2", "--time=600", "--no-vacuum")
	s.check(load.Start())
	for end := time.Now().Add(duration); time.Now().Before(end); time.Sleep(50 * time.Millisecond) {
		s.order()
		s.mu.Lock()
		isWanted := len(s.response.Backups) == 0 || s.report.Outdated == s.response.Backups[0].ID
		s.mu.Unlock()
		if isWanted {
			s.backUpFrozen()
		}
	}
	return load
}

// BenchmarkLostNode kills a busy database and its copier at a random moment, discards the volume, and restores it.
// worst-loss is the longest time of lost orders, in intervals between copies.
func BenchmarkLostNode(b *testing.B) {
	s := newServer(b)
	var worst time.Duration
	for trial := 0; b.Loop(); trial++ {
		ctx, cancel := context.WithCancel(b.Context())
		var copier sync.WaitGroup
		copier.Go(func() { s.run(ctx) })
		load := s.work(trialInterval / 2)
		s.check(load.Process.Kill())
		_ = load.Wait()
		incidents[trial%len(incidents)].do(s)
		load = s.work(trialInterval + time.Duration(s.random.Int64N(int64(trialInterval))))
		cut := time.Now()
		cancel()
		s.stop("immediate")
		copier.Wait()
		_ = load.Wait()
		worst = max(worst, cut.Sub(cmp.Or(s.recover(nil), cut)))
	}
	b.ReportMetric(float64(worst)/float64(trialInterval), "worst-loss")
	b.ReportMetric(0, "ns/op")
}
