package volume

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/storage"
)

// claimsDir, in the directory of a Pod, holds a file for each claim that the Pod's containers use. The file is written
// before the volume is mounted, and removed with the Pod's containers.
const claimsDir = "claims"

const (
	// growthTimeout is how long a container waits until its volume is free to grow. A sidecar may keep using it.
	growthTimeout = 5 * time.Second
	// firstGrowthTimeout replaces it for a Pod's first container. Then only the starting containers of others can have
	// a copy of the mount, and those take longer on a busy host.
	firstGrowthTimeout = 30 * time.Second
)

// claimRecord is the content of a file in claimsDir.
type claimRecord struct {
	Volume corev1.PersistentVolume
	Owned  bool // the Pod's fsGroup has been applied to the volume
}

// MountClaims mounts the volumes of all claims that a container uses, and adds each one's mount source to v.Sources,
// keyed by the volume's name in the Pod.
func (m *Manager) MountClaims(ctx context.Context, cfg runtime.ContainerConfig, v Pod) error {
	for volume, claim := range provision.Claims(cfg.Pod) {
		if !IsMounted(cfg.Container, volume) {
			continue
		}
		use := mountedClaim(cfg.Container, volume, claim)
		for path, folder := range cfg.Options.Folders {
			use.gitFiles[path], _ = v.FilesOf(folder) // Preparing the folder reports the error.
		}
		source, err := m.mountClaim(ctx, cfg, claimFile(v.dir, claim), use)
		if err == nil && slices.Contains(cfg.SharedClaims, claim) {
			err = refuseDatabase(claim, source)
		}
		if err != nil {
			return &runtime.MountError{Volume: volume, Err: err}
		}
		v.Sources[volume] = source
	}
	return nil
}

// IsMounted reports whether a container mounts a volume of its Pod.
func IsMounted(c *corev1.Container, volume string) bool {
	return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == volume })
}

// mountClaim mounts the volume of one claim and returns its mount source. It records the volume in file. If cfg does
// not name the claim's volume, mountClaim uses the volume that is already recorded in file. That volume's data must
// already exist.
func (m *Manager) mountClaim(
	ctx context.Context, cfg runtime.ContainerConfig, file string, use claimUse,
) (string, error) {
	claim := use.claim
	record, err := readClaimRecord(file)
	if err != nil {
		return "", err
	}
	isFirstMount := record.Volume.Name == ""
	given, known := cfg.Volumes[claim]
	if known {
		record.Owned = record.Owned && record.Volume.Name == given.Name
		record.Volume = given
	}
	if record.Volume.Name == "" {
		return "", fmt.Errorf("error processing PVC %s/%s: PVC is not bound", cfg.Pod.Namespace, claim)
	}
	defer m.locks.Lock(record.Volume.Name)()
	if _, err := m.recordForMount(&record.Volume); err != nil { // a Pod that is refused must not count as a user
		return "", err
	}
	if err := m.takeOver(ctx, &record.Volume, cfg.Container.Name, use); err != nil {
		return "", err
	}
	if err := errors.Join(writeClaimRecord(file, record), m.bindings.save(&record.Volume)); err != nil {
		return "", err
	}
	m.growIfIdle(ctx, record.Volume.Name, isFirstMount)
	source, err := m.MountVolume(ctx, &record.Volume, known)
	if err != nil || record.Owned || isClaimReadOnly(cfg.Pod, claim) {
		return source, err
	}
	if err := applyFSGroup(source, cfg.Pod, &record.Volume); err != nil {
		return "", fmt.Errorf("applyFSGroup failed for vol %s: %w", record.Volume.Name, err)
	}
	record.Owned = true
	return source, writeClaimRecord(file, record)
}

// recordForMount applies runtime.RecordForMount to a local volume. A record that cannot be parsed is replaced, so that
// the volume stays usable.
func (m *Manager) recordForMount(pv *corev1.PersistentVolume) (*corev1.PersistentVolume, error) {
	if !isLocal(pv) {
		return pv, nil
	}
	recorded, err := m.local.Record(pv.Name)
	if unreadable := new(fs.PathError); errors.As(err, &unreadable) && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}
	return runtime.RecordForMount(recorded, pv)
}

// growIfIdle completes a resize that the kernel refused while containers used the volume. That lets a database that
// crashes on a full volume recover at its next start. The caller holds the volume's lock.
func (m *Manager) growIfIdle(ctx context.Context, name string, isFirstMount bool) {
	if !m.local.IsGrowing(name) || m.readers.has(name) {
		return
	}
	if pods, err := m.countUsers(name); err != nil || pods > 1 { // another Pod may be about to start a container
		return
	}
	timeout := growthTimeout
	if isFirstMount {
		timeout = firstGrowthTimeout
	}
	m.finishGrowing(ctx, name, timeout)
}

