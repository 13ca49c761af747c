package docker

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/runtime/keyedmutex"
	"github.com/mainstay-cluster/mainstay/node/storage"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

// savedDir, in the directory of a Pod, holds a file for each stray volume whose data has been saved.
const savedDir = "saved"

// rescuer saves the data of stray volumes onto the Pod's volumes. It does so after a stray volume's container has
// stopped, and before that container is removed or another container uses the Pod's volume.
type rescuer struct {
	engine        *engine.Client
	volumes       *volume.Manager
	engineVolumes *engineVolumes
	locks         keyedmutex.Map // by storageKey
	noStrays      atomic.Bool    // no container has a stray volume
}

// strayVolume is an anonymous volume that hides a directory of a Pod's volume. Only containers created by agents that
// predate imageDirMounter have stray volumes.
type strayVolume struct {
	container.MountPoint
	id      string // container ID
	owner   engine.Identity
	running bool
	pod     *corev1.Pod
	mount   *corev1.VolumeMount // the mount that contains the stray volume
	volume  *corev1.Volume
	subPath string // path relative to mount
	rank    int    // position of the container in the Pod; init containers come last
}

// storageKey is the same for volumes that may hold the same files. It is "" for volumes that hold no data.
func storageKey(p *corev1.Pod, v *corev1.Volume) string {
	switch {
	case v.EmptyDir != nil:
		return "emptyDir/" + string(p.UID) + "/" + v.Name
	case v.HostPath != nil:
		return "hostPath/" + filepath.Clean(v.HostPath.Path)
	case v.NFS != nil:
		return "nfs/" + v.NFS.Server + v.NFS.Path
	case claimOf(p, v) != "":
		return "claim/" + p.Namespace + "/" + claimOf(p, v)
	}
	return ""
}

func claimOf(p *corev1.Pod, v *corev1.Volume) string {
	for name, claim := range provision.Claims(p) {
		if name == v.Name {
			return claim
		}
	}
	return ""
}

func (s strayVolume) key() string { return storageKey(s.pod, s.volume) }

// overlaps reports whether the stray volume hides files of a Pod's volume.
func (s strayVolume) overlaps(p *corev1.Pod, v *corev1.Volume) bool {
	a, b := s.key()+"/", storageKey(p, v)+"/"
	return strings.HasPrefix(a, b) || strings.HasPrefix(b, a)
}

// strays returns the stray volumes of all containers, in order of precedence (see isOutranked). Once it has found no
// stray volumes, it does not ask the engine again.
func (r *rescuer) strays(ctx context.Context) (all []strayVolume, _ error) {
	if r.noStrays.Load() {
		return nil, nil
	}
	list, err := r.engine.List(ctx, engine.LabelUID)
	if err != nil {
		return nil, err
	}
	list = slices.DeleteFunc(list, func(c container.Summary) bool { return len(c.Mounts) == 0 })
	specs, err := r.engine.StoredSpecs(ctx, list)
	if err != nil {
		return nil, err
	}
	for i := range list {
		all = append(all, r.straysOf(&list[i], specs[list[i].ID].Pod)...)
	}
	for i := range all { // lists of containers omit the paths of volumes
		v, err := r.engine.InspectVolume(ctx, all[i].Name)
		if err != nil {
			return nil, err
		}
		if v != nil {
			all[i].Source = v.Mountpoint
		}
	}
	all = slices.DeleteFunc(all, func(s strayVolume) bool { return s.Source == "" }) // removed meanwhile
	if len(all) == 0 {
		r.noStrays.Store(true)
	}
	slices.SortFunc(all, func(a, b strayVolume) int {
		return cmp.Or(cmp.Compare(a.rank, b.rank), b.owner.Created.Compare(a.owner.Created),
			cmp.Compare(a.Destination, b.Destination))
	})
	return all, nil
}

func (r *rescuer) straysOf(c *container.Summary, p *corev1.Pod) (found []strayVolume) {
	owner, ours := r.engine.Identify(c.Labels)
	state := engine.StateOf(string(c.State))
	anonymous := slices.DeleteFunc(slices.Clone(c.Mounts), func(m container.MountPoint) bool {
		return m.Type != mount.TypeVolume || strings.HasPrefix(m.Name, engineVolumeName(""))
	})
	if !ours || p == nil || state == runtime.Created || len(anonymous) == 0 {
		return nil
	}
	containers := slices.Concat(p.Spec.Containers, p.Spec.InitContainers)
	rank := slices.IndexFunc(containers, func(c corev1.Container) bool { return c.Name == owner.Container })
	if rank < 0 {
		return nil
	}
	var declared []mount.Mount
	for _, m := range containers[rank].VolumeMounts {
		declared = append(declared, mount.Mount{Target: containerPath(m.MountPath)})
	}
	for _, m := range anonymous {
		i, sub := enclosingMount(declared, containerPath(m.Destination))
		if i < 0 || hasMountAt(declared, containerPath(m.Destination)) {
			continue
		}
		s := strayVolume{MountPoint: m, id: c.ID, owner: owner}
		s.running, s.rank = state != runtime.Exited, rank
		s.pod, s.subPath = p, sub
		s.mount = &containers[rank].VolumeMounts[i]
		s.volume = volume.Declared(p, s.mount.Name)
		if s.volume != nil && s.key() != "" {
			found = append(found, s)
		}
	}
	return found
}

