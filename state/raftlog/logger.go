package raftlog

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"
)

// repeatInterval is how often a warning or an error about one peer is logged. Raft reports a server that is down five
// times a second.
const repeatInterval = time.Minute

// logSink forwards raft's messages to log.
type logSink struct {
	log *slog.Logger

	mu       sync.Mutex
	loggedAt map[peerMessage]time.Time // guarded by mu
}

type peerMessage struct{ peer, message string }

// raftLogger returns a logger for raft that writes to log. Raft's Info messages are about its internals, so they become
// Debug.
func raftLogger(log *slog.Logger) hclog.Logger {
	logger := hclog.NewInterceptLogger(&hclog.LoggerOptions{Name: "raft", Level: hclog.Info, Output: io.Discard})
	logger.RegisterSink(&logSink{log: log, loggedAt: map[peerMessage]time.Time{}})
	return logger
}

// Accept implements hclog.SinkAdapter.
func (s *logSink) Accept(_ string, level hclog.Level, msg string, args ...any) {
	slogLevel := slog.LevelDebug
	switch {
	case level < hclog.Info:
		return
	case level == hclog.Warn && !strings.HasPrefix(msg, "heartbeat timeout reached"): // that one starts every election
		slogLevel = slog.LevelWarn
	case level == hclog.Error:
		slogLevel = slog.LevelError
	}
	if slogLevel > slog.LevelDebug && s.isRepeated(msg, args) {
		slogLevel = slog.LevelDebug
	}
	if !s.log.Enabled(context.Background(), slogLevel) {
		return
	}
	attrs := []any{"by", "raft"}
	for i := 0; i+1 < len(args); i += 2 {
		attrs = append(attrs, fmt.Sprint(args[i]), logValue(args[i+1]))
	}
	s.log.Log(context.Background(), slogLevel, msg, attrs...)
}

// isRepeated reports whether a message about a peer was logged within repeatInterval. If not, it records the message.
func (s *logSink) isRepeated(msg string, args []any) bool {
	if len(args) < 2 || args[0] != "peer" {
		return false
	}
	key := peerMessage{fmt.Sprint(args[1]), msg}
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.loggedAt[key]) < repeatInterval {
		return true
	}
	s.loggedAt[key] = time.Now()
	return false
}

// logValue returns a value that slog prints well. Raft also passes format strings and whole structs.
func logValue(v any) any {
	switch v := v.(type) {
	case hclog.Format:
		return fmt.Sprintf(fmt.Sprint(v[0]), v[1:]...)
	case string, error, int, int64, uint64, bool:
		return v
	default:
		return fmt.Sprint(v)
	}
}
