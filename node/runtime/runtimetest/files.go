package runtimetest

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// WriteFiles implements runtime.Engine.
func (f *Fake) WriteFiles(ctx context.Context, p *corev1.Pod, volume string, files []runtime.File) error {
	if err := f.recordCall(ctx, Call{Method: "WriteFiles", UID: p.UID}); err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.files[p.UID] == nil {
		f.files[p.UID] = map[string][]runtime.File{}
	}
	if volume == runtime.ServiceAccountVolume && len(files) == 0 {
		files = f.files[p.UID][volume]
	}
	f.files[p.UID][volume] = slices.Clone(files)
	return nil
}

// Files returns the files that a Pod's containers see in a volume: their content by path, nil if there is no volume.
func (f *Fake) Files(uid types.UID, volume string) map[string]string {
	f.mu.Lock()
	defer f.mu.Unlock()
	files, written := f.files[uid][volume]
	if !written {
		return nil
	}
	seen := map[string]string{}
	for _, file := range files {
		seen[file.Path] = string(file.Data)
	}
	return seen
}

// checkFilesWritten returns an error if a container mounts a volume that needs WriteFiles first. The caller holds mu.
func (f *Fake) checkFilesWritten(cfg runtime.ContainerConfig) error {
	for _, m := range cfg.Container.VolumeMounts {
		for _, v := range cfg.Pod.Spec.Volumes {
			holdsFiles := v.ConfigMap != nil || v.Secret != nil || v.DownwardAPI != nil || v.Projected != nil
			if _, written := f.files[cfg.Pod.UID][v.Name]; v.Name == m.Name && holdsFiles && !written {
				return &runtime.MountError{Volume: v.Name, Err: runtime.ErrNoFiles}
			}
		}
	}
	return nil
}
