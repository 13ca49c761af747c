package docker

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/docker/docker/api/types/mount"
	"golang.org/x/sys/unix"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// accountsDir returns the directory with the runtime.AccountVolume of every Pod. It lies beside the engine's socket,
// usually in /run, which is in memory already. So a Pod needs no mount of its own and no disk space for its token, and
// its token is still renewed after the data directory was lost.
func (r *Runtime) accountsDir() string {
	dir := "/run"
	if socket, ok := strings.CutPrefix(r.cli().DaemonHost(), "unix://"); ok && filepath.IsAbs(socket) {
		dir = filepath.Dir(socket)
	}
	return filepath.Join(dir, "mainstay-tokens-"+r.config.Cluster)
}

// accountDir returns the root of a Pod's runtime.AccountVolume. podDir must have accepted the uid.
func (r *Runtime) accountDir(uid types.UID) string {
	return filepath.Join(r.accountsDir(), string(uid))
}

// writeAccount creates a Pod's runtime.AccountVolume, and replaces its content unless there are no files.
func (r *Runtime) writeAccount(uid types.UID, files []runtime.File) error {
	if err := r.makeAccountsDir(); err != nil {
		return err
	}
	root := r.accountDir(uid)
	if err := os.MkdirAll(root, dataDirMode); err != nil {
		return err
	}
	if err := os.Chmod(root, dataDirMode); err != nil || len(files) == 0 { // despite the umask
		return err
	}
	return project(root, files, -1)
}

// makeAccountsDir creates accountsDir, which only root may enter. It mounts a tmpfs there unless it is on one.
func (r *Runtime) makeAccountsDir() error {
	dir := r.accountsDir()
	defer r.pods.lock(dir)()
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	var fs unix.Statfs_t
	if err := unix.Statfs(dir, &fs); err != nil || fs.Type == unix.TMPFS_MAGIC {
		return os.NewSyscallError("statfs "+dir, err)
	}
	err := syscall.Mount("tmpfs", dir, "tmpfs", syscall.MS_NOSUID|syscall.MS_NODEV, "mode=0700")
	return os.NewSyscallError("mount tmpfs on "+dir, err)
}

// removeAccounts removes the tokens of all Pods, and their directory.
func (r *Runtime) removeAccounts() error {
	dir := r.accountsDir()
	if isMountPoint(dir) {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil && !errors.Is(err, syscall.EINVAL) {
			return os.NewSyscallError("unmount "+dir, err)
		}
	}
	return os.RemoveAll(dir)
}

// accountMount returns the mount of the volume that writeAccount has created.
func (r *Runtime) accountMount(uid types.UID) mount.Mount {
	return mount.Mount{
		Type:        mount.TypeBind,
		Source:      r.accountDir(uid),
		Target:      runtime.AccountPath,
		ReadOnly:    true,
		BindOptions: &mount.BindOptions{ReadOnlyNonRecursive: true},
	}
}
