package admin

import (
	"bytes"
	"compress/gzip"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime/pprof"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/server/peers"
)

// serveSocket runs a Server without a cluster until the test ends.
func serveSocket(t *testing.T) Client {
	t.Helper()
	s := New(&peers.Peers{Log: slog.New(slog.DiscardHandler)}, Parts{DataDir: t.TempDir()})
	listener, err := s.Listen()
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- s.Run(t.Context(), listener) }()
	t.Cleanup(func() {
		if err := <-done; err != nil {
			t.Error(err)
		}
	})
	return Client{DataDir: s.DataDir}
}

func TestProfilesHavePprofFormat(t *testing.T) {
	client := serveSocket(t)
	sampleTypes := map[string]string{
		ProfileCPU:  "nanoseconds",
		"heap":      "inuse_space",
		"allocs":    "alloc_space",
		"goroutine": "goroutine",
	}
	for _, name := range Profiles() {
		compressed, err := client.Profile(t.Context(), name, time.Millisecond)
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		reader, err := gzip.NewReader(bytes.NewReader(compressed))
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		profile, err := io.ReadAll(reader)
		if want := sampleTypes[name]; err != nil || want == "" || !bytes.Contains(profile, []byte(want)) {
			t.Errorf("the %s profile lacks %q, or is incomplete: %v", name, want, err)
		}
	}
	if _, err := client.Profile(t.Context(), "disk", 0); err == nil || !strings.Contains(err.Error(), "no profile") {
		t.Errorf("an unknown profile: %v", err)
	}
}

func TestSecondCPUProfileIsRefused(t *testing.T) {
	if err := pprof.StartCPUProfile(io.Discard); err != nil {
		t.Fatal(err)
	}
	defer pprof.StopCPUProfile()
	_, err := serveSocket(t).Profile(t.Context(), ProfileCPU, time.Millisecond)
	if err == nil || !strings.Contains(err.Error(), "wait until the other profile is complete") {
		t.Errorf("err = %v", err)
	}
}

func TestCPUProfileEndsWithItsRequest(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	for range 2 { // the second would be refused if the first still ran
		if err := writeCPUProfile(ctx, io.Discard, time.Hour); err != nil {
			t.Fatal(err)
		}
	}
}

func TestProfilesAreNotOnTheDefaultMux(t *testing.T) {
	if _, pattern := http.DefaultServeMux.Handler(httptest.NewRequest("GET", "/debug/pprof/", nil)); pattern != "" {
		t.Errorf("an import has registered %s", pattern)
	}
}
