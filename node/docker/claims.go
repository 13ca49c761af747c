package docker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/durable"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/storage"
	"github.com/mainstay-cluster/mainstay/object"
)

// claimsDir, in the directory of a Pod, holds a file for each claim that the Pod's containers use. The file is written
// before the volume is mounted, and removed with the Pod's containers.
const claimsDir = "claims"

// claimed is the content of a file in claimsDir.
type claimed struct {
	Volume corev1.PersistentVolume
	Owned  bool // the Pod's fsGroup has been applied to the volume
}

// mountClaims mounts the volumes of all claims that a container uses, and adds each one's mount source to sources,
// keyed by the volume's name in the Pod.
func (r *Runtime) mountClaims(
	ctx context.Context, cfg runtime.ContainerConfig, podDir string, sources map[string]string,
) error {
	for volume, claim := range object.Claims(cfg.Pod) {
		if !mounts(cfg.Container, volume) {
			continue
		}
		source, err := r.mountClaim(ctx, cfg, filepath.Join(podDir, claimsDir, claim+".json"), claim)
		if err != nil {
			return &runtime.MountError{Volume: volume, Err: err}
		}
		sources[volume] = source
	}
	return nil
}

// mounts reports whether a container mounts a volume of its Pod.
func mounts(c *corev1.Container, volume string) bool {
	return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == volume })
}

// mountClaim mounts the volume of one claim and returns its mount source. It records the volume in file. If cfg does
// not name the claim's volume, the recorded one is used, and its data must already exist.
func (r *Runtime) mountClaim(ctx context.Context, cfg runtime.ContainerConfig, file, claim string) (string, error) {
	use, err := readClaimed(file)
	if err != nil {
		return "", err
	}
	given, known := cfg.Volumes[claim]
	if known {
		use.Owned = use.Owned && use.Volume.Name == given.Name
		use.Volume = given
	}
	if use.Volume.Name == "" {
		return "", fmt.Errorf("error processing PVC %s/%s: PVC is not bound", cfg.Pod.Namespace, claim)
	}
	defer r.volumeLocks.lock(use.Volume.Name)()
	if err := errors.Join(saveClaimed(file, use), r.saveBinding(&use.Volume)); err != nil {
		return "", err
	}
	source, err := r.mountVolume(ctx, &use.Volume, known)
	if err != nil || use.Owned || onlyReads(cfg.Pod, claim) {
		return source, err
	}
	if err := setGroup(source, cfg.Pod, &use.Volume); err != nil {
		return "", fmt.Errorf("applyFSGroup failed for vol %s: %w", use.Volume.Name, err)
	}
	use.Owned = true
	return source, saveClaimed(file, use)
}

// onlyReads reports whether a Pod uses a claim only read-only. As in Kubernetes, its fsGroup then leaves the files
// alone.
func onlyReads(pod *corev1.Pod, claim string) bool {
	declared := volumes{pod: pod}
	for volume, name := range object.Claims(pod) {
		if name == claim && !readOnly(declared.volume(volume)) {
			return false
		}
	}
	return true
}

func readClaimed(file string) (use claimed, err error) {
	raw, err := os.ReadFile(file)
	if errors.Is(err, fs.ErrNotExist) {
		return use, nil
	}
	if err == nil {
		err = json.Unmarshal(raw, &use)
	}
	return use, err
}

func saveClaimed(file string, use claimed) error {
	raw, err := json.Marshal(use)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), dirMode); err != nil {
		return err
	}
	return durable.ReplaceFile(file, raw)
}

// mountVolume returns a volume's mount source: a path, or the name of a Docker volume. Unless create is set, a volume
// on this node must exist already.
func (r *Runtime) mountVolume(ctx context.Context, pv *corev1.PersistentVolume, create bool) (string, error) {
	if ptr.Deref(pv.Spec.VolumeMode, corev1.PersistentVolumeFilesystem) == corev1.PersistentVolumeBlock {
		return "", fmt.Errorf("volume %s has volumeMode Block, which is not supported: use Filesystem", pv.Name)
	}
	switch source := &pv.Spec; {
	case source.CSI != nil && source.CSI.Driver == object.LocalVolumes:
		if (!create || pv.Annotations[object.MadeAnnotation] == "true") && !r.volumes.Has(pv.Name) {
			return "", fmt.Errorf("the data of volume %s is not on this node any more: bring back %s, "+
				"or delete the volume by a commit with a line Delete-Volume", pv.Name, r.VolumesDir())
		}
		return r.volumes.Mount(ctx, pv)
	case source.HostPath != nil:
		return hostPath(source.HostPath)
	case source.Local != nil:
		_, err := os.Stat(source.Local.Path)
		return source.Local.Path, err
	case source.CSI != nil && source.CSI.Driver == object.DockerVolumes, source.NFS != nil:
		return r.engineVolume(ctx, pv)
	default:
		return "", fmt.Errorf("volume %s is of a kind that this version of the agent cannot mount", pv.Name)
	}
}

