//go:build integration

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

// nginxForBlog names its own temporary directories, because the defaults exist only if its package is installed.
const nginxForBlog = `daemon off; pid nginx.pid; events { worker_connections 4096; }
http {
  access_log off;
  client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi;
  uwsgi_temp_path uwsgi; scgi_temp_path scgi;
  server { listen 8088; location / { proxy_pass http://127.0.0.1:18080; } }
}
`

// BenchmarkUpdatesUnderLoad updates one container with SQLite 50 times, under 100 requests a second: with Compose
// behind nginx, and then by commits. The program takes 500 ms to start, and stops at once. The waits are the median and
// the maximum of each update's longest wait.
func BenchmarkUpdatesUnderLoad(b *testing.B) {
	const updates = 50
	if _, err := exec.LookPath("nginx"); err != nil {
		b.Fatal("nginx is missing: apt-get install nginx-light")
	}
	c := newCluster(b, defaultSettings())
	c.buildOrdersImage(b)
	c.up(b)
	measure := func(name, port string, deploy func(release int)) *visitors {
		deploy(0)
		v := startVisitors(b, c.host.IP.String()+port, 10*time.Millisecond)
		var waits []time.Duration
		for release := 1; release <= updates; release++ {
			deploy(release)
			v.awaitRelease(b, release)
			time.Sleep(time.Second) // until the held requests are done
			waits = append(waits, v.takeLongest())
		}
		v.stop()
		doubled, lost := v.countOrders(b)
		b.Logf("%s: %d requests, %d orders lost; longest waits %v", name, v.sent, lost, waits)
		b.ReportMetric(float64(len(v.failures)+v.timedOut), name+"-failed")
		b.ReportMetric(float64(doubled), name+"-doubled")
		b.ReportMetric(milliseconds(slices.Max(waits)), name+"-worst-wait-ms")
		b.ReportMetric(milliseconds(median(waits)), name+"-p50-wait-ms")
		return v
	}
	for b.Loop() {
		stopNginx := c.startNginx(b, nginxForBlog)
		measure("compose", ":8088", func(release int) {
			file := blog("app", release, `ports: ["127.0.0.1:18080:8080"]`)["blog/compose.yaml"]
			c.write(b, map[string]string{"theirs/compose.yaml": strings.ReplaceAll(file, "x-mainstay", "# ")})
			c.compose(b, "theirs", "up", "--detach")
		})
		stopNginx()
		c.compose(b, "theirs", "down", "--volumes")
		check(b, os.RemoveAll(filepath.Join(c.repo, "theirs")))

		measure("mainstay", ":80", func(release int) {
			c.converge(b, c.commit(b, fmt.Sprint("release ", release), blog("app", release, "")))
		}).checkOrders(b)
	}
	b.ReportMetric(0, "ns/op")
}

// startNginx runs nginx on the host, outside any container.
func (c *cluster) startNginx(b *testing.B, config string) (stop func()) {
	dir := b.TempDir()
	check(b, os.WriteFile(filepath.Join(dir, "nginx.conf"), []byte(config), 0o600))
	nginx := c.host.Command(b.Context(), "nginx", "-p", dir, "-e", "/dev/null", "-c", "nginx.conf")
	nginx.Cancel = func() error { return nginx.Process.Signal(syscall.SIGTERM) } // so that it stops its workers
	check(b, nginx.Start())
	return func() {
		check(b, nginx.Cancel())
		check(b, nginx.Wait())
	}
}
