package raftlog

import (
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRaftLoggerReportsAPeerOnceAMinute(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var output strings.Builder
		logger := raftLogger(slog.New(slog.NewTextHandler(&output, nil)))
		for range 90 {
			logger.Error("failed to heartbeat to", "peer", "s1")
			logger.Error("failed to heartbeat to", "peer", "s2")
			time.Sleep(time.Second)
		}
		for _, peer := range []string{"peer=s1", "peer=s2"} {
			if n := strings.Count(output.String(), peer); n != 2 {
				t.Errorf("%d lines with %s in 90 seconds, want 2", n, peer)
			}
		}
	})
}
