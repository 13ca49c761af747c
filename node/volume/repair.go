package volume

import (
	"context"
	"path/filepath"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Repairable returns the volumes that need a Repair, except those that a backup or a move is reading.
func (m *Manager) Repairable() []corev1.PersistentVolume {
	isBeingRead := func(pv corev1.PersistentVolume) bool { return m.readers.has(pv.Name) }
	return slices.DeleteFunc(m.local.Repairable(), isBeingRead)
}

// Repair makes an aborted volume writable again. Containers get new mounts of their subPaths when they start.
func (m *Manager) Repair(ctx context.Context, name string) error {
	defer m.locks.Lock(name)()
	if m.readers.has(name) {
		return runtime.ErrVolumeInUse
	}
	return m.local.Repair(ctx, name, filepath.Join(m.dataDir, podsDir))
}
