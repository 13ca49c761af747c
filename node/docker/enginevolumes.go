package docker

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	cerrdefs "github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/versions"
	enginevolume "github.com/docker/docker/api/types/volume"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/object"
)

const (
	labelVolume = "mainstay.dev/volume" // on Docker volumes: the PersistentVolume as JSON, without options
	localDriver = "local"
	// driverParameter is the parameter of a StorageClass that names the driver; all others are the driver's options.
	driverParameter = "driver"
	// subPathVersion is the first version of the engine's API that can mount a subdirectory of a volume.
	subPathVersion = "1.45"
)

// sharedTypes lists the file system types where several volumes can share one export, each in its own directory.
var sharedTypes = []string{"nfs", "nfs4", "cifs", "smb3", "ceph", "none"}

// engineName returns the name of the engine's volume for a PersistentVolume.
func engineName(volume string) string { return "ms_" + volume }

// engineVolume creates the Docker volume for a PersistentVolume unless it exists, and returns its name. The engine
// mounts it when a container starts. If the option "device" names a directory that volumes can share, each volume gets
// a directory of its own in it.
func (r *Runtime) engineVolume(ctx context.Context, pv *corev1.PersistentVolume) (string, error) {
	name := engineName(pv.Name)
	driver, options := driverOptions(pv)
	if !object.MadeVolume(pv) { // Git can change the options, but Docker volumes are immutable
		name += fmt.Sprintf("_%.6x", sha256.Sum256([]byte(options["device"]+" "+options["o"])))
	}
	switch present, err := r.inspectVolume(ctx, name); {
	case err != nil:
		return "", err
	case present != nil:
		return name, r.checkOwner(present)
	}
	if pv.Annotations[object.MadeAnnotation] == "true" && options["device"] == "" { // the data was on the engine
		return "", fmt.Errorf("the data of volume %s is not on this node any more: bring back the engine's volume %s, "+
			"or delete the volume by a commit with a line Delete-Volume", pv.Name, name)
	}
	if object.MadeVolume(pv) && shared(driver, options) {
		if err := r.onShare(ctx, options, func(root string) error { return makePublic(root, pv.Name) }); err != nil {
			return "", err
		}
		options["device"] = strings.TrimSuffix(options["device"], "/") + "/" + pv.Name
	}
	described := pv.DeepCopy()
	described.Spec.MountOptions = nil
	if described.Spec.CSI != nil {
		described.Spec.CSI.VolumeAttributes = nil // they may hold a password
	}
	raw, err := json.Marshal(described)
	if err != nil {
		return "", err
	}
	ctx, cancel := within(ctx, changeTimeout, "create volume "+name)
	defer cancel()
	created, err := r.cli().VolumeCreate(ctx, enginevolume.CreateOptions{
		Name:       name,
		Driver:     driver,
		DriverOpts: options,
		Labels:     map[string]string{labelCluster: r.config.Cluster, labelVolume: string(raw)},
	})
	if err != nil {
		return "", fmt.Errorf("create volume %s with driver %s: %w", name, driver, because(ctx, err))
	}
	return name, r.checkOwner(&created)
}

// checkOwner returns an error if a Docker volume was not created for this cluster.
func (r *Runtime) checkOwner(v *enginevolume.Volume) error {
	if v.Labels[labelCluster] != r.config.Cluster {
		return fmt.Errorf("the engine has a volume %s that is not Mainstay's: remove or rename it", v.Name)
	}
	return nil
}

// inspectVolume returns a Docker volume, or nil if it does not exist.
func (r *Runtime) inspectVolume(ctx context.Context, name string) (*enginevolume.Volume, error) {
	ctx, cancel := within(ctx, readTimeout, "inspect volume "+name)
	defer cancel()
	v, err := r.cli().VolumeInspect(ctx, name)
	if cerrdefs.IsNotFound(err) {
		return nil, nil
	}
	if err != nil {
		return nil, fmt.Errorf("inspect volume %s: %w", name, because(ctx, err))
	}
	return &v, nil
}

