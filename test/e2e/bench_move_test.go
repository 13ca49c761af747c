//go:build integration

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"
)

// BenchmarkDatabaseMove drains the node of a PostgreSQL with 2 GiB, while a client writes to it. Before that, rsync
// copies the same files between the same hosts, and writes them to disk.
func BenchmarkDatabaseMove(b *testing.B) {
	f := newServer(b, defaultSettings())
	from, to := f.startDatabaseOnFirstOfTwo(b, strings.Replace(database, "storage: 1Gi", "storage: 4Gi", 1))
	l := openLedger(b, f, to)
	l.execute(b, "CREATE UNLOGGED TABLE filler (number int, text text)")
	for range 16 { // 128 MiB each
		l.execute(b, "INSERT INTO filler SELECT n, repeat(md5(n::text), 29) FROM generate_series(1, 131072) n")
	}
	l.execute(b, "CHECKPOINT")
	for b.Loop() {
		byRsync := timeRsync(b, from, to)
		l.takeLongestPause()
		start := time.Now()
		commit := f.commit(b, "drain "+from.name, drained(from))
		f.awaitOutput(b, []string{f.bin, "get", "pv"}, "Bound", "on "+to.name)
		moved := time.Since(start)
		f.converge(b, commit)
		converged := time.Since(start)
		l.checkComplete(b)
		b.ReportMetric(byRsync.Seconds(), "rsync-s")
		b.ReportMetric(moved.Seconds(), "moved-s")
		b.ReportMetric(converged.Seconds(), "converged-s")
		b.ReportMetric(moved.Seconds()/byRsync.Seconds(), "moved/rsync")
		b.ReportMetric(l.takeLongestPause().Seconds(), "down-s")
		from, to = to, from
	}
}

// timeRsync copies the mounted volume of one node to another, through rsync's own protocol without encryption.
func timeRsync(b *testing.B, from, to *fleetNode) time.Duration {
	mounted, _ := filepath.Glob(filepath.Join(from.data, "node/volumes/*/*/mount/data"))
	if len(mounted) != 1 {
		b.Fatalf("the mounted volumes of %s are %v", from.name, mounted)
	}
	config, copied := filepath.Join(from.host.Dir, "rsyncd.conf"), filepath.Join(to.host.Dir, "rsync")
	if err := os.WriteFile(config, fmt.Appendf(nil, "[data]\npath = %s\nuid = 0\n", mounted[0]), 0o600); err != nil {
		b.Fatal(err)
	}
	ctx, cancel := context.WithCancel(b.Context())
	daemon := from.host.Command(ctx, "rsync", "--daemon", "--no-detach", "--config", config)
	if err := daemon.Start(); err != nil {
		b.Fatal(err)
	}
	defer func() {
		cancel()
		_ = daemon.Wait()
		_ = os.RemoveAll(copied)
		syscall.Sync()
	}()
	eventually(b, "rsync listens", func() error { return from.listens(b, "tcp", 873) })
	syscall.Sync()
	start := time.Now()
	to.host.Run(b, "rsync", "-aHAXS", "--numeric-ids", "rsync://"+from.host.IP.String()+"/data/", copied)
	syscall.Sync()
	return time.Since(start)
}
