package docker

import (
	"context"
	"crypto/rand"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	enginevolume "github.com/docker/docker/api/types/volume"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/docker/helper"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// readerPrefix begins the name of a helper that keeps a volume mounted for Open. The engine unmounts a volume when its
// last container stops, so without a helper a backup would see its files disappear.
const readerPrefix = "mainstay_reader_"

// Open implements volume.Drivers.
func (ev *engineVolumes) Open(ctx context.Context, pv *corev1.PersistentVolume) (string, func() error, error) {
	v, err := ev.existingVolume(ctx, pv)
	if err != nil {
		return "", nil, err
	}
	return ev.openVolume(ctx, v)
}

func (ev *engineVolumes) openVolume(ctx context.Context, v *enginevolume.Volume) (string, func() error, error) {
	name := readerPrefix + rand.Text()
	ev.readers.Store(name, nil)
	release := func() error {
		defer ev.readers.Delete(name)
		return ev.helpers.RemoveNamed(context.WithoutCancel(ctx), name)
	}
	dir, err := ev.startReader(ctx, name, v)
	if err != nil {
		return "", nil, errors.Join(err, release())
	}
	return dir, release, nil
}

// existingVolume returns the Docker volume of a PersistentVolume. It creates one only for a share that Git declares,
// whose data exists without it.
func (ev *engineVolumes) existingVolume(
	ctx context.Context, pv *corev1.PersistentVolume,
) (*enginevolume.Volume, error) {
	if pv.Spec.NFS != nil {
		if _, err := ev.Create(ctx, pv); err != nil {
			return nil, err
		}
	}
	switch v, err := ev.engine.InspectVolume(ctx, engineVolumeOf(pv)); {
	case err != nil:
		return nil, err
	case v != nil:
		return v, ev.checkOwner(v)
	case provision.IsProvisionedVolume(pv) && pv.Annotations[provision.NodesAnnotation] == "":
		return nil, runtime.ErrNoData
	}
	return nil, errors.New("no Pod has mounted it on this node yet") // but it may have data
}

// startReader starts a helper with a volume, and returns the volume's directory.
func (ev *engineVolumes) startReader(ctx context.Context, name string, v *enginevolume.Volume) (string, error) {
	id, err := ev.helpers.Start(ctx, name, v.Name, container.RestartPolicyDisabled)
	if err != nil {
		return "", err
	}
	c, err := ev.engine.Inspect(ctx, id)
	if err != nil {
		return "", err
	}
	inHelper := helperMountOf(c.State.Pid)
	mounted, err := os.Stat(inHelper)
	if err != nil {
		return "", err
	}
	if onHost, err := os.Stat(v.Mountpoint); err == nil && os.SameFile(onHost, mounted) {
		return v.Mountpoint, nil
	}
	return inHelper, nil // a plugin may mount it where this host does not see it
}

// helperMountOf returns the path of the volume in the helper with that process.
func helperMountOf(pid int) string {
	return filepath.Join("/proc", strconv.Itoa(pid), "root", helper.Mount)
}

// CloseAbandoned implements volume.Drivers.
func (ev *engineVolumes) CloseAbandoned(ctx context.Context) error {
	list, err := ev.engine.List(ctx, engine.LabelHelper)
	for _, c := range list {
		name := c.Labels[engine.LabelHelper]
		if _, isLive := ev.readers.Load(name); strings.HasPrefix(name, readerPrefix) && !isLive {
			err = errors.Join(err, ev.helpers.Discard(ctx, c.ID))
		}
	}
	return err
}
