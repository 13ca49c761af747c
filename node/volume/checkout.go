package volume

import (
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// Names in a folder. They are inside it, so that backups and moves take them along.
const (
	ownPrefix  = ".mainstay-"
	indexFile  = ownPrefix + "files" // lists the files of Git
	savedFiles = ownPrefix + "saved" // has what files of Git have replaced, in a directory for each checkout
	nextFile   = ownPrefix + "next"  // a file that is being written
)

// maxIndexBytes bounds what is read of an index, which a container can change. A thousand files need far less.
const maxIndexBytes = 16 << 20

const ownerExecutes = 0o100

// gitFile is a regular file or a symbolic link, as Git has it.
type gitFile struct {
	Mode fs.FileMode `json:"mode"`
	Size int64       `json:"size"`
	Sum  string      `json:"sha256"`
	// Covers is where the data is saved that had this path before Git had.
	Covers string `json:"covers,omitempty"`
	data   []byte
}

// Checkout is a directory in which the files of Git lie beside data. No link can lead an access out of it.
type Checkout struct {
	root     *os.Root
	uid, gid int                // the directory's owner, who gets all new files
	index    map[string]gitFile // by path
	saveDir  string
	changed  map[string]bool // the directories to sync
	// Saved lists where Update has put the data that was in the way.
	Saved []string
}

// OpenCheckout opens a directory. A missing or damaged index makes all files count as data.
func OpenCheckout(dir string) (*Checkout, error) {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	info, err := root.Stat(".")
	if err != nil {
		return nil, errors.Join(err, root.Close())
	}
	c := &Checkout{root: root, changed: map[string]bool{}}
	c.uid, c.gid = OwnerOf(info), int(info.Sys().(*syscall.Stat_t).Gid)
	if text, err := ReadRegular(root, indexFile, maxIndexBytes); err != nil || json.Unmarshal(text, &c.index) != nil {
		c.index = nil
	}
	return c, nil
}

// Close releases the directory.
func (c *Checkout) Close() error { return c.root.Close() }

// BelongsToRoot reports whether root owns the directory.
func (c *Checkout) BelongsToRoot() bool { return c.uid == 0 }

// GiveTo changes the owner of the directory, of Git's files and of the directories that lead to them. Data keeps its
// owner. A negative gid keeps the group.
func (c *Checkout) GiveTo(uid, gid int) error {
	paths := map[string]bool{indexFile: true, savedFiles: true}
	for name := range c.index {
		for ; filepath.IsLocal(name) && name != "."; name = filepath.Dir(name) {
			paths[name] = true
		}
	}
	// The directory comes last, so that an interrupted change is repeated.
	for _, name := range append(slices.Sorted(maps.Keys(paths)), ".") {
		if info, err := c.root.Lstat(name); err != nil || OwnerOf(info) != 0 {
			continue
		}
		if err := ignoreDenied(c.root.Lchown(name, uid, gid)); err != nil {
			return err
		}
	}
	c.uid, c.gid = uid, gid
	return nil
}

// ignoreDenied drops the error of a chown that a network share has denied.
func ignoreDenied(err error) error {
	if errors.Is(err, fs.ErrPermission) {
		return nil
	}
	return err
}

// Update brings the files of Git to those in the directory from, or to none if from is "". Like Git, it writes only
// what has changed there or is missing here. It never deletes data, and can be repeated after a crash.
func (c *Checkout) Update(from string, except []string, now time.Time) error {
	wanted, err := readGitFiles(from, except)
	if err != nil {
		return err
	}
	c.saveDir = filepath.Join(savedFiles, now.UTC().Format("2006-01-02T15-04-05.000000000Z"))
	for _, name := range slices.Sorted(maps.Keys(c.index)) {
		if _, stays := wanted[name]; !stays {
			if err := c.remove(name); err != nil {
				return err
			}
		}
	}
	for _, name := range slices.Sorted(maps.Keys(wanted)) {
		if wanted[name], err = c.put(name, wanted[name]); err != nil {
			return err
		}
	}
	return c.writeIndex(wanted)
}

func readGitFiles(dir string, except []string) (map[string]gitFile, error) {
	files := map[string]gitFile{}
	if dir == "" {
		return files, nil
	}
	return files, filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		name := strings.TrimPrefix(path, dir+"/")
		if err != nil || entry.IsDir() || slices.Contains(except, name) || strings.Contains("/"+name, "/"+ownPrefix) {
			return err
		}
		info, err := entry.Info()
		if err != nil {
			return err
		}
		f := gitFile{Mode: info.Mode(), Size: info.Size()}
		if f.Mode.IsRegular() {
			f.data, err = os.ReadFile(path)
		} else {
			f.data, err = asBytes(os.Readlink(path))
		}
		f.Sum = sumOf(f.data)
		files[name] = f
		return err
	})
}

func asBytes(text string, err error) ([]byte, error) { return []byte(text), err }

func sumOf(data []byte) string { return fmt.Sprintf("%x", sha256.Sum256(data)) }

// ReadRegular returns up to limit bytes of a regular file. It does not block on a named pipe.
func ReadRegular(root *os.Root, name string, limit int64) ([]byte, error) {
	f, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil, errors.Join(err, fmt.Errorf("%s is not a regular file", name))
	}
	return io.ReadAll(io.LimitReader(f, limit))
}

