package routing

import (
	"bytes"
	"os"
	"path/filepath"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

const (
	markerFile = "routes.unsaved"
	bootIDFile = "/proc/sys/kernel/random/boot_id"
)

// unsavedMarker is a file that exists while the node's rules are newer than the saved network. If the agent finds the
// file at startup, it was killed before it could save. A reboot removes the rules, so the file holds the boot ID and is
// ignored after a reboot. Errors are ignored: without the file, a restarted agent applies the saved network
// immediately.
type unsavedMarker struct {
	dir string // empty: the network is not saved

	mu      sync.Mutex
	written bool // guarded by mu
}

// set writes the file and requests a save.
func (m *unsavedMarker) set(saveRequests wakeup.Signal) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.dir != "" && !m.written {
		m.written = os.WriteFile(m.path(), bootID(), 0o600) == nil
	}
	saveRequests.Send()
}

// clear removes the file after a save, unless another save has been requested.
func (m *unsavedMarker) clear(saveRequests wakeup.Signal) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if len(saveRequests) == 0 {
		_ = os.Remove(m.path())
		m.written = false
	}
}

// exists reports whether the file exists and was written since the last boot.
func (m *unsavedMarker) exists() bool {
	content, err := os.ReadFile(m.path())
	return err == nil && bytes.Equal(content, bootID())
}

func (m *unsavedMarker) path() string { return filepath.Join(m.dir, markerFile) }

func bootID() []byte {
	id, _ := os.ReadFile(bootIDFile)
	return id
}
