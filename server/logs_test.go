package server

import (
	"context"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/node/daemon"
)

// logBuffer is a log on which a test can wait.
type logBuffer struct {
	mu   sync.Mutex
	text strings.Builder
	more chan struct{}
}

func newLogBuffer() *logBuffer { return &logBuffer{more: make(chan struct{}, 1)} }

// Write implements io.Writer.
func (l *logBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	select {
	case l.more <- struct{}{}:
	default:
	}
	return l.text.Write(p)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// await waits until the log contains a text.
func (l *logBuffer) await(t *testing.T, what string) {
	t.Helper()
	deadline := time.After(hangTimeout)
	for !strings.Contains(l.String(), what) {
		select {
		case <-l.more:
		case <-deadline:
			t.Fatalf("the log does not say %q:\n%s", what, l)
		}
	}
}

func TestAgentLogsUnreachableServer(t *testing.T) {
	t.Parallel()
	authority, err := pki.Open(t.TempDir(), time.Now)
	if err != nil {
		t.Fatal(err)
	}
	token := "mainstay1." + authority.Pin() + ".abcdefgh.secret"
	logs, data := newLogBuffer(), t.TempDir()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- daemon.Run(ctx, daemon.Config{
			Servers:  []string{"127.0.0.1:1"},
			Token:    redact.NewSecret(token),
			DataDir:  data,
			NodeName: "n1",
			Log:      slog.New(slog.NewTextHandler(logs, nil)),
		})
	}()
	for _, what := range []string{"the agent keeps trying", "https://127.0.0.1:1", "refused",
		"check that a server is running there"} {
		logs.await(t, what)
	}
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}

func TestServerLogsAddressAndKubeconfig(t *testing.T) {
	t.Parallel()
	s, logs := newFixture(t, map[string]string{"web.yaml": web}), newLogBuffer()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() {
		done <- Run(ctx, Config{
			Git:     gitsync.Config{Repo: s.repo},
			DataDir: s.data,
			Listen:  "127.0.0.1:0",
			Log:     slog.New(slog.NewTextHandler(logs, nil)),
		})
	}()
	logs.await(t, `msg="serving the API" address=127.0.0.1:`)
	logs.await(t, "kubeconfig="+s.kubeconfig(t))
	cancel()
	if err := <-done; err != nil {
		t.Error(err)
	}
}