// has reports whether a path has the content of a file.
func (c *Checkout) has(name string, f gitFile) bool {
	info, err := c.root.Lstat(name)
	if err != nil || info.Mode().Type() != f.Mode.Type() {
		return false
	}
	if !f.Mode.IsRegular() {
		target, err := c.root.Readlink(name)
		return err == nil && sumOf([]byte(target)) == f.Sum
	}
	if info.Size() != f.Size {
		return false
	}
	file, err := c.root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer file.Close()
	hash := sha256.New()
	_, err = io.CopyN(hash, file, f.Size)
	return err == nil && fmt.Sprintf("%x", hash.Sum(nil)) == f.Sum
}

func (c *Checkout) exists(name string) bool {
	_, err := c.root.Lstat(name)
	return err == nil
}

// remove deletes a file that Git no longer has, and brings back what it has covered. A file that the service has
// changed is data, and stays.
func (c *Checkout) remove(name string) error {
	old := c.index[name]
	if c.has(name, old) {
		if err := c.root.Remove(name); err != nil {
			return err
		}
		c.changed[filepath.Dir(name)] = true
	}
	if !c.exists(name) && c.exists(old.Covers) {
		if err := c.move(old.Covers, name); err != nil {
			return err
		}
		c.removeEmptyParents(old.Covers)
	}
	c.removeEmptyParents(name)
	return nil
}

func (c *Checkout) removeEmptyParents(name string) {
	for dir := filepath.Dir(name); filepath.IsLocal(dir) && dir != "."; dir = filepath.Dir(dir) {
		if info, err := c.root.Lstat(dir); err != nil || !info.IsDir() || c.root.Remove(dir) != nil {
			return
		}
	}
}

// put writes a file of Git if necessary, and returns its entry of the index.
func (c *Checkout) put(name string, f gitFile) (_ gitFile, err error) {
	old, isKnown := c.index[name]
	f.Covers = old.Covers
	info, statErr := c.root.Lstat(name)
	switch {
	case statErr != nil:
	case isKnown && old.Sum == f.Sum && old.Mode == f.Mode:
		return f, nil
	case c.has(name, f):
		if info.Mode()&ownerExecutes == f.Mode&ownerExecutes { // the only permission that Git knows
			return f, nil
		}
	case isKnown && c.has(name, old):
	case info.Mode().IsRegular() && info.Size() == 0: // such as an old mount point
	case isKnown:
		_, err = c.save(name)
	default:
		f.Covers, err = c.save(name)
	}
	if err != nil {
		return f, err
	}
	return f, c.write(name, f)
}

// save moves data out of the way, and returns its new path.
func (c *Checkout) save(name string) (string, error) {
	saved := filepath.Join(c.saveDir, name)
	c.Saved = append(c.Saved, saved)
	return saved, c.move(name, saved)
}

func (c *Checkout) move(from, to string) error {
	if err := c.createDir(filepath.Dir(to)); err != nil {
		return err
	}
	c.changed[filepath.Dir(from)], c.changed[filepath.Dir(to)] = true, true
	return c.root.Rename(from, to)
}

// createDir creates a directory with its parents.
func (c *Checkout) createDir(dir string) error {
	if info, err := c.root.Stat(dir); dir == "." || err == nil && info.IsDir() {
		return nil
	}
	if err := c.createDir(filepath.Dir(dir)); err != nil {
		return err
	}
	mode := fs.FileMode(dataDirMode)
	var err error
	if dir == savedFiles {
		mode, err = 0o700, c.root.RemoveAll(dir) // saved files lose the protection of their directories
	} else if c.exists(dir) {
		_, err = c.save(dir)
	}
	if err != nil {
		return err
	}
	if err := c.root.Mkdir(dir, mode); err != nil {
		return err
	}
	c.changed[filepath.Dir(dir)] = true
	return errors.Join(c.root.Chmod(dir, mode), ignoreDenied(c.root.Lchown(dir, c.uid, c.gid)))
}

// write replaces a file atomically.
func (c *Checkout) write(name string, f gitFile) error {
	dir := filepath.Dir(name)
	if err := c.createDir(dir); err != nil {
		return err
	}
	next := filepath.Join(dir, nextFile)
	err := c.root.RemoveAll(next) // left by a crash
	if err == nil {
		err = c.create(next, f)
	}
	if err != nil {
		return err
	}
	c.changed[dir] = true
	return errors.Join(ignoreDenied(c.root.Lchown(next, c.uid, c.gid)), c.root.Rename(next, name))
}

func (c *Checkout) create(name string, f gitFile) error {
	if !f.Mode.IsRegular() {
		return c.root.Symlink(string(f.data), name)
	}
	file, err := c.root.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = file.Write(f.data)
	return errors.Join(err, file.Chmod(f.Mode), file.Sync(), file.Close())
}

// writeIndex records the files once they are on the disk. A folder without any has no index: a database may need it
// empty.
func (c *Checkout) writeIndex(files map[string]gitFile) error {
	if err := c.syncDirs(); err != nil {
		return err
	}
	before, _ := json.Marshal(c.index) // texts and numbers
	text, _ := json.Marshal(files)
	c.index = files
	switch {
	case len(files) == 0:
		return c.root.RemoveAll(indexFile)
	case slices.Equal(before, text):
		return nil
	}
	if info, err := c.root.Lstat(indexFile); err == nil && info.IsDir() {
		if _, err := c.save(indexFile); err != nil {
			return err
		}
	}
	return errors.Join(c.write(indexFile, gitFile{Mode: 0o600, data: text}), c.syncDirs())
}

func (c *Checkout) syncDirs() error {
	defer clear(c.changed)
	for name := range c.changed {
		dir, err := c.root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0)
		if err != nil {
			continue // it was empty, and has been removed
		}
		if err := errors.Join(dir.Sync(), dir.Close()); err != nil {
			return err
		}
	}
	return nil
}