// pendingSource returns the directory of a running container whose data will be saved onto a volume, "" if there is
// none. path is the directory's path inside the container.
func (r *rescuer) pendingSource(ctx context.Context, p *corev1.Pod, v *corev1.Volume, path string) (string, error) {
	all, err := r.strays(ctx)
	for _, s := range all {
		if s.running && s.overlaps(p, v) && containerPath(s.Destination) == path {
			return s.Source, nil
		}
	}
	return "", err
}

// beforeStart saves the stray volumes of stopped containers onto the volumes that a container is about to mount.
func (r *rescuer) beforeStart(ctx context.Context, cfg runtime.ContainerConfig) error {
	for _, m := range cfg.Container.VolumeMounts {
		v := volume.Declared(cfg.Pod, m.Name)
		if v == nil || storageKey(cfg.Pod, v) == "" {
			continue
		}
		stopped := func(s strayVolume) bool { return !s.running && s.overlaps(cfg.Pod, v) }
		if _, err := r.saveAll(ctx, stopped); err != nil {
			return &runtime.MountError{Volume: m.Name, Err: err}
		}
	}
	return nil
}

// beforePodStop saves the stray volumes that hide a Pod's persistent volumes. It kills their containers if they are
// still running.
func (r *rescuer) beforePodStop(ctx context.Context, uid types.UID) (unsaved map[string]bool, _ error) {
	isPersistent := func(s strayVolume) bool { return s.owner.UID == uid && s.volume.EmptyDir == nil }
	all, err := r.strays(ctx)
	if err != nil || !slices.ContainsFunc(all, isPersistent) {
		return nil, err
	}
	dir, err := r.volumes.PodDir(string(uid))
	if err != nil {
		return nil, err
	}
	err = host.UnmountBelow(volume.SubPathsDir(dir)) // so that volumes can grow
	for _, s := range all {
		if isPersistent(s) && s.running {
			err = errors.Join(err, r.engine.Stop(ctx, s.id, 0))
		}
	}
	if err != nil {
		return nil, err
	}
	return r.saveAll(ctx, isPersistent)
}

// errNoDestination means that a stray volume cannot be saved, now or later.
var errNoDestination = errors.New("the Pod's volume is read-only or gone")

// saveAll saves the chosen stray volumes. It returns the containers whose anonymous volumes must not be deleted,
// because there is no place for their data.
func (r *rescuer) saveAll(ctx context.Context, chosen func(strayVolume) bool) (unsaved map[string]bool, _ error) {
	all, err := r.strays(ctx)
	if err != nil {
		return nil, err
	}
	unsaved = map[string]bool{}
	for i, s := range all {
		if !chosen(s) {
			continue
		}
		switch err := r.save(ctx, s, isOutranked(all, i)); {
		case errors.Is(err, errNoDestination):
			unsaved[s.id] = unsaved[s.id] || !s.isEmpty()
		case err != nil:
			return nil, fmt.Errorf("cannot save data from container %s of pod %s (path %s, Docker volume %s) "+
				"to volume %s: %w", s.owner.Container, engine.PodName(s.pod), s.Destination, s.Name, s.volume.Name, err)
		}
	}
	return unsaved, nil
}

// isOutranked reports whether another stray volume takes precedence over all[i] for the same directory. Within a Pod,
// later instances and higher-ranked containers take precedence. If the Pod of all[i] runs to completion, a running
// container of another Pod also takes precedence.
func isOutranked(all []strayVolume, i int) bool {
	s := all[i]
	runsToCompletion := s.pod.Spec.RestartPolicy == corev1.RestartPolicyNever ||
		s.pod.Spec.RestartPolicy == corev1.RestartPolicyOnFailure
	for j, other := range all {
		outranks := other.owner.UID == s.owner.UID && j < i ||
			other.owner.UID != s.owner.UID && runsToCompletion && other.running
		if outranks && other.key() == s.key() && other.relativePath() == s.relativePath() && !other.isEmpty() {
			return true
		}
	}
	return false
}