// finishGrowing only logs a failure, because a volume of the old size is better than none.
func (m *Manager) finishGrowing(ctx context.Context, name string, timeout time.Duration) {
	if err := m.local.FinishGrowing(ctx, name, timeout); err != nil {
		m.log.Warn("cannot expand volume", "volume", name, "err", err)
	}
}

// isClaimReadOnly reports whether a Pod uses a claim only read-only. As in Kubernetes, fsGroup is not applied to a
// read-only volume.
func isClaimReadOnly(pod *corev1.Pod, claim string) bool {
	for volume, name := range provision.Claims(pod) {
		if name == claim && !IsReadOnly(Declared(pod, volume)) {
			return false
		}
	}
	return true
}

func readClaimRecord(file string) (record claimRecord, err error) {
	err = atomicfile.ReadJSON(file, &record)
	if errors.Is(err, fs.ErrNotExist) {
		return record, nil
	}
	return record, err
}

func writeClaimRecord(file string, record claimRecord) error {
	raw, err := json.Marshal(record)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(file), dirMode); err != nil {
		return err
	}
	return atomicfile.ReplaceFile(file, raw)
}

// MountVolume returns a volume's mount source: a path, or the name of a Docker volume. Unless create is set, a volume
// on this node must exist already.
func (m *Manager) MountVolume(ctx context.Context, pv *corev1.PersistentVolume, create bool) (string, error) {
	if ptr.Deref(pv.Spec.VolumeMode, corev1.PersistentVolumeFilesystem) == corev1.PersistentVolumeBlock {
		return "", fmt.Errorf("volume %s has volumeMode Block, which is not supported: use Filesystem", pv.Name)
	}
	switch source := &pv.Spec; {
	case isLocal(pv):
		if (!create || pv.Annotations[provision.ProvisionedAnnotation] == "true") && !m.local.Has(pv.Name) {
			return "", fmt.Errorf("the data of volume %s is no longer on this node: mount or restore %s, "+
				"or give the volume up with a Restore-Volume or Delete-Volume line in a commit message",
				pv.Name, m.localDir)
		}
		dir, err := m.mountLocal(ctx, pv)
		if err != nil {
			return "", err
		}
		return m.sourceOfLocal(ctx, pv.Name, dir)
	case source.HostPath != nil:
		return hostPath(source.HostPath)
	case source.Local != nil:
		_, err := os.Stat(source.Local.Path)
		return source.Local.Path, err
	case source.CSI != nil && source.CSI.Driver == provision.DockerVolumes, source.NFS != nil:
		return m.drivers.Create(ctx, pv)
	default:
		return "", fmt.Errorf("the type of volume %s is not supported by this version of the agent", pv.Name)
	}
}

// mountLocal returns the directory with a local volume's own files. It creates the volume if necessary.
func (m *Manager) mountLocal(ctx context.Context, pv *corev1.PersistentVolume) (string, error) {
	record, err := m.recordForMount(pv)
	if err != nil {
		return "", err
	}
	return m.local.Mount(ctx, record)
}

// applyFSGroup applies the Pod's fsGroup to a volume. As in Kubernetes, it skips hostPath volumes and network shares.
func applyFSGroup(dir string, pod *corev1.Pod, pv *corev1.PersistentVolume) error {
	security := pod.Spec.SecurityContext
	if security == nil || security.FSGroup == nil || pv.Spec.HostPath != nil || !filepath.IsAbs(dir) {
		return nil
	}
	policy := ptr.Deref(security.FSGroupChangePolicy, corev1.FSGroupChangeAlways)
	return storage.SetGroup(dir, int(*security.FSGroup), policy == corev1.FSGroupChangeOnRootMismatch)
}

// List returns the volumes on this node, as runtime.Volumes specifies.
func (m *Manager) List(ctx context.Context) ([]corev1.PersistentVolume, error) {
	local, err := m.listLocal(ctx)
	others, engineErr := m.drivers.List(ctx)
	declared, bindingsErr := m.bindings.list()
	return slices.Concat(local, others, declared), errors.Join(err, engineErr, bindingsErr)
}

