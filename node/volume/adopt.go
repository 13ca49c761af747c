package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/storage"
)

// Foreign gives access to Docker volumes that Mainstay has not created. It never changes or deletes one.
type Foreign interface {
	// Find returns the Docker volume to adopt for a path of a container, or "". The error is a *runtime.WaitError if
	// the container must not start with an empty volume there. gitFiles is the directory with the files that Git has
	// for the path, or "".
	Find(ctx context.Context, t dockeropts.Takeover, container, path, gitFiles string) (name string, err error)
	// Source returns the mount source of a volume: a directory, or its name. It returns "" if the volume is gone.
	Source(ctx context.Context, name string) (string, error)
	// CheckUnused returns a *runtime.WaitError while a running container of somebody else uses a volume.
	CheckUnused(ctx context.Context, name string) error
	// Open is like Drivers.Open.
	Open(ctx context.Context, name string) (dir string, release func() error, err error)
	// Protect keeps prune commands from deleting volumes, until Unprotect is called.
	Protect(ctx context.Context, names ...string) error
	Unprotect(ctx context.Context, name string) error
}

// claimUse is how a container uses a claim.
type claimUse struct {
	claim string
	// paths has the path in the container for each directory of the volume that may be adopted.
	paths map[string]string
	// subPaths is like paths for mounts with a subPath. These are never adopted on their own.
	subPaths map[string]string
	// gitFiles has the directory with the files of Git, by the path in the container.
	gitFiles map[string]string
}

// mountedClaim returns the use of a claim that a container has in its volumeMounts.
func mountedClaim(c *corev1.Container, volume, claim string) claimUse {
	use := claimUse{claim: claim, paths: map[string]string{}, subPaths: map[string]string{}}
	use.gitFiles = map[string]string{}
	for _, m := range slices.Backward(c.VolumeMounts) { // the first one counts
		if m.Name != volume {
			continue
		}
		use.paths[storage.Whole] = filepath.Join("/", m.MountPath)
		if m.SubPath != "" {
			use.subPaths[filepath.Clean(m.SubPath)] = use.paths[storage.Whole]
		}
	}
	return use
}

// MountImageClaim mounts the claim that keeps the given VOLUMEs of a container's image. Each has its own path below the
// returned directory, unless it is in adopted, with the mount source of a Docker volume.
func (m *Manager) MountImageClaim(
	ctx context.Context, cfg runtime.ContainerConfig, v Pod, claim string, paths []string,
) (dir string, adopted map[string]string, err error) {
	file := claimFile(v.dir, claim)
	if _, known := cfg.Volumes[claim]; !known {
		if _, err := os.Stat(file); errors.Is(err, fs.ErrNotExist) {
			message := fmt.Sprintf("waiting for claim %s, which keeps the image's VOLUME %s", claim, paths[0])
			return "", nil, &runtime.WaitError{Reason: dockeropts.RequestingVolume, Message: message}
		}
	}
	use := claimUse{claim: claim, paths: map[string]string{}}
	for _, path := range paths {
		use.paths[path[1:]] = path
	}
	if dir, err = m.mountClaim(ctx, cfg, file, use); err != nil {
		return "", nil, err
	}
	record, err := readClaimRecord(file)
	if err != nil {
		return "", nil, err
	}
	adopted, err = m.adoptedSources(ctx, record.Volume.Name)
	return dir, adopted, err
}

// takeOver lets a volume adopt what Compose has left for a container, unless it has data of its own. It returns an
// error while the container must wait. The caller holds the volume's lock.
func (m *Manager) takeOver(ctx context.Context, pv *corev1.PersistentVolume, container string, use claimUse) error {
	if !isLocal(pv) {
		return nil
	}
	adopted, err := m.local.Adopted(pv.Name)
	if err != nil {
		return err
	}
	found, err := m.findToAdopt(ctx, pv, container, use, adopted)
	if err != nil {
		return err
	}
	if len(found) > 0 {
		maps.Copy(found, adopted)
		if err := m.adopt(ctx, pv, found); err != nil {
			return err
		}
		adopted = found
	}
	for _, name := range slices.Sorted(maps.Values(adopted)) {
		if err := errors.Join(m.foreign.Protect(ctx, name), m.foreign.CheckUnused(ctx, name)); err != nil {
			return err
		}
	}
	return nil
}

