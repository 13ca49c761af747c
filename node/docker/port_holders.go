package docker

import (
	"encoding/json"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/hostport"
)

// portHolders remembers who has recently used a port that a Pod wants, so that the Pod does not take the port while
// its holder restarts. A file carries them over a reboot, at which the agent may start first. Safe for concurrent use.
type portHolders struct {
	path string

	mu       sync.Mutex
	lastSeen map[hostport.User]time.Time // nil until the file is read; guarded by mu
}

// record adds the current holders, and forgets those that have been gone for hostport.GracePeriod. For those in the
// file, that period begins with the first call.
func (h *portHolders) record(current hostport.Users, now time.Time) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.lastSeen == nil {
		h.load(now)
	}
	before := maps.Clone(h.lastSeen)
	for _, u := range current {
		h.lastSeen[u] = now
	}
	isGone := func(_ hostport.User, seen time.Time) bool { return now.Sub(seen) >= hostport.GracePeriod }
	maps.DeleteFunc(h.lastSeen, isGone)
	if sets.KeySet(before).Equal(sets.KeySet(h.lastSeen)) {
		return nil
	}
	text, _ := json.Marshal(slices.Collect(maps.Keys(h.lastSeen))) // it holds only text
	return atomicfile.ReplaceFile(h.path, text)
}

func (h *portHolders) load(now time.Time) {
	var saved hostport.Users
	_ = atomicfile.ReadJSON(h.path, &saved) // most nodes have no such file
	h.lastSeen = map[hostport.User]time.Time{}
	for _, u := range saved {
		h.lastSeen[u] = now
	}
}

// list returns the holders, sorted by name.
func (h *portHolders) list() hostport.Users {
	h.mu.Lock()
	defer h.mu.Unlock()
	byName := func(a, b hostport.User) int { return strings.Compare(a.Name, b.Name) }
	return slices.SortedFunc(maps.Keys(h.lastSeen), byName)
}