// Grow enlarges a local volume to at least size, and returns its current capacity.
func (m *Manager) Grow(ctx context.Context, name string, size resource.Quantity) (resource.Quantity, error) {
	defer m.locks.Lock(name)()
	return m.local.Grow(ctx, name, size)
}

// Erase deletes a volume and its data. The error is runtime.ErrVolumeInUse if a Pod uses it, or it is open.
func (m *Manager) Erase(ctx context.Context, name string) error {
	defer m.locks.Lock(name)()
	used, err := m.isInUse(name)
	if err == nil && (used || m.readers.has(name)) {
		err = runtime.ErrVolumeInUse
	}
	if err == nil {
		err = errors.Join(m.eraseLocal(ctx, name), m.drivers.Delete(ctx, name))
	}
	if errors.Is(err, storage.ErrInUse) {
		err = runtime.ErrVolumeInUse
	}
	if err != nil {
		return fmt.Errorf("erase volume %s: %w", name, err)
	}
	return nil
}

// isInUse reports whether a Pod on this node has containers that use a volume.
func (m *Manager) isInUse(name string) (bool, error) {
	pods, err := m.countUsers(name)
	return pods > 0, err
}

// countUsers returns how many Pods on this node have containers that use a volume.
func (m *Manager) countUsers(name string) (pods int, _ error) {
	used, err := m.usedVolumes()
	for i := range used {
		if used[i].Name == name {
			pods++
		}
	}
	if pods == 0 && err != nil {
		return 0, fmt.Errorf("cannot check whether the volume is in use: %w", err)
	}
	return pods, nil
}

// usedVolumes returns the volume of each claim of each Pod. If some cannot be read, it returns the others and an error.
func (m *Manager) usedVolumes() (used []corev1.PersistentVolume, _ error) {
	files, err := filepath.Glob(filepath.Join(m.dataDir, podsDir, "*", claimsDir, "*.json"))
	for _, file := range files {
		record, readErr := readClaimRecord(file)
		if err = errors.Join(err, readErr); readErr == nil && record.Volume.Name != "" {
			used = append(used, record.Volume)
		}
	}
	return used, err
}

// ReleaseClaims forgets which volumes a Pod uses, once all its containers have stopped. Volumes that no other Pod uses
// are unmounted but not deleted.
func (m *Manager) ReleaseClaims(podDir string) error {
	files, err := filepath.Glob(filepath.Join(podDir, claimsDir, "*.json"))
	if err != nil {
		return err
	}
	for _, file := range files {
		record, err := readClaimRecord(file)
		if err != nil {
			m.log.Warn("cannot read a Pod's claim record", "file", file, "err", err)
		}
		if err := os.Remove(file); err != nil {
			return err
		}
		if record.Volume.Name != "" {
			m.unmountIfUnused(record.Volume.Name)
		}
	}
	return nil
}

// unmountIfUnused unmounts a volume that no Pod uses. A failure is only logged, and the volume stays mounted.
func (m *Manager) unmountIfUnused(name string) {
	defer m.locks.Lock(name)()
	used, err := m.isInUse(name)
	if err == nil && !used && !m.readers.has(name) && m.local.Has(name) {
		err = m.local.Unmount(name)
	}
	if err != nil {
		m.log.Warn("cannot unmount an unused volume", "volume", name, "err", err)
	}
}

func claimFile(podDir, claim string) string { return filepath.Join(podDir, claimsDir, claim+".json") }

// ErrClaimGone means that a Pod never mounted a claim, or that the data of its volume is no longer on this node.
var ErrClaimGone = errors.New("the claim's volume is gone")

// RemountClaim mounts the volume that a Pod's containers have used for a claim, and returns its mount source.
func (m *Manager) RemountClaim(ctx context.Context, podDir, claim string) (string, error) {
	record, err := readClaimRecord(claimFile(podDir, claim))
	if err != nil {
		return "", err
	}
	defer m.locks.Lock(record.Volume.Name)()
	local := isLocal(&record.Volume)
	if record.Volume.Name == "" || local && !m.local.Has(record.Volume.Name) {
		return "", ErrClaimGone
	}
	if source, err := m.sourceOfLocal(ctx, record.Volume.Name, ""); source != "" || err != nil {
		return source, err
	}
	if local && m.readers.has(record.Volume.Name) {
		return m.local.Open(ctx, record.Volume.Name)
	}
	if local { // the volume may have been enlarged since the container started
		m.finishGrowing(ctx, record.Volume.Name, growthTimeout)
		return m.local.Open(ctx, record.Volume.Name)
	}
	return m.MountVolume(ctx, &record.Volume, false)
}
