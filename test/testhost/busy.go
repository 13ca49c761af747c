package testhost

import (
	"net/http"
	"runtime"
	"strconv"
	"sync"
	"testing"
	"time"
)

const (
	// busyPerCore is how many containers compete for each core. Anything else gets a fifth of one.
	busyPerCore = 4
	busyImage   = "testhost-busy:1"
)

// KeepBusy starts containers that use all cores, at Docker's default weight. They stop when stop is called, when the
// test ends, or after limit, also if the test's process is killed. The engine must be running until then.
//
// As under systemd, each of them weighs as much as the engine or an agent. All hosts share the machine's cores, so they
// slow down every other test too.
func (h *Host) KeepBusy(t testing.TB, limit time.Duration) (stop func()) {
	t.Helper()
	h.BusyboxImage(t, busyImage)
	count := busyPerCore * runtime.NumCPU()
	must(t, setCgroupWeight(h.Name, count))
	var ids []string
	stop = sync.OnceFunc(func() {
		for _, id := range ids {
			h.API(t, http.MethodDelete, "/containers/"+id+"?force=true", nil, nil)
		}
		must(t, setCgroupWeight(h.Name, hostWeight))
	})
	t.Cleanup(stop)
	seconds := strconv.Itoa(max(1, int(limit/time.Second)))
	config := map[string]any{
		"Image":      busyImage,
		"Cmd":        []string{"sh", "-c", "while :; do :; done & sleep " + seconds},
		"HostConfig": map[string]any{"NetworkMode": "none"},
	}
	for range count {
		var created struct{ ID string }
		h.API(t, http.MethodPost, "/containers/create", config, &created)
		ids = append(ids, created.ID)
		h.API(t, http.MethodPost, "/containers/"+created.ID+"/start", nil, nil)
	}
	return stop
}
