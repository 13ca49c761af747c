package router

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/test/testport"
)

// benchPart makes this test binary run one part of BenchmarkSideBySide as a process of its own: the router, or a
// backend.
const benchPart = "MAINSTAY_BENCH_PART"

func TestMain(m *testing.M) {
	switch part := os.Getenv(benchPart); part {
	case "":
		os.Exit(m.Run())
	case "router":
		cfg := Config{Dir: os.Args[1], Number: 1, Address: netip.MustParseAddr("127.0.0.1"), AccessLog: io.Discard}
		cfg.Log = slog.New(slog.DiscardHandler)
		if err := Run(context.Background(), cfg); err != nil {
			panic(err)
		}
	case "backend":
		body := bytes.Repeat([]byte("x"), 1<<10)
		response := func(w http.ResponseWriter, _ *http.Request) { _, _ = w.Write(body) }
		panic(http.ListenAndServe(os.Args[1], http.HandlerFunc(response)))
	}
}

// benchProxy is a proxy in BenchmarkSideBySide.
type benchProxy struct {
	name   string
	port   int
	proc   *exec.Cmd
	rates  []float64 // requests a second, by round
	p99s   []float64 // ms
	costs  []float64 // CPU time of the proxy per request, in µs
	failed int
}

// BenchmarkSideBySide compares the router with Caddy and nginx: TLS, responses of 1 KiB, and 32 keep-alive connections.
// Each round starts with a different proxy.
func BenchmarkSideBySide(b *testing.B) {
	for _, program := range []string{"caddy", "nginx", "wrk"} {
		if _, err := exec.LookPath(program); err != nil {
			b.Fatalf("%s is missing: apt-get install caddy nginx-light wrk", program)
		}
	}
	dir := b.TempDir()
	pair := issueCertificate(b, "localhost", time.Now().Add(24*time.Hour))
	for file, content := range pair {
		if err := os.WriteFile(filepath.Join(dir, file), content, 0o600); err != nil {
			b.Fatal(err)
		}
	}
	backends := []int{reservePort(b), reservePort(b)}
	for _, port := range backends {
		startBenchProcess(b, "backend", fmt.Sprintf("127.0.0.1:%d", port))
	}
	all := []*benchProxy{
		startRouter(b, dir, pair, backends),
		startCaddy(b, dir, backends),
		startNginx(b, dir, backends),
	}
	for _, c := range all {
		c.runWrk(b, time.Second) // also waits until it listens
	}
	for b.Loop() {
		for turn := range 3 * len(all) * len(all) {
			all[(turn+turn/len(all))%len(all)].measure(b, 2*time.Second)
		}
	}
	for _, c := range all {
		b.ReportMetric(median(c.rates), c.name+"/s")
		b.ReportMetric(median(c.p99s), c.name+"-p99-ms")
		b.ReportMetric(median(c.costs), c.name+"-cpu-µs")
		if c.failed > 0 {
			b.Errorf("%s failed %d requests", c.name, c.failed)
		}
	}
	b.ReportMetric(0, "ns/op")
}

func median(all []float64) float64 { return slices.Sorted(slices.Values(all))[len(all)/2] }

func reservePort(b *testing.B) int { return int(testport.Reserve(b).Port()) }

// startBenchProcess runs a part of the benchmark in a process of its own.
func startBenchProcess(b *testing.B, name, arg string) *exec.Cmd {
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = []string{name, arg}
	cmd.Env = append(os.Environ(), benchPart+"="+name)
	return startProcess(b, cmd)
}

// startProcess starts a program in a process group of its own, which ends with the benchmark.
func startProcess(b *testing.B, cmd *exec.Cmd) *exec.Cmd {
	b.Helper()
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		_ = syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		_ = cmd.Wait()
	})
	return cmd
}

func startRouter(b *testing.B, dir string, pair map[string][]byte, backends []int) *benchProxy {
	c := &benchProxy{name: "mainstay", port: reservePort(b), proc: startBenchProcess(b, "router", dir)}
	secret := ingress.Secret{Namespace: "default", Name: "tls"}
	host := ingress.Host{Name: "localhost", Port: int32(c.port), Rules: []ingress.Rule{prefixRule("web", "/")}}
	host.TLS = &ingress.TLS{Certificates: []ingress.Secret{secret}}
	var endpoints []netip.AddrPort
	for _, port := range backends {
		endpoints = append(endpoints, netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(port)))
	}
	u := &Update{
		Hosts:    []ingress.Host{host},
		Services: []Service{serviceAt("web", endpoints...)},
		Secrets:  []Secret{{Secret: secret, Data: pair}},
	}
	client := NewClient(dir, 1)
	for limit := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
		if _, err := client.Update(b.Context(), u); err == nil {
			return c
		} else if time.Now().After(limit) {
			b.Fatal(err)
		}
	}
}

