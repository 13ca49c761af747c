package volume

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// writeOnce is like writeProjection, but leaves a volume alone that has files. A container that mounts a subPath would
// otherwise lose its files with the next update.
func writeOnce(root string, files []runtime.File, options dockeropts.FileOptions) error {
	if _, err := os.Stat(filepath.Join(root, dataLink)); err == nil {
		return linkFiles(root) // a crash may have come before it
	}
	files, err := joinParts(files, options.Joined)
	if err != nil {
		return err
	}
	return swapData(root, func(next string) error {
		if err := writeFiles(next, files, fileOwners{group: -1}); err != nil {
			return err
		}
		return finishFiles(next, files, options)
	})
}

// joinParts returns the files with the parts of each large one joined. A file gets the mode of its last part.
func joinParts(files []runtime.File, joined map[string][]string) ([]runtime.File, error) {
	files = slices.Clone(files)
	for path, parts := range joined {
		whole := runtime.File{Path: path}
		for _, part := range parts {
			i := slices.IndexFunc(files, func(f runtime.File) bool { return f.Path == part })
			if i < 0 {
				return nil, fmt.Errorf("the part %q of file %q is missing", part, path)
			}
			whole.Mode, whole.Data = files[i].Mode, append(whole.Data, files[i].Data...)
			files = slices.Delete(files, i, i+1)
		}
		files = append(files, whole)
	}
	return files, nil
}

// finishFiles sets the owner of the files in dir, and adds the links. No link can lead a later write out of dir.
func finishFiles(dir string, files []runtime.File, options dockeropts.FileOptions) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	if options.UID != 0 || options.GID != 0 {
		for _, f := range files {
			err = errors.Join(err, root.Lchown(f.Path, int(options.UID), int(options.GID)))
		}
	}
	setMode := func(dir string) error { return root.Chmod(dir, fs.FileMode(dataDirMode)) } // overrides the umask
	for path, target := range options.Links {
		err = errors.Join(err, createDirs(root, filepath.Dir(path), setMode), root.Symlink(target, path))
	}
	return err
}
