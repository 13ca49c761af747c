package docker

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/versions"
	enginevolume "github.com/docker/docker/api/types/volume"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/docker/helper"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/runtime/keyedmutex"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

const (
	labelVolume = "mainstay.dev/volume" // Docker volume label: the PersistentVolume as JSON, without options
	localDriver = "local"
	// driverParameter is the parameter of a StorageClass that names the driver; all other parameters are options for
	// the driver.
	driverParameter = "driver"
	// minSubPathAPIVersion is the first version of the engine's API that can mount a subdirectory of a volume.
	minSubPathAPIVersion = "1.45"
)

// sharedTypes lists the file system types where several volumes can share one export, each in its own directory.
var sharedTypes = []string{"nfs", "nfs4", "cifs", "smb3", "ceph", "none"}

// engineVolumeName returns the name of the engine's volume for a PersistentVolume.
func engineVolumeName(volume string) string { return "ms_" + volume }

// engineVolumeOf is like engineVolumeName, but also works for volumes that Git declares.
func engineVolumeOf(pv *corev1.PersistentVolume) string {
	if provision.IsProvisionedVolume(pv) {
		return engineVolumeName(pv.Name)
	}
	_, options := driverOptions(pv) // Git can change the options, but Docker volumes are immutable
	return engineVolumeName(pv.Name) + fmt.Sprintf("_%.6x", sha256.Sum256([]byte(options["device"]+" "+options["o"])))
}

// engineVolumes manages Docker volumes. It implements volume.Drivers.
type engineVolumes struct {
	engine   *engine.Client
	helpers  *helper.Containers
	bindings volume.Bindings
	dataDir  string
	locks    keyedmutex.Map // by the name of a helper container
	readers  sync.Map       // has the name of each helper that a caller of Open uses as a key
}

// Create creates the Docker volume for a PersistentVolume unless it exists, and returns the Docker volume's name. The
// engine mounts the volume when a container starts. If the option "device" names a directory that volumes can share,
// each volume gets its own subdirectory.
func (ev *engineVolumes) Create(ctx context.Context, pv *corev1.PersistentVolume) (string, error) {
	name := engineVolumeOf(pv)
	driver, options := driverOptions(pv)
	switch existing, err := ev.engine.InspectVolume(ctx, name); {
	case err != nil:
		return "", err
	case existing != nil:
		return name, ev.checkOwner(existing)
	}
	if pv.Annotations[provision.ProvisionedAnnotation] == "true" &&
		options["device"] == "" { // the data was on the engine
		return "", fmt.Errorf("the data of volume %s is no longer on this node: restore the Docker volume %s, "+
			"or delete the volume with a Delete-Volume line in a commit message", pv.Name, name)
	}
	if provision.IsProvisionedVolume(pv) && isShareable(driver, options) {
		mkdir := func(root string) error { return mkdirWorldWritable(root, pv.Name) }
		if err := ev.withShareMounted(ctx, options, mkdir); err != nil {
			return "", err
		}
		options["device"] = strings.TrimSuffix(options["device"], "/") + "/" + pv.Name
	}
	labelled := pv.DeepCopy()
	labelled.Spec.MountOptions = nil
	if labelled.Spec.CSI != nil {
		labelled.Spec.CSI.VolumeAttributes = nil // the attributes may hold a password
	}
	raw, err := json.Marshal(labelled)
	if err != nil {
		return "", err
	}
	ctx, cancel := engine.WithTimeout(ctx, engine.ChangeTimeout, "create volume "+name)
	defer cancel()
	created, err := ev.engine.API().VolumeCreate(ctx, enginevolume.CreateOptions{
		Name:       name,
		Driver:     driver,
		DriverOpts: options,
		Labels:     map[string]string{engine.LabelCluster: ev.engine.Cluster, labelVolume: string(raw)},
	})
	if err != nil {
		return "", fmt.Errorf("create volume %s with driver %s: %w", name, driver, engine.CauseOr(ctx, err))
	}
	return name, ev.checkOwner(&created)
}

// DataDir implements volume.Drivers.
func (ev *engineVolumes) DataDir(ctx context.Context, pv *corev1.PersistentVolume) (string, error) {
	v, err := ev.engine.InspectVolume(ctx, engineVolumeOf(pv))
	if v == nil || v.Mountpoint == "" {
		return "", err
	}
	if isPlain := v.Driver == localDriver && v.Options["device"] == ""; !isPlain && !host.IsMountPoint(v.Mountpoint) {
		return "", nil // no container has it mounted now
	}
	return v.Mountpoint, nil
}

// checkOwner returns an error if a Docker volume was not created for this cluster.
func (ev *engineVolumes) checkOwner(v *enginevolume.Volume) error {
	if v.Labels[engine.LabelCluster] != ev.engine.Cluster {
		return fmt.Errorf("the Docker volume %s exists and is not managed by Mainstay: remove or rename it", v.Name)
	}
	return nil
}

