//go:build integration

package docker

import (
	"io"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/podlog"
	"github.com/mainstay-cluster/mainstay/node/logarchive"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestArchivedLogOutlivesItsContainer(t *testing.T) {
	f := sharedFixture(t)
	var created struct{ ID string }
	f.host.API(t, "POST", "/containers/create", map[string]any{
		"Image":      busybox,
		"Cmd":        []string{"sh", "-c", "seq 1500; echo panic >&2"},
		"HostConfig": map[string]any{"NetworkMode": "none"},
	}, &created)
	f.host.API(t, "POST", "/containers/"+created.ID+"/start", nil, nil)
	f.host.API(t, "POST", "/containers/"+created.ID+"/wait", nil, nil)
	archive := logarchive.Open(t.TempDir(), logarchive.DefaultSize, slog.New(slog.DiscardHandler))
	pod := podlog.Pod{UID: "uid", Deleted: time.Now(), Failed: true}
	err := archive.Save(t.Context(), f.Runtime, pod, []runtime.Container{{ID: created.ID, Name: "app"}})
	t.Log("saved in", time.Since(pod.Deleted))
	f.host.API(t, "DELETE", "/containers/"+created.ID, nil, nil)
	check(t, err)

	read := func(opts runtime.LogOptions) string {
		log, err := archive.Read(logarchive.Selection{UID: pod.UID, Container: "app"}, opts)
		check(t, err)
		defer log.Close()
		text, err := io.ReadAll(log)
		check(t, err)
		return string(text)
	}
	got := read(runtime.LogOptions{Stream: runtime.Stdout})
	if !strings.HasPrefix(got, "1\n2\n") || !strings.HasSuffix(got, "\n1500\n") {
		t.Errorf("the standard output has %d bytes: %.40q", len(got), got)
	}
	stamp, text, _ := strings.Cut(read(runtime.LogOptions{Stream: runtime.Stderr, Timestamps: true}), " ")
	if _, err := time.Parse(time.RFC3339Nano, stamp); err != nil || text != "panic\n" {
		t.Errorf("the standard error is %q %q: %v", stamp, text, err)
	}
}
