//go:build integration

package docker

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"strconv"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestLogSizeIsAlwaysLimited(t *testing.T) {
	f := newFixture(t)
	limits := func(driver, size, files string) container.LogConfig {
		return container.LogConfig{Type: driver, Config: map[string]string{"max-size": size, "max-file": files}}
	}
	for i, tc := range []struct {
		flags string
		want  container.LogConfig
	}{
		{"--log-driver=syslog --log-opt=tag=x", limits("json-file", "10485760", "5")},
		{"--log-opt=max-size=16k", limits("json-file", "16k", "5")},
	} {
		f.host.StopEngine(t)
		f.host.StartEngine(t, strings.Fields(tc.flags)...)
		_, err := f.Info(t.Context())
		check(t, err)
		p := pod(fmt.Sprint("p", i), "sh", "-c", "echo ready; exec sleep 600")
		c := f.run(t, p)
		f.awaitLine(t, p, "ready")
		inspected, err := f.engine.Inspect(t.Context(), c.ID)
		check(t, err)
		if diff := cmp.Diff(tc.want, inspected.HostConfig.LogConfig); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tc.flags, diff)
		}
		if logs, _ := f.LogUsage(inspected); logs.Bytes == 0 {
			t.Errorf("%s: the log is not measured", tc.flags)
		}
		if tc.want.Config["max-size"] == "16k" {
			f.readAcrossRotations(t, c.ID)
		}
		check(t, f.RemovePod(t.Context(), p.UID))
	}
}

// readAcrossRotations makes a container with 5 log files of 16 kB write about 110 kB, and reads that in every way.
func (f *fixture) readAcrossRotations(t *testing.T, id string) {
	const batch, lines = 150, 1500 // a line takes about 75 bytes, so a batch causes at most one rotation
	ctx, cancel := context.WithTimeout(t.Context(), hangGuard)
	defer cancel()
	stream, err := f.Logs(ctx, id, runtime.LogOptions{Follow: true})
	check(t, err)
	defer stream.Close()
	followed := bufio.NewScanner(stream)
	followed.Scan() // ready
	for n := 1; n <= lines; n++ {
		if n%batch == 1 {
			_, _, err := f.Exec(ctx, id, []string{"sh", "-c", fmt.Sprintf("seq %d %d >/proc/1/fd/1", n, n+batch-1)})
			check(t, err)
		}
		if !followed.Scan() || followed.Text() != strconv.Itoa(n) {
			t.Fatalf("following the log: %q, %v; want %d", followed.Text(), followed.Err(), n)
		}
	}
	read := func(tail *int) []string {
		stream, err := f.Logs(ctx, id, runtime.LogOptions{Tail: tail})
		check(t, err)
		defer stream.Close()
		all, err := io.ReadAll(stream)
		check(t, err)
		return strings.Fields(string(all))
	}
	all := read(nil)
	if len(all) < 800 || len(all) > 1200 || all[0] != strconv.Itoa(lines-len(all)+1) {
		t.Fatalf("the log has %d lines, want the last four or five files without a gap", len(all))
	}
	if diff := cmp.Diff(all[len(all)-500:], read(new(500))); diff != "" {
		t.Errorf("the last lines (-want +got):\n%s", diff)
	}
}
