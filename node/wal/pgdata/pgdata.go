// Package pgdata reads the control file and the write-ahead log (WAL) of a PostgreSQL data directory, and extends that
// log after a restore. It never talks to the server, and trusts no file: a container writes them. Start at Open.
package pgdata

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"syscall"
)

const (
	walDir = "pg_wal"
	// These bound the search for a data directory, since a volume may have millions of uploads.
	maxEntries     = 2000
	maxDirectories = 200
	maxDepth       = 4
)

// ErrNotFound means that a volume has no data directory.
var ErrNotFound = errors.New("the volume has no PostgreSQL database")

// Unsupported says why a backup of a database cannot be rolled forward.
type Unsupported string

func (u Unsupported) Error() string { return string(u) }

const errMinimal = Unsupported("wal_level is minimal")

// Dir is an open data directory. It is not safe for concurrent use.
type Dir struct {
	Control // as of the last Refresh
	// HasOtherFiles means that the volume has files outside the data directory. The log says nothing about them.
	HasOtherFiles bool

	root *os.Root
	held []*os.File // see Hold
}

// Open finds the data directory of a volume. The error may be ErrNotFound or Unsupported.
func Open(volume string) (*Dir, error) {
	root, err := os.OpenRoot(volume)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	found, hasOthers := find(root)
	name, err := choose(root, found)
	if err != nil {
		return nil, err
	}
	d := &Dir{HasOtherFiles: hasOthers || len(found) > 1}
	if d.root, err = root.OpenRoot(name + "/."); err != nil {
		return nil, err
	}
	if err := cmp.Or(d.Refresh(), d.checkLayout()); err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// Close may be called on nil.
func (d *Dir) Close() {
	if d == nil {
		return
	}
	for _, file := range d.held {
		_ = file.Close()
	}
	_ = d.root.Close()
}

// find returns the paths of the data directories, and whether there are other files. Hidden ones, such as a shell's
// history, do not count.
func find(root *os.Root) (found []string, hasOthers bool) {
	dirs, searched := []string{"."}, 0
	for i := 0; i < len(dirs); i++ {
		if _, err := root.Lstat(path.Join(dirs[i], controlFile)); err == nil {
			found = append(found, dirs[i])
			continue
		}
		if searched >= maxEntries {
			hasOthers = true
			continue
		}
		entries, _ := readDir(root, dirs[i], maxEntries) // it may have vanished
		searched += len(entries)
		for _, entry := range entries {
			name := path.Join(dirs[i], entry.Name())
			isWithinLimits := len(dirs) < maxDirectories && strings.Count(name, "/") < maxDepth
			switch {
			case strings.HasPrefix(entry.Name(), "."), entry.Type() == fs.ModeSymlink:
			case entry.IsDir() && isWithinLimits:
				dirs = append(dirs, name)
			default:
				hasOthers = true
			}
		}
	}
	return found, hasOthers
}

// choose returns the only data directory that can be in use. pg_upgrade and pg_basebackup leave others beside it.
func choose(root *os.Root, found []string) (string, error) {
	if len(found) == 0 {
		return "", ErrNotFound
	}
	if len(found) > 1 {
		found = slices.DeleteFunc(found, func(name string) bool { return !mayBeRunning(root, name) })
	}
	if len(found) != 1 {
		return "", Unsupported("the volume has several data directories: move those that are not in use elsewhere")
	}
	return found[0], nil
}

// mayBeRunning reports whether a data directory has the file that a server creates when it starts, and deletes when it
// stops. pg_basebackup omits that file.
func mayBeRunning(root *os.Root, name string) bool {
	_, err := root.Lstat(path.Join(name, "postmaster.pid"))
	return err == nil
}

func (d *Dir) checkLayout() error {
	info, err := d.root.Lstat(walDir)
	entries, _ := readDir(d.root, walDir, 1) // a mount point is empty
	if err != nil || !info.IsDir() || len(entries) == 0 {
		return Unsupported("pg_wal is a link, or is on another volume")
	}
	if tablespaces, _ := readDir(d.root, "pg_tblspc", 1); len(tablespaces) > 0 {
		return Unsupported("the database has tablespaces")
	}
	for _, name := range []string{"standby.signal", "recovery.signal", "backup_label"} {
		if _, err := d.root.Lstat(name); err == nil {
			return Unsupported("the data directory has the file " + name)
		}
	}
	return nil
}

func readDir(root *os.Root, name string, limit int) ([]fs.DirEntry, error) {
	dir, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	return dir.ReadDir(limit)
}

// openFile opens only a regular file, since a pipe would block and a device would expose the node.
func (d *Dir) openFile(name string, flags int) (*os.File, error) {
	file, err := d.root.OpenFile(name, flags|syscall.O_NONBLOCK, 0o600)
	if err != nil {
		return nil, err
	}
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		_ = file.Close()
		return nil, cmp.Or(err, fmt.Errorf("%s is not a regular file", name))
	}
	return file, nil
}