// setGroup applies the Pod's fsGroup to a volume. As in Kubernetes, it skips hostPath volumes and network shares.
func setGroup(dir string, pod *corev1.Pod, pv *corev1.PersistentVolume) error {
	security := pod.Spec.SecurityContext
	if security == nil || security.FSGroup == nil || pv.Spec.HostPath != nil || !filepath.IsAbs(dir) {
		return nil
	}
	policy := ptr.Deref(security.FSGroupChangePolicy, corev1.FSGroupChangeAlways)
	return storage.SetGroup(dir, int(*security.FSGroup), policy == corev1.FSGroupChangeOnRootMismatch)
}

// Volumes implements runtime.Runtime.
func (r *Runtime) Volumes(ctx context.Context) ([]corev1.PersistentVolume, error) {
	local, err := r.volumes.List()
	others, engineErr := r.engineVolumes(ctx)
	declared, bindingsErr := r.bindings()
	return slices.Concat(local, others, declared), errors.Join(err, engineErr, bindingsErr)
}

// GrowVolume implements runtime.Runtime.
func (r *Runtime) GrowVolume(ctx context.Context, name string, size resource.Quantity) (resource.Quantity, error) {
	defer r.volumeLocks.lock(name)()
	return r.volumes.Grow(ctx, name, size)
}

// EraseVolume implements runtime.Runtime.
func (r *Runtime) EraseVolume(ctx context.Context, name string) error {
	defer r.volumeLocks.lock(name)()
	used, err := r.volumeUsed(name)
	if err == nil && used {
		err = runtime.ErrVolumeInUse
	}
	if err == nil {
		err = errors.Join(r.volumes.Erase(ctx, name), r.eraseEngineVolume(ctx, name))
	}
	if errors.Is(err, storage.ErrInUse) {
		err = runtime.ErrVolumeInUse
	}
	if err != nil {
		return fmt.Errorf("erase volume %s: %w", name, err)
	}
	return nil
}

// volumeUsed reports whether a Pod on this node has containers that use a volume.
func (r *Runtime) volumeUsed(name string) (bool, error) {
	files, err := filepath.Glob(filepath.Join(r.config.DataDir, podsDir, "*", claimsDir, "*.json"))
	if err != nil {
		return false, err
	}
	for _, file := range files {
		use, err := readClaimed(file)
		if err != nil {
			return false, fmt.Errorf("find out who uses it: %w", err)
		}
		if use.Volume.Name == name {
			return true, nil
		}
	}
	return false, nil
}

// releaseClaims forgets which volumes a Pod uses, once none of its containers runs. Volumes that no other Pod uses are
// unmounted but not deleted.
func (r *Runtime) releaseClaims(podDir string) error {
	files, err := filepath.Glob(filepath.Join(podDir, claimsDir, "*.json"))
	if err != nil {
		return err
	}
	for _, file := range files {
		use, err := readClaimed(file)
		if err != nil {
			r.config.Log.Warn("a Pod's file about a claim cannot be read", "file", file, "err", err)
		}
		if err := os.Remove(file); err != nil {
			return err
		}
		if use.Volume.Name != "" {
			r.unmountUnused(use.Volume.Name)
		}
	}
	return nil
}

// unmountUnused unmounts a volume that no Pod uses. If that fails, the volume just stays mounted.
func (r *Runtime) unmountUnused(name string) {
	defer r.volumeLocks.lock(name)()
	used, err := r.volumeUsed(name)
	if err == nil && !used && r.volumes.Has(name) {
		err = r.volumes.Unmount(name)
	}
	if err != nil {
		r.config.Log.Warn("a volume stays mounted", "volume", name, "err", err)
	}
}