func (m *Manager) findToAdopt(
	ctx context.Context, pv *corev1.PersistentVolume, container string, use claimUse, adopted storage.Adopted,
) (storage.Adopted, error) {
	t, err := dockeropts.TakeoverRecord.Get(pv)
	if t == nil {
		return nil, err
	}
	isLost := pv.Annotations[provision.ProvisionedAnnotation] == "true" && !m.local.Has(pv.Name)
	isChosen := pv.Annotations[object.RestoredByAnnotation] != "" // A commit has asked for a backup, even if empty.
	if isLost || isChosen || adopted[storage.Whole] != "" {
		return nil, nil
	}
	if err := m.checkSubPaths(ctx, pv.Name, *t, container, use); err != nil {
		return nil, err
	}
	if inUse, err := m.isInUse(pv.Name); inUse || err != nil { // All Pods of a volume must see the same files.
		return nil, err
	}
	found := storage.Adopted{}
	for _, sub := range slices.Sorted(maps.Keys(use.paths)) {
		hasData, err := m.hasOwnData(ctx, pv.Name, sub)
		if err == nil && !hasData && adopted[sub] == "" {
			found[sub], err = m.foreign.Find(ctx, *t, container, use.paths[sub], use.gitFiles[use.paths[sub]])
		}
		if err != nil && !(isMissingExternal(err) && m.isFreshRestore(pv.Name)) {
			return nil, err
		}
	}
	maps.DeleteFunc(found, func(_, name string) bool { return name == "" })
	return found, nil
}

