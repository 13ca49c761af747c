package volume

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Names in the root of a volume, the same as the kubelet's. Programs watch ..data to detect new content.
const (
	dataLink   = "..data"
	nextLink   = "..data_tmp"
	dataFormat = "..2006_01_02_15_04_05."
)

const (
	dataDirMode = 0o755
	// groupReadMode holds the mode bits added to each file when the Pod has an fsGroup.
	groupReadMode = 0o440
	// tokenMode is the mode of a token that has an owner, as in Kubernetes.
	tokenMode = 0o600
)

// isProjected reports whether an agent writes the files of a volume. Containers can only read them.
func isProjected(v *corev1.Volume) bool {
	return v.ConfigMap != nil || v.Secret != nil || v.DownwardAPI != nil || v.Projected != nil
}

// fileOwners says who owns the files of a volume.
type fileOwners struct {
	group int      // GID of all files; negative means root
	user  int      // UID of the files at paths; all other files belong to root
	paths []string // relative to the volume
}

// userOf returns the owner of a file, -1 for the default.
func (o fileOwners) userOf(path string) int {
	if slices.Contains(o.paths, path) {
		return o.user
	}
	return -1
}

// tokensOf returns the paths of the tokens in a volume, and the user that owns them. As in Kubernetes, tokens have an
// owner only if all containers of the Pod have the same runAsUser.
func tokensOf(p *corev1.Pod, v *corev1.Volume) (paths []string, user int) {
	if v.Projected == nil {
		return nil, 0
	}
	for i, c := range slices.Concat(p.Spec.InitContainers, p.Spec.Containers) {
		id := RunAsUser(p, &c)
		if id == nil || i > 0 && int(*id) != user {
			return nil, 0
		}
		user = int(*id)
	}
	for _, source := range v.Projected.Sources {
		if token := source.ServiceAccountToken; token != nil {
			paths = append(paths, filepath.Clean(token.Path))
		}
	}
	return paths, user
}

// projectedRoot returns the root of a volume that WriteFiles has written.
func (v Pod) projectedRoot(name string) (string, error) {
	root := filepath.Join(v.dir, volumesDir, name)
	if _, err := os.Stat(filepath.Join(root, dataLink)); err != nil {
		return "", runtime.ErrNoFiles
	}
	return root, nil
}

// writeProjection replaces the content of a volume with files. A reader sees either all of the old files or all of the
// new ones, because the visible names are links through ..data, which is swapped atomically. Unless group is negative,
// the files belong to that group.
func writeProjection(root string, files []runtime.File, group int) error {
	return writeOwnedProjection(root, files, fileOwners{group: group})
}

// writeOwnedProjection is like writeProjection, for files that may belong to a user.
func writeOwnedProjection(root string, files []runtime.File, o fileOwners) error {
	before, _ := os.Readlink(filepath.Join(root, dataLink))
	if before == "" || !hasFiles(filepath.Join(root, before), files, o) {
		return swapData(root, func(next string) error { return writeFiles(next, files, o) })
	}
	return linkFiles(root)
}

// swapData lets fill write a new directory, and then makes that directory the content of a volume.
func swapData(root string, fill func(dir string) error) error {
	next, err := os.MkdirTemp(root, time.Now().UTC().Format(dataFormat))
	if err != nil {
		return err
	}
	if err = fill(next); err == nil {
		err = replaceLink(root, filepath.Base(next))
	}
	if err != nil {
		return errors.Join(err, os.RemoveAll(next))
	}
	return linkFiles(root)
}

// hasFiles reports whether a directory has exactly these files.
func hasFiles(dir string, files []runtime.File, o fileOwners) bool {
	count := 0
	err := filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			count++
		}
		return err
	})
	if err != nil || count != len(files) {
		return false
	}
	for _, f := range files {
		path := filepath.Join(dir, f.Path)
		info, err := os.Lstat(path)
		if err != nil || info.Mode() != f.Mode || info.Size() != int64(len(f.Data)) {
			return false
		}
		if user := o.userOf(f.Path); user >= 0 && OwnerOf(info) != user {
			return false
		}
		if data, err := os.ReadFile(path); err != nil || !bytes.Equal(data, f.Data) {
			return false
		}
	}
	return true
}

func writeFiles(dir string, files []runtime.File, o fileOwners) error {
	for _, f := range files {
		if !filepath.IsLocal(f.Path) {
			return fmt.Errorf("path %q escapes from the volume", f.Path)
		}
		path := filepath.Join(dir, f.Path)
		if err := os.MkdirAll(filepath.Dir(path), dataDirMode); err != nil {
			return err
		}
		if err := os.WriteFile(path, f.Data, 0o600); err != nil {
			return err
		}
		// Change the owner first, because chown can clear mode bits.
		if err := errors.Join(os.Lchown(path, o.userOf(f.Path), o.group), os.Chmod(path, f.Mode)); err != nil {
			return err
		}
	}
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		mode := os.FileMode(dataDirMode)
		if o.group >= 0 {
			mode |= os.ModeSetgid
		}
		return errors.Join(os.Lchown(path, -1, o.group), os.Chmod(path, mode))
	})
}

// replaceLink atomically points ..data at another directory.
func replaceLink(root, to string) error {
	next := filepath.Join(root, nextLink)
	if err := os.Remove(next); err != nil && !errors.Is(err, fs.ErrNotExist) { // left by an agent that was killed
		return err
	}
	if err := os.Symlink(to, next); err != nil {
		return err
	}
	return os.Rename(next, filepath.Join(root, dataLink))
}

// linkFiles creates the symlinks through which containers see the files, and removes stale links and old directories.
func linkFiles(root string) error {
	if err := linkDir(root, ".", root); err != nil {
		return err
	}
	current, err := os.Readlink(filepath.Join(root, dataLink))
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(root)
	for _, entry := range entries {
		if strings.HasPrefix(entry.Name(), "..2") && entry.Name() != current {
			err = errors.Join(err, os.RemoveAll(filepath.Join(root, entry.Name())))
		}
	}
	return err
}

// linkDir makes dir mirror the directory at path below ..data. The entries of dir are symlinks, except for mount points
// and the directories that lead to them: see CreateProjectedMountPoint.
func linkDir(root, path, dir string) error {
	data := filepath.Join(root, dataLink, path)
	wanted, _ := os.ReadDir(data) // the directory may exist only for a mount point
	for _, entry := range wanted {
		target, err := filepath.Rel(filepath.Join(root, path), filepath.Join(data, entry.Name()))
		if err == nil {
			err = os.Symlink(target, filepath.Join(dir, entry.Name()))
		}
		if err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	existing, err := os.ReadDir(dir)
	for _, entry := range existing {
		name := entry.Name()
		switch _, statErr := os.Lstat(filepath.Join(data, name)); {
		case path == "." && strings.HasPrefix(name, ".."):
		case entry.IsDir():
			err = errors.Join(err, linkDir(root, filepath.Join(path, name), filepath.Join(dir, name)))
		case entry.Type().IsRegular():
			err = errors.Join(err, copyInPlace(filepath.Join(data, name), filepath.Join(dir, name)))
		case statErr != nil:
			err = errors.Join(err, os.Remove(filepath.Join(dir, name)))
		}
	}
	return err
}
