package docker

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const subPathsDir = "subpaths" // in the directory of a Pod

// subPathError returns err with the subPath as written in the spec. The expanded path may contain a Secret's value, so
// it is removed from err.
func subPathError(m *corev1.VolumeMount, err error) error {
	if m.SubPathExpr == "" {
		return &runtime.ConfigError{Err: fmt.Errorf("volume %s: subPath %q: %w", m.Name, m.SubPath, err)}
	}
	if failed := new(fs.PathError); errors.As(err, &failed) {
		err = failed.Err
	}
	return &runtime.ConfigError{Err: fmt.Errorf("volume %s: subPathExpr %q: %w", m.Name, m.SubPathExpr, err)}
}

// bindSubPath mounts the file or directory at sub inside a volume on target, and returns target. A symbolic link that a
// container put into the volume cannot lead out of it: the path is opened below the volume's root, and the engine later
// mounts target instead of resolving the path again.
func bindSubPath(volume, sub, target string) (string, error) {
	root, err := os.OpenRoot(volume)
	if err != nil {
		return "", err
	}
	defer root.Close()
	f, err := root.Open(sub)
	if errors.Is(err, os.ErrNotExist) {
		if err = makeSubPath(root, sub); err == nil {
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
	syscall.Unmount(target, syscall.MNT_DETACH) // left by an earlier attempt, whose container keeps its own mount
	if err := makeTarget(target, info); err != nil {
		return "", err
	}
	opened := fmt.Sprintf("/proc/self/fd/%d", f.Fd())
	if err := syscall.Mount(opened, target, "", syscall.MS_BIND|syscall.MS_REC, ""); err != nil {
		return "", fmt.Errorf("mount on %s: %w", target, err)
	}
	return target, nil
}

// makeSubPath creates a directory in a volume. As in Kubernetes, it gets the mode of the volume's root: anyone who may
// write to the volume may also write to the directory.
func makeSubPath(root *os.Root, sub string) error {
	info, err := root.Stat(".")
	if err != nil {
		return err
	}
	if err := root.MkdirAll(sub, 0o755); err != nil {
		return err
	}
	dir, err := root.OpenFile(sub, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return err
	}
	defer dir.Close()
	return dir.Chmod(info.Mode())
}

// makeTarget creates the mount point for source: a directory for a directory, else a file.
func makeTarget(path string, source os.FileInfo) error {
	if source.IsDir() {
		return os.MkdirAll(path, dirMode)
	}
	if err := os.MkdirAll(filepath.Dir(path), dirMode); err != nil {
		return err
	}
	return createFile(path, fileMode)
}

// expandSubPath returns a subPathExpr with its variables replaced from the container's environment. As in Kubernetes, a
// variable without a value is an error, because the path would be wrong.
func expandSubPath(expr string, env []string) (string, error) {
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
