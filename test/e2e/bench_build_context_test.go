//go:build integration

package e2e

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"net/http/cgi"
	"net/http/httptest"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"filippo.io/age"
	"github.com/vishvananda/netns"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/test/testhost"
)

const contextBytes = 500_000_000

// largeContext has a build that reads its whole context, but leaves the engine little to export.
var largeContext = map[string]string{
	"mainstay.yaml":    aCluster,
	".mainstayignore":  "app/data",
	"app/compose.yaml": "services: {web: {build: ., init: true, command: sleep 1d}}\n",
	"app/Dockerfile":   "FROM busybox:1\nRUN --mount=source=data,target=/data du -s /data >/size\n",
	"app/data/first":   "small",
}

// BenchmarkLargeContext measures how much a context of 500 MB raises the peak memory of a server and of an agent: up to
// the commit that adds the files, and up to one that changes a file. Git sends that change as a delta.
func BenchmarkLargeContext(b *testing.B) {
	const mostFiles = 99_000 // with their directories, nearly limits.ContextEntries
	for _, files := range []int{1, 10_000, 50_000, mostFiles} {
		for _, location := range []string{"remote", "encrypted", "local"} {
			b.Run(fmt.Sprintf("%d files/%s", files, location), func(b *testing.B) {
				for b.Loop() {
					measureLargeContext(b, files, location)
				}
				b.ReportMetric(0, "ns/op")
			})
		}
	}
}

func measureLargeContext(b *testing.B, files int, location string) {
	f := prepareServer(b, largeContext)
	f.git(b, "config", "core.compression", "0") // the files are random
	f.git(b, "config", "gc.auto", "0")
	repo := f.repo
	if location != "local" {
		repo = f.serveRepository(b)
	}
	if location == "encrypted" { // the server's copy of the remote repository
		//lint:ignore SA1019 Servers generate such keys.
		key, err := age.GenerateX25519Identity()
		check(b, err)
		file := filepath.Join(b.TempDir(), "mainstay.key")
		check(b, os.WriteFile(file, []byte(key.String()), 0o600))
		f.env = append(f.env, "MAINSTAY_KEY_FILE="+file)
	}
	f.launch(b, "server", "--repo", repo, "--poll", "1s", "--data-dir", f.data, "--listen", f.address)
	f.awaitAPI(b)
	node := f.addNode(b)
	node.host.BusyboxImage(b, "busybox:1")
	serverPeak, stopServer := f.sampleMemory(b)
	defer stopServer()
	agentPeak, stopAgent := node.sampleMemory(b)
	defer stopAgent()
	f.deploy(b, largeContext)
	serverBefore, agentBefore := serverPeak(), agentPeak()
	deploy := func(step, deltaWindow string) {
		commit := f.prepareCommit(b, step, nil)
		f.git(b, "update-ref", "refs/heads/next", commit)
		f.git(b, "repack", "-a", "-d", "-q", "--window="+deltaWindow)
		f.moveBranch(b, commit)
		f.mainstay(b, "wait", "--commit", commit)
		b.ReportMetric(float64(serverPeak()-serverBefore)/1e6, "server-"+step+"-MB")
		b.ReportMetric(float64(agentPeak()-agentBefore)/1e6, "agent-"+step+"-MB")
	}
	name := func(i int) string { return filepath.Join(f.repo, fmt.Sprintf("app/data/%d/%d", i/100, i)) }
	for i := range files {
		writeRandom(b, name(i), contextBytes/files)
	}
	deploy("first", "0") // random files have no deltas, and the search for them is slow
	// The file gets shorter, because Git stores the shorter version as the delta.
	check(b, os.Truncate(name(0), int64(contextBytes/files-1000)))
	writeRandom(b, name(0), 1000)
	deploy("changed", "10")
}

// sampleMemory follows the peak of the anonymous memory, in bytes. The kernel's own peak includes the binary's pages,
// which it may reclaim during so much I/O.
func (c *cluster) sampleMemory(b *testing.B) (peak func() int64, stop func()) {
	var highest atomic.Int64
	var sampling sync.WaitGroup
	ctx, cancel := context.WithCancel(b.Context())
	sampling.Go(func() {
		for backoff.Sleep(ctx, 10*time.Millisecond) {
			highest.Store(max(highest.Load(), int64(c.memory(b, "RssAnon")*(1<<20))))
		}
	})
	return highest.Load, func() {
		cancel()
		sampling.Wait()
	}
}

// writeRandom overwrites the beginning of a file.
func writeRandom(b *testing.B, name string, size int) {
	check(b, os.MkdirAll(filepath.Dir(name), 0o755))
	file, err := os.OpenFile(name, os.O_CREATE|os.O_WRONLY, 0o644)
	check(b, err)
	defer file.Close()
	_, err = io.CopyN(file, rand.Reader, int64(size))
	check(b, err)
}

// serveRepository serves the repository to the host over HTTP, and returns its URL.
func (c *cluster) serveRepository(b testing.TB) string {
	server := httptest.NewUnstartedServer(&cgi.Handler{
		Path: filepath.Join(c.git(b, "--exec-path"), "git-http-backend"),
		Env:  []string{"GIT_PROJECT_ROOT=" + c.repo, "GIT_HTTP_EXPORT_ALL=1"},
	})
	check(b, server.Listener.Close())
	there, err := netns.GetFromPath(c.host.NetNS)
	check(b, err)
	defer there.Close()
	testhost.InNetNS(b, there, func() { server.Listener, err = net.Listen("tcp", "127.0.0.1:0") })
	check(b, err)
	server.Start()
	b.Cleanup(server.Close)
	return server.URL + "/.git"
}
