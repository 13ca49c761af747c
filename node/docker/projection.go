package docker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/mount"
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
	// groupMayRead holds the mode bits added to each file when the Pod has an fsGroup.
	groupMayRead = 0o440
)

// holdsFiles reports whether an agent writes the files of a volume. Containers can only read them.
func holdsFiles(v *corev1.Volume) bool {
	return v.ConfigMap != nil || v.Secret != nil || v.DownwardAPI != nil || v.Projected != nil
}

// WriteFiles implements runtime.Runtime. All volumes except configMap volumes are stored on a tmpfs.
func (r *Runtime) WriteFiles(_ context.Context, p *corev1.Pod, volume string, files []runtime.File) error {
	dir, err := r.podDir(string(p.UID))
	if err != nil {
		return err
	}
	v := volumes{pod: p, dir: dir}
	if volume == runtime.AccountVolume {
		return r.writeAccount(p.UID, files)
	}
	declared := v.volume(volume)
	if declared == nil {
		return errNoVolume
	}
	var medium corev1.EmptyDirVolumeSource
	if declared.ConfigMap == nil {
		medium.Medium = corev1.StorageMediumMemory
	}
	root, err := v.emptyDir(volume, &medium)
	if err != nil {
		return err
	}
	group := -1
	if security := p.Spec.SecurityContext; security != nil && security.FSGroup != nil {
		group = int(*security.FSGroup)
		files = slices.Clone(files)
		for i := range files {
			files[i].Mode |= groupMayRead
		}
	}
	return project(root, files, group)
}

// files returns the root of a volume that WriteFiles has written.
func (v volumes) files(name string) (string, error) {
	root := filepath.Join(v.dir, volumesDir, name)
	if _, err := os.Stat(filepath.Join(root, dataLink)); err != nil {
		return "", runtime.ErrNoFiles
	}
	return root, nil
}

// project replaces the content of a volume with files. A reader sees either all of the old files or all of the new
// ones, because the visible names are links through ..data, which is swapped atomically. Unless group is negative, the
// files belong to that group.
func project(root string, files []runtime.File, group int) error {
	before, _ := os.Readlink(filepath.Join(root, dataLink))
	if before == "" || !holds(filepath.Join(root, before), files) {
		next, err := os.MkdirTemp(root, time.Now().UTC().Format(dataFormat))
		if err != nil {
			return err
		}
		if err := writeFiles(next, files, group); err != nil {
			return errors.Join(err, os.RemoveAll(next))
		}
		if err := replaceLink(root, filepath.Base(next)); err != nil {
			return errors.Join(err, os.RemoveAll(next))
		}
	}
	return linkFiles(root, files)
}

// holds reports whether a directory has exactly these files.
func holds(dir string, files []runtime.File) bool {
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
		if data, err := os.ReadFile(path); err != nil || !bytes.Equal(data, f.Data) {
			return false
		}
	}
	return true
}

func writeFiles(dir string, files []runtime.File, group int) error {
	for _, f := range files {
		if !filepath.IsLocal(f.Path) {
			return fmt.Errorf("the path %q leads out of the volume", f.Path)
		}
		path := filepath.Join(dir, f.Path)
		if err := os.MkdirAll(filepath.Dir(path), dataDirMode); err != nil {
			return err
		}
		if err := os.WriteFile(path, f.Data, 0o600); err != nil {
			return err
		}
		// Change the owner first, because chown can clear mode bits.
		if err := errors.Join(os.Lchown(path, -1, group), os.Chmod(path, f.Mode)); err != nil {
			return err
		}
	}
	return filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || !entry.IsDir() {
			return err
		}
		mode := os.FileMode(dataDirMode)
		if group >= 0 {
			mode |= os.ModeSetgid
		}
		return errors.Join(os.Lchown(path, -1, group), os.Chmod(path, mode))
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
func linkFiles(root string, files []runtime.File) error {
	shown := map[string]bool{}
	for _, f := range files {
		name, _, _ := strings.Cut(f.Path, "/")
		if shown[name] {
			continue
		}
		shown[name] = true
		link := filepath.Join(root, name)
		if _, err := os.Lstat(link); !errors.Is(err, fs.ErrNotExist) {
			continue // the link exists, or a container has a mount point here
		}
		if err := os.Symlink(filepath.Join(dataLink, name), link); err != nil {
			return err
		}
	}
	current, err := os.Readlink(filepath.Join(root, dataLink))
	if err != nil {
		return err
	}
	entries, err := os.ReadDir(root)
	for _, entry := range entries {
		old := strings.HasPrefix(entry.Name(), "..2") && entry.Name() != current
		stale := entry.Type() == fs.ModeSymlink && entry.Name() != dataLink && !shown[entry.Name()]
		if old || stale {
			err = errors.Join(err, os.RemoveAll(filepath.Join(root, entry.Name())))
		}
	}
	return err
}

// makeMountPoints creates the mount points for mounts nested inside volumes that WriteFiles wrote. The engine cannot,
// because those volumes are mounted read-only.
func (v volumes) makeMountPoints(mounts []mount.Mount) error {
	for _, outer := range mounts {
		if declared := v.volume(filepath.Base(outer.Source)); declared == nil || !holdsFiles(declared) ||
			outer.Source != filepath.Join(v.dir, volumesDir, declared.Name) {
			continue
		}
		for _, inner := range mounts {
			place, err := filepath.Rel(outer.Target, inner.Target)
			if err != nil || place == "." || !filepath.IsLocal(place) {
				continue
			}
			if err := makeMountPoint(outer.Source, place, inner.Source); err != nil {
				return fmt.Errorf("mount %s inside of volume %s: %w", inner.Target, filepath.Base(outer.Source), err)
			}
		}
	}
	return nil
}

// makeMountPoint creates a mount point in a volume, unless it exists: a directory or a file, to match the source.
func makeMountPoint(volume, place, source string) error {
	path := filepath.Join(volume, place)
	if _, err := os.Stat(path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if !filepath.IsAbs(source) { // a Docker volume
		return os.MkdirAll(path, dataDirMode)
	}
	info, err := os.Stat(source)
	if err != nil {
		return err
	}
	return makeTarget(path, info)
}