// checkSubPaths returns an error if a container would find a directory empty in which Compose has left files. Relative
// paths such as ./data/db and ./data/web share a claim, so another service may be using it already.
func (m *Manager) checkSubPaths(
	ctx context.Context, name string, t dockeropts.Takeover, container string, use claimUse,
) error {
	if t.Name != "" {
		return nil
	}
	for _, sub := range slices.Sorted(maps.Keys(use.subPaths)) {
		hasData, err := m.hasOwnData(ctx, name, sub)
		if err == nil && !hasData {
			_, err = m.foreign.Find(ctx, t, container, use.subPaths[sub], use.gitFiles[use.subPaths[sub]])
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ErrNoExternalVolume is wrapped in the error of Foreign.Find for an external volume that does not exist.
var ErrNoExternalVolume = errors.New("the external volume does not exist")

func isMissingExternal(err error) bool { return errors.Is(err, ErrNoExternalVolume) }

// hasOwnData reports whether a directory of a volume has files that take precedence over a Docker volume.
func (m *Manager) hasOwnData(ctx context.Context, name, sub string) (bool, error) {
	if !m.local.Has(name) || m.isFreshRestore(name) {
		return false, nil
	}
	dir, err := m.local.Open(ctx, name)
	if err != nil {
		return false, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return false, err
	}
	defer root.Close()
	_, err = root.Lstat(sub)
	return !errors.Is(err, fs.ErrNotExist) && !storage.IsEmpty(root, sub), nil
}

// isFreshRestore reports whether no Pod has used a volume yet, and it was restored only because its claim had none. A
// Docker volume that is still there is newer than its backup.
func (m *Manager) isFreshRestore(name string) bool {
	record, err := m.local.Record(name)
	if err != nil {
		return false
	}
	a := record.Annotations
	return a[object.RestoredFromAnnotation] != "" &&
		a[dockeropts.TakeoverRecord.Key]+a[object.ReplacesAnnotation]+a[object.RestoredByAnnotation] == ""
}

// adopt records Docker volumes in a volume, which it creates if necessary.
func (m *Manager) adopt(ctx context.Context, pv *corev1.PersistentVolume, adopted storage.Adopted) (err error) {
	var dir string
	if m.local.Has(pv.Name) {
		dir, err = m.local.Open(ctx, pv.Name)
	} else {
		dir, err = m.mountLocal(ctx, pv)
	}
	if err != nil {
		return err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	for sub := range adopted { // the mount points for openLocal
		if err := root.MkdirAll(sub, 0o755); err != nil {
			return err
		}
	}
	return m.local.SetAdopted(pv.Name, adopted)
}

// adoptedSources returns the mount source for each directory of a volume that is in a Docker volume.
func (m *Manager) adoptedSources(ctx context.Context, name string) (map[string]string, error) {
	adopted, err := m.local.Adopted(name)
	if err != nil {
		return nil, err
	}
	sources := map[string]string{}
	for sub, foreign := range adopted {
		if sources[sub], err = m.foreign.Source(ctx, foreign); err != nil {
			return nil, err
		}
		if sources[sub] == "" {
			return nil, fmt.Errorf("%w: the Docker volume %s has been deleted", runtime.ErrNoData, foreign)
		}
	}
	return sources, nil
}

// sourceOfLocal returns the mount source of a local volume whose own files are in dir.
func (m *Manager) sourceOfLocal(ctx context.Context, name, dir string) (string, error) {
	sources, err := m.adoptedSources(ctx, name)
	if whole := sources[storage.Whole]; whole != "" || err != nil {
		return whole, err
	}
	return dir, nil
}

// openLocal returns a directory with all files of a local volume, and the function that removes its mounts.
func (m *Manager) openLocal(ctx context.Context, name string) (dir string, unmount func() error, err error) {
	sources, err := m.adoptedSources(ctx, name)
	if err != nil {
		return "", nil, err
	}
	dir = sources[storage.Whole]
	if dir == "" {
		dir, err = m.local.Open(ctx, name)
	}
	switch {
	case err != nil:
		return "", nil, err
	case !filepath.IsAbs(dir):
		return m.foreign.Open(ctx, dir)
	case len(sources) > 0 && sources[storage.Whole] == "":
		return m.local.Combine(dir, sources)
	}
	return dir, func() error { return nil }, nil
}

// listLocal omits the volumes whose Docker volume has been deleted, so that servers notice the loss.
func (m *Manager) listLocal(ctx context.Context) ([]corev1.PersistentVolume, error) {
	all, err := m.local.List()
	all = slices.DeleteFunc(all, func(pv corev1.PersistentVolume) bool {
		_, sourceErr := m.adoptedSources(ctx, pv.Name)
		if errors.Is(sourceErr, runtime.ErrNoData) {
			return true
		}
		err = errors.Join(err, sourceErr)
		return false
	})
	return all, err
}

// ProtectAdopted keeps prune commands from deleting the Docker volumes that this node's volumes have adopted.
func (m *Manager) ProtectAdopted(ctx context.Context) error {
	names, err := m.allAdopted()
	if len(names) == 0 {
		return err
	}
	return errors.Join(err, m.foreign.Protect(ctx, names...))
}

func (m *Manager) allAdopted() (names []string, _ error) {
	volumes, err := m.local.Names()
	for _, volume := range volumes {
		adopted, readErr := m.local.Adopted(volume)
		names, err = slices.AppendSeq(names, maps.Values(adopted)), errors.Join(err, readErr)
	}
	return names, err
}

// eraseLocal deletes a volume's own files. The Docker volumes that it has adopted stay, unprotected.
func (m *Manager) eraseLocal(ctx context.Context, name string) error {
	adopted, _ := m.local.Adopted(name) // A damaged volume must be erased, too.
	if err := m.local.Erase(ctx, name); err != nil || len(adopted) == 0 {
		return err
	}
	others, err := m.allAdopted()
	for _, foreign := range adopted {
		if err == nil && !slices.Contains(others, foreign) {
			err = m.foreign.Unprotect(ctx, foreign)
		}
	}
	return err
}
