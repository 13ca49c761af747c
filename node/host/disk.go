package host

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"path/filepath"
	"syscall"
	"time"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// DiskAt measures the file system that holds a path.
func DiskAt(path string) (runtime.Disk, error) {
	var fsStat syscall.Statfs_t
	var file syscall.Stat_t
	err := cmp.Or(syscall.Statfs(path, &fsStat), syscall.Stat(path, &file))
	return runtime.Disk{
		Device: file.Dev,
		Space:  runtime.Share{Free: fsStat.Bavail * uint64(fsStat.Bsize), Total: fsStat.Blocks * uint64(fsStat.Bsize)},
		Inodes: runtime.Share{Free: fsStat.Ffree, Total: fsStat.Files},
	}, err
}

// statBlock is the unit in which stat counts the space that a file takes.
const statBlock = 512

// errTooManyFiles means that a scan has stopped at its limit.
var errTooManyFiles = errors.New("too many files")

// HasChangedSince reports whether a file at or below a path has been written, created or removed since a time. It
// ignores changes of owner and mode, which entrypoints make on every start. It fails if the first maxFiles are
// unchanged and there are more.
func HasChangedSince(ctx context.Context, path string, since time.Time, maxFiles int) (changed bool, err error) {
	root, err := filepath.EvalSymlinks(path)
	if err != nil {
		return false, err
	}
	err = filepath.WalkDir(root, func(_ string, entry fs.DirEntry, err error) error {
		if err := cmp.Or(err, context.Cause(ctx)); err != nil {
			return err
		}
		maxFiles--
		if maxFiles < 0 {
			return errTooManyFiles
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		holdsData := info.IsDir() || info.Mode().IsRegular()
		isDisk := info.Mode().Type() == fs.ModeDevice // its time does not show writes
		if isDisk || holdsData && !info.ModTime().Before(since) {
			changed = true
			return fs.SkipAll
		}
		return nil
	})
	return changed, err
}

// DirUsage measures the files in a directory, and returns the device that they are on. It counts hard-linked files
// once, and stays on the directory's file system.
func DirUsage(ctx context.Context, dir string) (total runtime.Footprint, device uint64, err error) {
	type inode struct{ device, number uint64 }
	counted := map[inode]bool{}
	err = filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil {
			err = context.Cause(ctx)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil // it was removed meanwhile, or never created
		}
		if err != nil {
			return err
		}
		info, err := entry.Info()
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		if err != nil {
			return err
		}
		stat := info.Sys().(*syscall.Stat_t)
		if path == dir {
			device = stat.Dev
		}
		if stat.Dev != device {
			if entry.IsDir() {
				return fs.SkipDir
			}
			return nil
		}
		if !entry.IsDir() && stat.Nlink > 1 {
			id := inode{stat.Dev, stat.Ino}
			if counted[id] {
				return nil
			}
			counted[id] = true
		}
		total = total.Plus(runtime.Footprint{Bytes: stat.Blocks * statBlock, Inodes: 1})
		return nil
	})
	return total, device, err
}
