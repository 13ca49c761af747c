package runtimetest

import (
	"context"
	"fmt"
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// VolumePath is the VOLUME of an image with Behaviour.HasVolume.
const VolumePath = "/var/lib/app"

// mount creates the volumes of the claims that a container uses. The caller holds mu.
func (f *Fake) mount(pod *fakePod, cfg runtime.ContainerConfig) error {
	mounts, kept := cfg.Container.VolumeMounts, dockeropts.ImageVolume(cfg.Pod.Annotations, cfg.Container.Name)
	isCovered := slices.ContainsFunc(mounts, func(m corev1.VolumeMount) bool { return m.MountPath == VolumePath })
	if kept != "" && f.behave(cfg).HasVolume && !isCovered {
		mounts = append(slices.Clip(mounts), corev1.VolumeMount{Name: kept})
	}
	for _, m := range mounts {
		i := slices.IndexFunc(cfg.Pod.Spec.Volumes, func(v corev1.Volume) bool { return v.Name == m.Name })
		if i < 0 || cfg.Pod.Spec.Volumes[i].PersistentVolumeClaim == nil {
			continue
		}
		claim := cfg.Pod.Spec.Volumes[i].PersistentVolumeClaim.ClaimName
		if slices.Contains(cfg.SharedClaims, claim) && f.behave(cfg).HasDatabase {
			return &runtime.WaitError{Reason: overlap.ReasonPrefix + claim, Message: "the volume has a database"}
		}
		given, known := cfg.Volumes[claim]
		if known {
			if err := f.recordMount(&given); err != nil {
				return &runtime.MountError{Volume: m.Name, Err: err}
			}
			if pod.claims == nil {
				pod.claims = map[string]string{}
			}
			pod.claims[claim] = given.Name
		}
		if _, exists := f.volumes[pod.claims[claim]]; !exists && m.Name == kept {
			return &runtime.WaitError{Reason: dockeropts.RequestingVolume, Message: "waiting for claim " + claim}
		} else if !exists {
			return &runtime.MountError{Volume: m.Name, Err: fmt.Errorf("PVC %s is not bound", claim)}
		}
	}
	return nil
}

// recordMount creates or updates a volume that a container mounts. The caller holds mu.
func (f *Fake) recordMount(given *corev1.PersistentVolume) error {
	var recorded *corev1.PersistentVolume
	if v, exists := f.volumes[given.Name]; exists {
		recorded = &v
	}
	record, err := runtime.RecordForMount(recorded, given)
	switch {
	case err != nil:
		return err
	case f.data.staged[given.Name]:
		return fmt.Errorf("volume %s is still being filled", given.Name)
	case f.data.root == "":
	case recorded == nil && given.Annotations[provision.ProvisionedAnnotation] == "true":
		return fmt.Errorf("the data of volume %s is no longer on this node", given.Name)
	default:
		err = f.data.create(given.Name)
	}
	if err == nil {
		f.volumes[given.Name] = *record
	}
	return err
}

// Volumes implements runtime.Engine.
func (f *Fake) Volumes(ctx context.Context) ([]corev1.PersistentVolume, error) {
	if err := f.recordCall(ctx, Call{Method: "Volumes"}); err != nil {
		return nil, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	var all []corev1.PersistentVolume
	for _, name := range slices.Sorted(maps.Keys(f.volumes)) {
		v := f.volumes[name]
		all = append(all, *v.DeepCopy())
	}
	return all, nil
}

// ProtectVolumes implements runtime.Engine.
func (f *Fake) ProtectVolumes(ctx context.Context) error {
	return f.recordCall(ctx, Call{Method: "ProtectVolumes"})
}

// GrowVolume implements runtime.Engine.
func (f *Fake) GrowVolume(ctx context.Context, name string, size resource.Quantity) (resource.Quantity, error) {
	if err := f.recordCall(ctx, Call{Method: "GrowVolume", Volume: name}); err != nil {
		return size, err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	v, exists := f.volumes[name]
	if !exists {
		return size, fmt.Errorf("grow volume %s: not found", name)
	}
	if now := v.Spec.Capacity.Storage(); now.Cmp(size) > 0 || f.offlineResize && f.isInUse(name) {
		return *now, nil
	}
	v.Spec.Capacity = corev1.ResourceList{corev1.ResourceStorage: size}
	f.volumes[name] = v
	return size, nil
}

// AbortVolume makes a volume need a repair.
func (f *Fake) AbortVolume(pv corev1.PersistentVolume) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.aborted = append(f.aborted, pv)
}

// RepairableVolumes implements runtime.Engine.
func (f *Fake) RepairableVolumes() []corev1.PersistentVolume {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.aborted)
}

// RepairVolume implements runtime.Engine.
func (f *Fake) RepairVolume(ctx context.Context, name string) error {
	if err := f.recordCall(ctx, Call{Method: "RepairVolume", Volume: name}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.aborted = slices.DeleteFunc(f.aborted, func(pv corev1.PersistentVolume) bool { return pv.Name == name })
	return nil
}

// EraseVolume implements runtime.Engine.
func (f *Fake) EraseVolume(ctx context.Context, name string) error {
	if err := f.recordCall(ctx, Call{Method: "EraseVolume", Volume: name}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.isInUse(name) || f.data.readers[name] > 0 {
		return fmt.Errorf("erase volume %s: %w", name, runtime.ErrVolumeInUse)
	}
	if _, exists := f.volumes[name]; !exists {
		return nil
	}
	delete(f.volumes, name)
	return f.data.remove(name)
}

// isInUse reports whether a Pod uses a volume. The caller holds mu.
func (f *Fake) isInUse(name string) bool {
	for _, p := range f.pods {
		if slices.Contains(slices.Collect(maps.Values(p.claims)), name) {
			return true
		}
	}
	return false
}

// RefuseOnlineResize simulates a kernel that cannot enlarge a volume while a Pod uses it.
func (f *Fake) RefuseOnlineResize() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.offlineResize = true
}

// RecordDataLosses implements runtime.Engine.
func (f *Fake) RecordDataLosses(ctx context.Context, name string, losses []object.DataLoss) error {
	if err := f.recordCall(ctx, Call{Method: "RecordDataLosses", Volume: name}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	recorded, exists := f.volumes[name]
	if !exists {
		return fmt.Errorf("record the losses of volume %s: %w", name, runtime.ErrNoData)
	}
	record := recorded.DeepCopy()
	lineage.AddLosses(record, losses...)
	f.volumes[name] = *record
	return nil
}

// DetachVolumes hides all volumes until attach is called, as if their disk were not mounted.
func (f *Fake) DetachVolumes() (attach func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	detached := maps.Clone(f.volumes)
	clear(f.volumes)
	return func() {
		f.mu.Lock()
		defer f.mu.Unlock()
		maps.Copy(f.volumes, detached)
	}
}
