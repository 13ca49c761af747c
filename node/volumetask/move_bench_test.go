//go:build integration

package volumetask

import (
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/storage"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

var moveSize = flag.Int64("move-mib", 2048, "the size of the volume in BenchmarkMove")

// BenchmarkMove compares all steps of a Move, over TLS, with rsync's daemon, without encryption. Both use loopback, and
// end with the data on the disk. Before the last pass, one page in a hundred changes.
func BenchmarkMove(b *testing.B) {
	must := func(err error) {
		b.Helper()
		if err != nil {
			b.Fatal(err)
		}
	}
	var rsync, move, lastPass time.Duration
	for b.Loop() {
		r, copied := newCopyRig(b, object.TaskMove), b.TempDir()
		source := r.source.PutVolume(provisionedVolume("old"))
		onDisk := func(work func()) time.Duration {
			start := time.Now()
			work()
			must(storage.SyncFileSystem(source))
			return time.Since(start)
		}
		onDisk(func() { must(writePages(source, 1)) })
		rsync += onDisk(func() { must(copyWithRsync(b, source, copied)) })
		onDisk(func() { must(os.RemoveAll(copied)) })
		move += onDisk(func() { r.perform(object.StepCopy) })
		onDisk(func() { must(writePages(source, 100)) })
		lastPass += onDisk(func() { r.perform(object.StepFinish) })
		must(os.RemoveAll(source))
		must(os.RemoveAll(r.destination.VolumeDir("new")))
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(rsync.Seconds()/float64(b.N), "rsync-s")
	b.ReportMetric(move.Seconds()/float64(b.N), "copy-s")
	b.ReportMetric(lastPass.Seconds()/float64(b.N), "last-pass-s")
	b.ReportMetric(float64(move+lastPass)/float64(rsync), "x-rsync")
}

// writePages writes every nth page of two tables.
func writePages(dir string, n int64) error {
	const pageSize = 8 << 10
	random := rand.NewChaCha8([32]byte{byte(n)})
	for _, name := range []string{"a", "b"} {
		f, err := os.OpenFile(filepath.Join(dir, name), os.O_WRONLY|os.O_CREATE, 0o600)
		if err != nil {
			return err
		}
		defer f.Close()
		for offset := int64(0); offset < *moveSize<<20/2; offset += n * pageSize {
			if _, err := io.CopyN(io.NewOffsetWriter(f, offset), random, pageSize); err != nil {
				return err
			}
		}
	}
	return nil
}

// copyWithRsync starts the daemon for one connection, as inetd does.
func copyWithRsync(b *testing.B, from, to string) error {
	config := to + ".conf"
	text := fmt.Sprintf("use chroot = no\nreverse lookup = no\nlog file = %s.log\n[v]\npath = %s\nuid = %d\ngid = %d\n",
		to, from, os.Getuid(), os.Getgid())
	if err := os.WriteFile(config, []byte(text), 0o600); err != nil {
		return err
	}
	listener := testport.Listen(b)
	served := make(chan error, 1)
	go func() { served <- serveRsync(listener, config) }()
	out, err := exec.Command("rsync", "-aHAX", "rsync://"+listener.Addr().String()+"/v/", to).CombinedOutput()
	listener.Close()
	if daemonErr := <-served; err != nil {
		return fmt.Errorf("rsync: %w: %s (the daemon: %w)", err, out, daemonErr)
	}
	return nil
}

func serveRsync(listener net.Listener, config string) error {
	conn, err := listener.Accept()
	if err != nil {
		return err
	}
	defer conn.Close()
	socket, err := conn.(*net.TCPConn).File()
	if err != nil {
		return err
	}
	defer socket.Close()
	daemon := exec.Command("rsync", "--daemon", "--config", config)
	daemon.Stdin, daemon.Stdout = socket, socket
	return daemon.Run()
}