func startCaddy(b *testing.B, dir string, backends []int) *benchProxy {
	c := &benchProxy{name: "caddy", port: reservePort(b)}
	config := fmt.Sprintf(`{
	admin off
	auto_https disable_redirects
	log {
		level ERROR
	}
	servers {
		protocols h1 h2
	}
}
https://localhost:%d {
	bind 127.0.0.1
	tls %[2]s/tls.crt %[2]s/tls.key
	reverse_proxy 127.0.0.1:%[3]d 127.0.0.1:%[4]d
}
`, c.port, dir, backends[0], backends[1])
	file := filepath.Join(dir, "Caddyfile")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		b.Fatal(err)
	}
	cmd := exec.Command("caddy", "run", "--config", file, "--adapter", "caddyfile")
	cmd.Env = append(os.Environ(), "HOME="+dir, "XDG_DATA_HOME="+dir, "XDG_CONFIG_HOME="+dir)
	c.proc = startProcess(b, cmd)
	return c
}

func startNginx(b *testing.B, dir string, backends []int) *benchProxy {
	c := &benchProxy{name: "nginx", port: reservePort(b)}
	config := fmt.Sprintf(`
daemon off; worker_processes auto; pid %[2]s/pid; error_log stderr crit;
events { worker_connections 1024; }
http {
	access_log off;
	client_body_temp_path %[2]s/b; proxy_temp_path %[2]s/p; fastcgi_temp_path %[2]s/f;
	uwsgi_temp_path %[2]s/u; scgi_temp_path %[2]s/s;
	upstream web { server 127.0.0.1:%[3]d; server 127.0.0.1:%[4]d; keepalive 64; keepalive_requests 1000000; }
	server {
		listen 127.0.0.1:%[1]d ssl http2;
		keepalive_requests 1000000;
		ssl_certificate %[2]s/tls.crt; ssl_certificate_key %[2]s/tls.key;
		location / { proxy_pass http://web; proxy_http_version 1.1; proxy_set_header Connection ""; }
	}
}
`, c.port, dir, backends[0], backends[1])
	file := filepath.Join(dir, "nginx.conf")
	if err := os.WriteFile(file, []byte(config), 0o600); err != nil {
		b.Fatal(err)
	}
	c.proc = startProcess(b, exec.Command("nginx", "-p", dir, "-e", "stderr", "-c", file))
	return c
}

func (c *benchProxy) measure(b *testing.B, d time.Duration) {
	before := cpuTime(b, c.proc.Process.Pid)
	requests := c.runWrk(b, d)
	c.costs = append(c.costs, float64((cpuTime(b, c.proc.Process.Pid)-before).Microseconds())/requests)
}

// runWrk sends requests for a while, records the results, and returns the number of requests.
func (c *benchProxy) runWrk(b *testing.B, d time.Duration) (requests float64) {
	b.Helper()
	url := fmt.Sprintf("https://localhost:%d/", c.port)
	for limit := time.Now().Add(testTimeout); ; time.Sleep(10 * time.Millisecond) {
		conn, err := net.Dial("tcp", url[8:len(url)-1])
		if err == nil {
			conn.Close()
			break
		}
		if time.Now().After(limit) {
			b.Fatal(err)
		}
	}
	out, err := exec.Command("wrk", "-t1", "-c32", "-d"+d.String(), "--latency", url).CombinedOutput()
	if err != nil {
		b.Fatalf("wrk: %v\n%s", err, out)
	}
	c.rates = append(c.rates, numberInOutput(b, out, `Requests/sec:\s+([\d.]+)`))
	p99, err := time.ParseDuration(findInOutput(b, out, `\n\s+99%\s+(\S+)`))
	if err != nil {
		b.Fatal(err)
	}
	c.p99s = append(c.p99s, p99.Seconds()*1000)
	if strings.Contains(string(out), "Non-2xx") || strings.Contains(string(out), "Socket errors") {
		c.failed++
		b.Logf("%s:\n%s", c.name, out)
	}
	return numberInOutput(b, out, `(\d+) requests in`)
}

func findInOutput(b *testing.B, out []byte, pattern string) string {
	b.Helper()
	match := regexp.MustCompile(pattern).FindSubmatch(out)
	if match == nil {
		b.Fatalf("wrk does not say %s:\n%s", pattern, out)
	}
	return string(match[1])
}

func numberInOutput(b *testing.B, out []byte, pattern string) float64 {
	b.Helper()
	n, err := strconv.ParseFloat(findInOutput(b, out, pattern), 64)
	if err != nil {
		b.Fatal(err)
	}
	return n
}

// cpuTime returns the CPU time that a process group has used.
func cpuTime(b *testing.B, group int) (all time.Duration) {
	b.Helper()
	stats, err := filepath.Glob("/proc/[0-9]*/stat")
	if err != nil {
		b.Fatal(err)
	}
	const tick = 10 * time.Millisecond
	for _, stat := range stats {
		line, err := os.ReadFile(stat)
		if err != nil {
			continue // it has ended
		}
		_, rest, _ := strings.Cut(string(line), ") ")
		fields := strings.Fields(rest)
		if fields[2] != strconv.Itoa(group) {
			continue
		}
		for _, field := range fields[11:13] { // utime and stime
			ticks, _ := strconv.Atoi(field)
			all += time.Duration(ticks) * tick
		}
	}
	return all
}