// relativePath is the same for stray volumes that hide the same directory of a volume.
func (s strayVolume) relativePath() string {
	return filepath.Join(s.mount.SubPath, s.mount.SubPathExpr, s.subPath)
}

func (s strayVolume) isEmpty() bool {
	root, err := os.OpenRoot(s.Source)
	if err != nil {
		return false
	}
	defer root.Close()
	return storage.IsEmpty(root, ".")
}

// save copies one stray volume, unless it has already been saved. The copy ignores ctx: a large copy would never finish
// before the deadline.
func (r *rescuer) save(ctx context.Context, s strayVolume, aside bool) error {
	dir, err := r.volumes.PodDir(string(s.owner.UID))
	if err != nil {
		return err
	}
	defer r.locks.Lock(s.key())()
	marker := filepath.Join(dir, savedDir, s.Name)
	if _, err := os.Stat(marker); err == nil {
		return nil
	}
	job, err := r.importOf(ctx, s)
	if err != nil {
		return engine.IgnoreNotFound(err)
	}
	if err := os.MkdirAll(filepath.Dir(marker), dirMode); err != nil {
		return err
	}
	job.KeepSeparate = aside
	job.Done = func() error {
		return atomicfile.ReplaceFile(marker, []byte(s.Destination))
	}
	source, err := r.sourceOf(ctx, s, dir)
	if err != nil {
		return err
	}
	run := func(path string, _ bool) error { return r.runImport(s, job, path) }
	return r.engineVolumes.withDataPath(ctx, source, run)
}

// importOf returns the Import for a stray volume, without its destination volume.
func (r *rescuer) importOf(ctx context.Context, s strayVolume) (storage.Import, error) {
	const shortID = 12
	c, err := r.engine.Inspect(ctx, s.id)
	if err != nil {
		return storage.Import{}, err
	}
	if c.State.Running {
		return storage.Import{}, errors.New("the container is still running")
	}
	sub := s.mount.SubPath
	if s.mount.SubPathExpr != "" {
		if sub, err = volume.ExpandSubPath(s.mount.SubPathExpr, c.Config.Env); err != nil {
			return storage.Import{}, err
		}
	}
	id := s.Name[:min(len(s.Name), shortID)]
	return storage.Import{ID: id, From: s.Source, Dir: filepath.Join(sub, s.subPath)}, nil
}

// sourceOf mounts the Pod's volume that a stray volume hides, and returns its mount source.
func (r *rescuer) sourceOf(ctx context.Context, s strayVolume, podDir string) (string, error) {
	switch {
	case s.mount.ReadOnly || volume.IsReadOnly(s.volume):
		return "", errNoDestination
	case s.volume.EmptyDir != nil || s.volume.HostPath != nil:
		return volume.ForPod(s.pod, podDir).Source(s.volume.Name)
	}
	source, err := r.volumes.RemountClaim(ctx, podDir, claimOf(s.pod, s.volume))
	if errors.Is(err, volume.ErrClaimGone) {
		return "", errNoDestination
	}
	return source, err
}

func (r *rescuer) runImport(s strayVolume, job storage.Import, path string) (err error) {
	if job.Volume, err = os.OpenRoot(path); err != nil {
		return err
	}
	defer job.Volume.Close()
	if job.KeepSeparate && s.isEmpty() {
		return job.Done()
	}
	if err := volume.CreateSubPath(job.Volume, filepath.Dir(job.Dir)); err != nil {
		return err
	}
	savedPath, err := job.Run()
	if errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) {
		return errors.New("not enough space: request more storage in the claim, or free space on the disk")
	}
	if err != nil {
		return err
	}
	attrs := []any{"pod", engine.PodName(s.pod), "container", s.owner.Container, "volume", s.volume.Name}
	if savedPath == job.Dir {
		r.engine.Log.Info("saved the data of an anonymous volume", append(attrs, "path", s.Destination)...)
	} else {
		r.engine.Log.Warn(
			"saved the data of an anonymous volume next to its destination, which already holds other data",
			append(attrs, "path", s.Destination+strings.TrimPrefix(savedPath, job.Dir))...)
	}
	return nil
}

// rescueAndRemove saves the stray volumes of a container, and then removes it.
func (r *rescuer) rescueAndRemove(ctx context.Context, id string) error {
	unsaved, err := r.saveAll(ctx, func(s strayVolume) bool { return s.id == id })
	if err != nil {
		return err
	}
	return r.engine.Remove(ctx, id, container.RemoveOptions{RemoveVolumes: !unsaved[id]})
}