// driverOptions returns the driver of a PersistentVolume and its options.
func driverOptions(pv *corev1.PersistentVolume) (driver string, options map[string]string) {
	driver, options = localDriver, map[string]string{}
	more := strings.Join(pv.Spec.MountOptions, ",")
	if nfs := pv.Spec.NFS; nfs != nil {
		options["type"], options["device"] = "nfs", ":"+nfs.Path
		options["o"] = "addr=" + nfs.Server
		if !strings.Contains(more, "vers=") {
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
	if more != "" {
		options["o"] = strings.TrimPrefix(options["o"]+","+more, ",")
	}
	return driver, options
}

// shared reports whether the option "device" names a directory that many volumes can share.
func shared(driver string, options map[string]string) bool {
	return driver == localDriver && options["device"] != "" && slices.Contains(sharedTypes, options["type"])
}

// onShare temporarily mounts the share that the local driver's options describe, and calls do with the mount point.
// Like the engine, it uses no mount helper programs.
func (r *Runtime) onShare(ctx context.Context, options map[string]string, do func(root string) error) error {
	if err := os.MkdirAll(r.config.DataDir, dirMode); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(r.config.DataDir, "share-")
	if err != nil {
		return err
	}
	defer os.Remove(dir)
	ctx, cancel := within(ctx, changeTimeout, "mount "+options["device"])
	defer cancel()
	flags, err := withAddress(ctx, options["o"])
	if err != nil {
		return err
	}
	args := []string{"-i", "-t", options["type"], options["device"], dir}
	if flags != "" {
		args = append(args, "-o", flags)
	}
	if out, err := exec.CommandContext(ctx, "mount", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("mount %s: %w: %s", options["device"], because(ctx, err), strings.TrimSpace(string(out)))
	}
	return errors.Join(do(dir), syscall.Unmount(dir, 0))
}

// withAddress resolves the server name in mount options to an address, because the kernel cannot resolve names.
func withAddress(ctx context.Context, options string) (string, error) {
	all := strings.Split(options, ",")
	for i, option := range all {
		host, named := strings.CutPrefix(option, "addr=")
		if !named || net.ParseIP(host) != nil {
			continue
		}
		found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", host)
		if err != nil {
			return "", err
		}
		all[i] = "addr=" + found[0].Unmap().String()
	}
	return strings.Join(all, ","), nil
}

// makePublic creates a world-writable directory, unless it exists.
func makePublic(root, name string) error {
	path := filepath.Join(root, name)
	if err := os.Mkdir(path, publicDirMode); errors.Is(err, os.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	return os.Chmod(path, publicDirMode)
}

// listEngineVolumes returns the cluster's Docker volumes by name, each with the PersistentVolume that it was made for.
func (r *Runtime) listEngineVolumes(ctx context.Context) (map[string]*corev1.PersistentVolume, error) {
	ctx, cancel := within(ctx, readTimeout, "list volumes")
	defer cancel()
	list, err := r.cli().VolumeList(ctx, enginevolume.ListOptions{Filters: r.ours()})
	if err != nil {
		return nil, fmt.Errorf("list volumes: %w", because(ctx, err))
	}
	all := map[string]*corev1.PersistentVolume{}
	for _, v := range list.Volumes {
		var pv corev1.PersistentVolume
		if json.Unmarshal([]byte(v.Labels[labelVolume]), &pv) == nil {
			all[v.Name] = &pv
		}
	}
	return all, nil
}

// engineVolumes returns the PersistentVolumes that Mainstay provisioned with Docker volume drivers.
func (r *Runtime) engineVolumes(ctx context.Context) (made []corev1.PersistentVolume, err error) {
	all, err := r.listEngineVolumes(ctx)
	for _, name := range slices.Sorted(maps.Keys(all)) {
		if object.MadeVolume(all[name]) {
			made = append(made, *all[name])
		}
	}
	return made, err
}

// forgetShares removes the Docker volumes for the shares that Git declares. The data on the shares stays.
func (r *Runtime) forgetShares(ctx context.Context) error {
	all, err := r.listEngineVolumes(ctx)
	for name, pv := range all {
		if pv.Spec.NFS != nil {
			err = errors.Join(err, r.removeEngineVolume(ctx, name))
		}
	}
	return err
}

// eraseEngineVolume removes the engine's volume for a PersistentVolume that Mainstay provisioned, and its directory on
// a share. The data of volumes that Git declares is never erased.
func (r *Runtime) eraseEngineVolume(ctx context.Context, volume string) error {
	name := engineName(volume)
	v, err := r.inspectVolume(ctx, name)
	if v == nil || err != nil || r.checkOwner(v) != nil {
		return err
	}
	var pv corev1.PersistentVolume
	if err := json.Unmarshal([]byte(v.Labels[labelVolume]), &pv); err != nil {
		return fmt.Errorf("read the labels of volume %s: %w", name, err)
	}
	if options := maps.Clone(v.Options); object.MadeVolume(&pv) && shared(v.Driver, options) {
		options["device"] = strings.TrimSuffix(options["device"], "/"+volume)
		if options["device"] == "" || options["device"] == v.Options["device"] {
			return fmt.Errorf("volume %s is not in a directory of its own", name)
		}
		erase := func(root string) error { return os.RemoveAll(filepath.Join(root, volume)) }
		if err := r.onShare(ctx, options, erase); err != nil {
			return err
		}
	}
	return r.removeEngineVolume(ctx, name)
}

func (r *Runtime) removeEngineVolume(ctx context.Context, name string) error {
	ctx, cancel := within(ctx, changeTimeout, "remove volume "+name)
	defer cancel()
	if err := r.cli().VolumeRemove(ctx, name, false); err != nil && !cerrdefs.IsNotFound(err) {
		return fmt.Errorf("remove volume %s: %w", name, because(ctx, err))
	}
	return nil
}

// engineMount returns the mount for a Docker volume, or of the directory sub in it. A source that begins with
// imagePrefix is an image.
func (r *Runtime) engineMount(source, sub string) (mount.Mount, error) {
	if image, ok := strings.CutPrefix(source, imagePrefix); ok {
		return mount.Mount{Type: mount.TypeImage, Source: image, ImageOptions: &mount.ImageOptions{Subpath: sub}}, nil
	}
	if sub != "" && versions.LessThan(r.cli().ClientVersion(), subPathVersion) {
		return mount.Mount{}, errors.New("a volume of a Docker driver needs Docker Engine 26 or newer for this")
	}
	return mount.Mount{
		Type:          mount.TypeVolume,
		Source:        source,
		VolumeOptions: &mount.VolumeOptions{NoCopy: true, Subpath: sub},
	}, nil
}
