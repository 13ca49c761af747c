package transport

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/test/testport"
)

const (
	benchAgents  = 2000
	benchChanges = 10_000
	// statusBytes and podBytes are the sizes of a Pod's status in a report, and of the Pod in the response to a poll.
	statusBytes = 1500
	podBytes    = 4000
)

// BenchmarkAgents compares the server's cost per agent between this package's protocol and HTTP/2. Each agent has its
// own connection with two waiting polls. A change is a report, which lets one of the agent's polls return. The agents
// run in a process of their own. Run only one of the two at a time (-bench Agents/http2), because the second would
// reuse stacks of the first.
func BenchmarkAgents(b *testing.B) {
	b.Run("calls", func(b *testing.B) { benchmarkAgents(b, Protocol, serveCalls) })
	b.Run("http2", func(b *testing.B) { benchmarkAgents(b, "h2", serveHTTP2) })
}

func benchmarkAgents(b *testing.B, protocol string, serve func(net.Listener, *tls.Config, http.Handler)) {
	identity := httptest.NewTLSServer(nil) // only for its certificate
	defer identity.Close()
	config := &tls.Config{Certificates: identity.TLS.Certificates, NextProtos: []string{protocol}}
	var memory int64
	var processor time.Duration
	for b.Loop() {
		listener := testport.Listen(b)
		s := &pollServer{
			ready: make(chan struct{}),
			start: make(chan struct{}),
			done:  make(chan struct{}),
		}
		for runtime.NumGoroutine() > benchAgents/10 { // the last connections of the previous round are closing
			time.Sleep(time.Millisecond)
		}
		idle := memoryInUse()
		go serve(listener, config, s)
		ended := startAgents(b, listener.Addr().String(), protocol)
		await(b, s.ready, ended)
		memory += memoryInUse() - idle
		began := cpuTime(b)
		close(s.start)
		await(b, s.done, ended)
		processor += cpuTime(b) - began
		listener.Close()
	}
	b.ReportMetric(float64(memory)/1024/benchAgents/float64(b.N), "KiB/agent")
	b.ReportMetric(float64(processor.Microseconds())/benchChanges/float64(b.N), "cpu-µs/change")
	b.ReportMetric(0, "ns/op")
}

// startAgents starts the process with the agents, which runs until the benchmark ends. The channel is closed if the
// process exits early.
func startAgents(b *testing.B, server, protocol string) (ended chan struct{}) {
	b.Helper()
	agents := exec.CommandContext(b.Context(), os.Args[0])
	agents.Env = append(os.Environ(), benchServer+"="+server, benchProtocol+"="+protocol)
	agents.Stderr = os.Stderr
	agents.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err := agents.Start(); err != nil {
		b.Fatal(err)
	}
	ended = make(chan struct{})
	go func() {
		_ = agents.Wait() // the process only exits by itself on an error
		close(ended)
	}()
	b.Cleanup(func() { <-ended })
	return ended
}

func await(b *testing.B, done, ended chan struct{}) {
	b.Helper()
	select {
	case <-done:
	case <-ended:
		b.Fatal("the agents have exited")
	}
}

// memoryInUse returns the bytes of live objects and of stacks.
func memoryInUse() int64 {
	runtime.GC()
	runtime.GC() // frees what had a finalizer
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapAlloc + m.StackInuse)
}

func cpuTime(b *testing.B) time.Duration {
	var used syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &used); err != nil {
		b.Fatal(err)
	}
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

func serveCalls(listener net.Listener, config *tls.Config, handler http.Handler) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			secure := tls.Server(conn, config)
			if secure.Handshake() == nil {
				Serve(context.Background(), secure, handler, slog.New(slog.DiscardHandler))
			}
		}()
	}
}

func serveHTTP2(listener net.Listener, config *tls.Config, handler http.Handler) {
	server := &http.Server{Handler: handler, TLSConfig: config, ErrorLog: log.New(io.Discard, "", 0)}
	_ = server.ServeTLS(listener, "", "") // until the listener is closed
}

// pollServer serves the agents of the benchmark.
type pollServer struct {
	waiting atomic.Int64 // polls that have arrived
	changes atomic.Int64
	start   chan struct{} // closed when the changes may begin
	ready   chan struct{} // closed when all polls wait
	done    chan struct{} // closed after the last change
	wakes   sync.Map      // a channel for each agent, by its path
}

func (s *pollServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return
	}
	switch r.URL.Path {
	case "/hello":
		return
	case "/start":
		<-s.start
		return
	}
	wake, _ := s.wakes.LoadOrStore(r.URL.Path, make(chan struct{}, 1))
	switch string(body) {
	case "pods", "network":
		if s.waiting.Add(1) == 2*benchAgents {
			close(s.ready)
		}
		if string(body) == "network" {
			<-r.Context().Done()
			return
		}
		select {
		case <-wake.(chan struct{}):
			_, _ = w.Write(make([]byte, podBytes))
		case <-r.Context().Done():
		}
	default:
		wake.(chan struct{}) <- struct{}{}
		if s.changes.Add(1) == benchChanges {
			close(s.done)
		}
	}
}

const (
	benchServer   = "CALLS_BENCH_SERVER"
	benchProtocol = "CALLS_BENCH_PROTOCOL"
)

func TestMain(m *testing.M) {
	if server := os.Getenv(benchServer); server != "" {
		runAgents("https://"+server, os.Getenv(benchProtocol))
	}
	os.Exit(m.Run())
}

// runAgents runs the agents of BenchmarkAgents until the process is killed.
func runAgents(server, protocol string) {
	agents := make([]*http.Client, benchAgents)
	post := func(agent int, path, body string) {
		response, err := agents[agent].Post(server+path, "", strings.NewReader(body))
		if err != nil {
			log.Fatal(err)
		}
		defer response.Body.Close()
		if _, err := io.Copy(io.Discard, response.Body); err != nil {
			log.Fatal(err)
		}
	}
	for i := range agents {
		agents[i] = benchClient(protocol)
		path := fmt.Sprint("/", i)
		post(i, "/hello", "-") // opens the connection, which the polls then share
		go post(i, path, "network")
		go func() {
			for {
				post(i, path, "pods")
			}
		}()
	}
	post(0, "/start", "-")
	status := strings.Repeat("s", statusBytes)
	for i := range benchChanges {
		post(i%benchAgents, fmt.Sprint("/", i%benchAgents), status)
	}
	select {}
}

func benchClient(protocol string) *http.Client {
	config := &tls.Config{InsecureSkipVerify: true, RootCAs: x509.NewCertPool(), NextProtos: []string{protocol}}
	if protocol != Protocol {
		return &http.Client{Transport: &http.Transport{TLSClientConfig: config, ForceAttemptHTTP2: true}}
	}
	return &http.Client{Transport: &Transport{Dial: func(ctx context.Context, address string) (net.Conn, error) {
		return (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", address)
	}}}
}
