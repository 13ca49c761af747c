package docker

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/docker/docker/api/types/container"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
)

// withDataPath calls do with the path of a volume's data on this host. source is either that path or the name of a
// Docker volume. If bindable is false, the path is in another mount namespace, and cannot be the source of a mount.
func (ev *engineVolumes) withDataPath(
	ctx context.Context, source string, do func(path string, bindable bool) error,
) error {
	if filepath.IsAbs(source) {
		return do(source, true)
	}
	v, err := ev.engine.InspectVolume(ctx, source)
	switch {
	case err != nil:
		return err
	case v == nil:
		return fmt.Errorf("volume %s: %w", source, os.ErrNotExist)
	case isPrunable(v):
		return do(v.Mountpoint, true)
	case isShareable(v.Driver, v.Options):
		return ev.withShareMounted(ctx, v.Options, func(root string) error { return do(root, true) })
	}
	return ev.withHelperMount(ctx, source, func(path string) error { return do(path, false) })
}

func accessHelperName(volume string) string { return volume + "_open" }

// withHelperMount calls do with the path of a Docker volume in a helper. Only the engine can mount a plugin's volumes.
func (ev *engineVolumes) withHelperMount(ctx context.Context, volume string, do func(path string) error) error {
	name := accessHelperName(volume)
	defer ev.locks.Lock(name)()
	id, err := ev.helpers.Start(ctx, name, volume, container.RestartPolicyDisabled)
	if err != nil {
		return err
	}
	c, err := ev.engine.Inspect(ctx, id)
	if err == nil {
		err = do(helperMountOf(c.State.Pid))
	}
	return errors.Join(err, ev.helpers.Discard(ctx, id))
}

// withShareMounted temporarily mounts the share that the local driver's options describe, and calls do with the mount
// point. Like the engine, it uses no mount helper programs.
func (ev *engineVolumes) withShareMounted(
	ctx context.Context, options map[string]string, do func(root string) error,
) error {
	if err := os.MkdirAll(ev.dataDir, dirMode); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(ev.dataDir, "share-")
	if err != nil {
		return err
	}
	defer os.Remove(dir)
	ctx, cancel := engine.WithTimeout(ctx, engine.ChangeTimeout, "mount "+options["device"])
	defer cancel()
	flags, err := resolveServer(ctx, options["o"])
	if err != nil {
		return err
	}
	args := []string{"-i", "-t", options["type"], options["device"], dir}
	if flags != "" {
		args = append(args, "-o", flags)
	}
	if out, err := exec.CommandContext(ctx, "mount", args...).CombinedOutput(); err != nil {
		return fmt.Errorf("mount %s: %w: %s", options["device"], engine.CauseOr(ctx, err),
			strings.TrimSpace(string(out)))
	}
	return errors.Join(do(dir), syscall.Unmount(dir, 0))
}

// resolveServer resolves the server name in mount options to an address, because the kernel cannot resolve names.
func resolveServer(ctx context.Context, options string) (string, error) {
	all := strings.Split(options, ",")
	for i, option := range all {
		server, isAddr := strings.CutPrefix(option, "addr=")
		if !isAddr || net.ParseIP(server) != nil {
			continue
		}
		found, err := net.DefaultResolver.LookupNetIP(ctx, "ip", server)
		if err != nil {
			return "", err
		}
		all[i] = "addr=" + found[0].Unmap().String()
	}
	return strings.Join(all, ","), nil
}

// mkdirWorldWritable creates a world-writable directory, unless it exists.
func mkdirWorldWritable(root, name string) error {
	path := filepath.Join(root, name)
	if err := os.Mkdir(path, 0o777); errors.Is(err, os.ErrExist) {
		return nil
	} else if err != nil {
		return err
	}
	return os.Chmod(path, 0o777)
}
