package volume

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// BindSubPath mounts the file or directory at sub inside a volume on target, and returns target. A symbolic link that a
// container put into the volume cannot escape the volume. The path is opened below the volume's root, and the engine
// later mounts target instead of resolving the path again.
func BindSubPath(volume, sub, target string) (string, error) {
	root, err := os.OpenRoot(volume)
	if err != nil {
		return "", err
	}
	defer root.Close()
	f, err := root.Open(sub)
	if errors.Is(err, os.ErrNotExist) {
		if err = CreateSubPath(root, sub); err == nil {
			f, err = root.Open(sub)
		}
	}
	if err != nil {
		return "", err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return "", err
	}
	syscall.Unmount(target, syscall.MNT_DETACH) // left by a previous container instance, which keeps its own mount
	if err := createBindTarget(target, info); err != nil {
		return "", err
	}
	opened := fmt.Sprintf("/proc/self/fd/%d", f.Fd())
	if err := syscall.Mount(opened, target, "", syscall.MS_BIND|syscall.MS_REC, ""); err != nil {
		return "", fmt.Errorf("mount on %s: %w", target, err)
	}
	return target, nil
}

// CreateSubPath creates a directory in a volume, with its parents. As in Kubernetes, new directories get the mode of
// the volume's root, so anyone who may write to the volume may also write to them.
func CreateSubPath(root *os.Root, sub string) error {
	return createDirs(root, filepath.Clean(sub), func(dir string) error { return InheritMode(root, dir) })
}

// CreateDataFile creates an empty file in a volume, unless the path exists. Any user may write to it, because many
// images choose their user only when they start.
func CreateDataFile(volume, sub string) error {
	const mode = 0o666
	root, err := os.OpenRoot(volume)
	if err != nil {
		return err
	}
	defer root.Close()
	if err := CreateSubPath(root, filepath.Dir(sub)); err != nil {
		return err
	}
	file, err := root.OpenFile(sub, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if errors.Is(err, os.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return errors.Join(file.Chmod(mode), file.Close())
}

// PrepareForFile creates the directory in which a volume's file belongs, and reports whether the file exists.
func PrepareForFile(volume, sub string) (exists bool, _ error) {
	root, err := os.OpenRoot(volume)
	if err != nil {
		return false, err
	}
	defer root.Close()
	_, err = root.Stat(sub)
	if errors.Is(err, os.ErrNotExist) {
		return false, CreateSubPath(root, filepath.Dir(sub))
	}
	return err == nil, err
}

// InheritMode gives a directory the mode of the volume's root.
func InheritMode(root *os.Root, sub string) error {
	info, err := root.Stat(".")
	if err != nil {
		return err
	}
	dir, err := root.OpenFile(sub, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Chmod(info.Mode())
}

// createBindTarget creates the mount point for source: a directory for a directory, else a file.
func createBindTarget(path string, source os.FileInfo) error {
	// A previous container instance may have needed the other type: a missing key of a ConfigMap is mounted as a
	// directory.
	if old, err := os.Lstat(path); err == nil && old.IsDir() != source.IsDir() {
		if err := os.Remove(path); err != nil {
			return err
		}
	}
	if source.IsDir() {
		return os.MkdirAll(path, dirMode)
	}
	if err := os.MkdirAll(filepath.Dir(path), dirMode); err != nil {
		return err
	}
	return createFile(path, fileMode)
}

// ExpandSubPath returns a subPathExpr with its variables replaced from the container's environment. As in Kubernetes, a
// variable without a value is an error, because the path would be wrong.
func ExpandSubPath(expr string, env []string) (string, error) {
	var missing []string
	sub := runtime.Expand(expr, func(name string) (string, bool) {
		for _, pair := range env {
			if value, ok := strings.CutPrefix(pair, name+"="); ok && value != "" {
				return value, true
			}
		}
		missing = append(missing, name)
		return "", false
	})
	if len(missing) > 0 {
		return "", fmt.Errorf("missing value for %s: set it in the container's env", strings.Join(missing, ", "))
	}
	if !filepath.IsLocal(sub) {
		return "", errors.New(`path escapes from the volume: it must be a relative path without ".."`)
	}
	return sub, nil
}

// SubPathsDir returns the directory with the bind mounts of a Pod's subPaths.
func SubPathsDir(podDir string) string { return filepath.Join(podDir, subPathsDir) }

// BindTarget returns a path for BindSubPath. name must be unique within the container.
func (v Pod) BindTarget(container, name string) string {
	return filepath.Join(SubPathsDir(v.dir), container, name)
}

// MountSubPath mounts the subPath of a volume whose root is source on target, and returns target.
func (v Pod) MountSubPath(name, source, sub, target string) (string, error) {
	if isProjected(Declared(v.pod, name)) { // the visible name may be a mount point, which is updated in place
		if _, err := os.Stat(filepath.Join(source, dataLink, sub)); err == nil {
			sub = filepath.Join(dataLink, sub)
		}
	}
	return BindSubPath(source, sub, target)
}