// driverOptions returns the driver of a PersistentVolume and its options.
func driverOptions(pv *corev1.PersistentVolume) (driver string, options map[string]string) {
	driver, options = localDriver, map[string]string{}
	mountOptions := strings.Join(pv.Spec.MountOptions, ",")
	if nfs := pv.Spec.NFS; nfs != nil {
		options["type"], options["device"] = "nfs", ":"+nfs.Path
		options["o"] = "addr=" + nfs.Server
		if !strings.Contains(mountOptions, "vers=") {
			options["o"] += ",nfsvers=4"
		}
		if nfs.ReadOnly {
			options["o"] += ",ro"
		}
	} else {
		maps.Copy(options, pv.Spec.CSI.VolumeAttributes)
		if options[driverParameter] != "" {
			driver = options[driverParameter]
		}
		delete(options, driverParameter)
	}
	if mountOptions != "" {
		options["o"] = strings.TrimPrefix(options["o"]+","+mountOptions, ",")
	}
	return driver, options
}

// isShareable reports whether the option "device" names a directory that many volumes can share.
func isShareable(driver string, options map[string]string) bool {
	return driver == localDriver && options["device"] != "" && slices.Contains(sharedTypes, options["type"])
}

// listByName returns the cluster's Docker volumes by name, each with the PersistentVolume that it was created for.
func (ev *engineVolumes) listByName(ctx context.Context) (map[string]*corev1.PersistentVolume, error) {
	list, err := ev.engine.ListVolumes(ctx, labelVolume)
	if err != nil {
		return nil, err
	}
	all := map[string]*corev1.PersistentVolume{}
	for _, v := range list {
		var pv corev1.PersistentVolume
		if json.Unmarshal([]byte(v.Labels[labelVolume]), &pv) == nil {
			all[v.Name] = &pv
		}
	}
	return all, nil
}

// List returns the PersistentVolumes that Mainstay provisioned with Docker volume drivers.
func (ev *engineVolumes) List(ctx context.Context) (provisioned []corev1.PersistentVolume, err error) {
	all, err := ev.listByName(ctx)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if provision.IsProvisionedVolume(all[name]) {
			provisioned = append(provisioned, ev.bindings.WithLastClaim(all[name]))
		}
	}
	return provisioned, err
}

// removeShares removes all helpers, and the Docker volumes for the network shares that are declared in Git. The data on
// the shares stays.
func (ev *engineVolumes) removeShares(ctx context.Context) error {
	if err := ev.helpers.RemoveAll(ctx, engine.LabelHelper); err != nil {
		return err
	}
	all, err := ev.listByName(ctx)
	for name, pv := range all {
		if pv.Spec.NFS != nil {
			err = errors.Join(err, ev.removeByName(ctx, name))
		}
	}
	return err
}

// Delete removes the engine's volume for a PersistentVolume that Mainstay provisioned, and its directory on
// a share. The data of volumes that Git declares is never erased.
func (ev *engineVolumes) Delete(ctx context.Context, volume string) error {
	name := engineVolumeName(volume)
	v, err := ev.engine.InspectVolume(ctx, name)
	if v == nil || err != nil || ev.checkOwner(v) != nil {
		return err
	}
	var pv corev1.PersistentVolume
	if err := json.Unmarshal([]byte(v.Labels[labelVolume]), &pv); err != nil {
		return fmt.Errorf("read the labels of volume %s: %w", name, err)
	}
	if options := maps.Clone(v.Options); provision.IsProvisionedVolume(&pv) && isShareable(v.Driver, options) {
		options["device"] = strings.TrimSuffix(options["device"], "/"+volume)
		if options["device"] == "" || options["device"] == v.Options["device"] {
			return fmt.Errorf("volume %s is not in a directory of its own", name)
		}
		erase := func(root string) error { return os.RemoveAll(filepath.Join(root, volume)) }
		if err := ev.withShareMounted(ctx, options, erase); err != nil {
			return err
		}
	}
	for _, helper := range []string{protectorName(name), accessHelperName(name)} {
		if err := ev.helpers.RemoveNamed(ctx, helper); err != nil {
			return err
		}
	}
	if err := ev.removeByName(ctx, name); err != nil {
		return err
	}
	return ev.bindings.Remove(&pv)
}

func (ev *engineVolumes) removeByName(ctx context.Context, name string) error {
	ctx, endCall := engine.BeginCall(ctx, engine.ChangeTimeout, "remove volume "+name)
	return endCall(engine.IgnoreNotFound(ev.engine.API().VolumeRemove(ctx, name, false)))
}

// mountOf returns the mount for a Docker volume, or for its subdirectory sub. A source that begins with
// imagePrefix is an image.
func (ev *engineVolumes) mountOf(source, sub string) (mount.Mount, error) {
	if image, ok := strings.CutPrefix(source, imagePrefix); ok {
		return mount.Mount{Type: mount.TypeImage, Source: image, ImageOptions: &mount.ImageOptions{Subpath: sub}}, nil
	}
	if sub != "" && versions.LessThan(ev.engine.API().ClientVersion(), minSubPathAPIVersion) {
		return mount.Mount{}, errors.New("subPath on a volume from a Docker volume driver " +
			"requires Docker Engine 26 or newer")
	}
	return mount.Mount{
		Type:          mount.TypeVolume,
		Source:        source,
		VolumeOptions: &mount.VolumeOptions{NoCopy: true, Subpath: sub},
	}, nil
}
