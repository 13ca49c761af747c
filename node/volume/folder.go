package volume

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// foldersDir, in the directory of a Pod, has a file for each container whose folders have been prepared.
const foldersDir = "folders"

// FilesOf returns the directory with the files of Git for a folder, or "" if it has none.
func (v Pod) FilesOf(folder dockeropts.Folder) (string, error) {
	if folder.Files == "" {
		return "", nil
	}
	root, err := v.projectedRoot(folder.Files)
	return filepath.Join(root, dataLink, dockeropts.FilesPath), err
}

// PrepareFoldersOnce calls prepare, unless that has succeeded for the container. Otherwise the restart of an old Pod
// would undo what a newer one has written to a folder that they share.
func (v Pod) PrepareFoldersOnce(container string, prepare func() error) error {
	marker := filepath.Join(v.dir, foldersDir, container)
	if _, err := os.Stat(marker); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if err := prepare(); err != nil {
		return err
	}
	if err := os.MkdirAll(filepath.Dir(marker), dirMode); err != nil {
		return err
	}
	return createFile(marker, fileMode)
}

// FirstData returns the first path below a directory that the directory gitFiles lacks, or "". gitFiles may be "".
// If dir is a file with content, the result is its name.
func FirstData(dir, gitFiles string) (first string) {
	if dir == "" {
		return ""
	}
	if info, err := os.Stat(dir); err == nil && info.Mode().IsRegular() && info.Size() > 0 {
		return info.Name()
	}
	_ = fs.WalkDir(os.DirFS(dir), ".", func(name string, _ fs.DirEntry, err error) error {
		if err != nil || name == "." || strings.HasPrefix(name, ownPrefix) {
			return nil
		}
		if _, err := os.Lstat(filepath.Join(gitFiles, name)); gitFiles != "" && err == nil {
			return nil
		}
		first = name
		return fs.SkipAll
	})
	return first
}
