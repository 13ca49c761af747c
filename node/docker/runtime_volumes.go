package docker

import (
	"context"
	"errors"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// WriteFiles implements runtime.Engine.
func (r *Runtime) WriteFiles(_ context.Context, p *corev1.Pod, name string, files []runtime.File) error {
	return r.volumes.WriteFiles(p, name, files)
}

// RemoveEmptyDirs implements runtime.Engine.
func (r *Runtime) RemoveEmptyDirs(_ context.Context, p *corev1.Pod) error {
	defer r.sandboxManager.locks.Lock(string(p.UID))()
	return r.volumes.RemoveEmptyDirs(p)
}

// Volumes implements runtime.Engine.
func (r *Runtime) Volumes(ctx context.Context) ([]corev1.PersistentVolume, error) {
	return r.volumes.List(ctx)
}

// ProtectVolumes implements runtime.Engine.
func (r *Runtime) ProtectVolumes(ctx context.Context) error {
	return errors.Join(r.engineVolumes.protectAll(ctx), r.volumes.ProtectAdopted(ctx))
}

// GrowVolume implements runtime.Engine.
func (r *Runtime) GrowVolume(ctx context.Context, name string, size resource.Quantity) (resource.Quantity, error) {
	return r.volumes.Grow(ctx, name, size)
}

// RepairableVolumes implements runtime.Engine.
func (r *Runtime) RepairableVolumes() []corev1.PersistentVolume { return r.volumes.Repairable() }

// RepairVolume implements runtime.Engine.
func (r *Runtime) RepairVolume(ctx context.Context, name string) error {
	return r.volumes.Repair(ctx, name)
}

// EraseVolume implements runtime.Engine.
func (r *Runtime) EraseVolume(ctx context.Context, name string) error {
	return r.volumes.Erase(ctx, name)
}

// VolumesDir returns the directory of this cluster's volumes.
func (r *Runtime) VolumesDir() string { return r.volumes.LocalDir() }
