package docker

import (
	"context"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/docker/docker/api/types/mount"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/volume"
)

// maxPasswdBytes bounds what is read of an image's /etc/passwd.
const maxPasswdBytes = 1 << 20

// withOwnMounts returns cfg without the volumeMounts that its folders replace.
func withOwnMounts(cfg runtime.ContainerConfig) runtime.ContainerConfig {
	if len(cfg.Options.Folders) > 0 {
		c := *cfg.Container
		c.VolumeMounts = cfg.Options.OwnMounts(&c)
		cfg.Container = &c
	}
	return cfg
}

// prepareFolders applies the option folders. mounts has one entry for each of the container's volumeMounts.
func (mt *mounter) prepareFolders(
	ctx context.Context, v volume.Pod, cfg runtime.ContainerConfig, mounts []mount.Mount,
) error {
	if len(cfg.Options.Folders) == 0 {
		return nil
	}
	defer mt.rescuer.locks.Lock("folders/" + cfg.Pod.Namespace)() // folders may be nested, on any volume
	return v.PrepareFoldersOnce(cfg.Container.Name, func() error {
		for i, m := range mounts {
			folder, ok := cfg.Options.Folders[m.Target]
			if !ok {
				continue
			}
			name := cfg.Container.VolumeMounts[i].Name
			f := folderMount{mounter: mt, cfg: cfg, Mount: m}
			f.isHostPath = volume.Declared(cfg.Pod, name).HostPath != nil
			if err := f.prepare(ctx, v, folder); err != nil {
				return &runtime.MountError{Volume: name, Err: fmt.Errorf("prepare the folder %s: %w", m.Target, err)}
			}
		}
		return nil
	})
}

// folderMount is a mount that the option folders names.
type folderMount struct {
	*mounter
	mount.Mount
	cfg        runtime.ContainerConfig
	isHostPath bool
}

func (f folderMount) prepare(ctx context.Context, v volume.Pod, folder dockeropts.Folder) error {
	files, err := v.FilesOf(folder)
	if err != nil {
		return err
	}
	if info, err := os.Stat(f.Source); files == "" && (f.Type != mount.TypeBind || err == nil && !info.IsDir()) {
		return nil // a file of the node, or a volume that only the engine can mount
	}
	checkout, err := volume.OpenCheckout(f.Source)
	if err != nil {
		return err
	}
	defer checkout.Close()
	// A directory of the node that has files is somebody else's.
	if checkout.BelongsToRoot() && !f.ReadOnly && !(f.isHostPath && volume.FirstData(f.Source, "") != "") {
		if err := f.giveToUser(ctx, checkout); err != nil {
			return err
		}
	}
	err = checkout.Update(files, folder.Except, time.Now())
	if len(checkout.Saved) > 0 && f.cfg.OnSaved != nil {
		f.cfg.OnSaved(f.Target, checkout.Saved)
	}
	return err
}

// giveToUser makes the container's user the owner of a folder, unless that is root.
func (f folderMount) giveToUser(ctx context.Context, checkout *volume.Checkout) error {
	user := f.cfg.Options.User
	if id := volume.RunAsUser(f.cfg.Pod, f.cfg.Container); id != nil {
		user = fmt.Sprint(*id)
	}
	if user == "" {
		image, err := imageConfigOf(ctx, f.engine, f.cfg)
		if err != nil {
			return err
		}
		user = image.user
	}
	name, group, _ := strings.Cut(user, ":")
	uid, gid := parseID(name), parseID(group)
	if uid < 0 && name != "" && name != "root" {
		err := f.withImageDir(ctx, f.cfg, "/etc", func(dir string) error {
			uid = lookUpUser(dir, name)
			return nil
		})
		if err != nil {
			return fmt.Errorf("look up user %s in the image: %w", name, err)
		}
	}
	if uid <= 0 {
		return nil // The engine reports an unknown user.
	}
	return checkout.GiveTo(uid, gid)
}

// parseID returns a user's or a group's number, or -1.
func parseID(text string) int {
	id, err := strconv.ParseUint(text, 10, 31)
	if err != nil {
		return -1
	}
	return int(id)
}

// lookUpUser returns the number of a user in the file passwd of a directory, or -1.
func lookUpUser(etc, name string) int {
	root, err := os.OpenRoot(etc)
	if err != nil {
		return -1
	}
	defer root.Close()
	text, _ := volume.ReadRegular(root, "passwd", maxPasswdBytes)
	for line := range strings.Lines(string(text)) {
		if fields := strings.Split(line, ":"); len(fields) > 2 && fields[0] == name {
			return parseID(fields[2])
		}
	}
	return -1
}
