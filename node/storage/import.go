package storage

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/mainstay-cluster/mainstay/node/treesync"
)

// Import copies a directory of the host into a directory of a volume. It never overwrites a file. After a crash, Run
// continues the Import that has the same ID.
//
// The copy is created beside Dir, and renamed when it is complete. Then its entries are moved into Dir. Dir itself is
// not replaced: that would detach the mounts that running containers have on it.
type Import struct {
	ID           string   // unique for this copy, and valid in a file name
	From         string   // the source directory; must no longer be written to
	Volume       *os.Root // the volume to copy to
	Dir          string   // the destination directory in Volume; its parent must exist
	KeepSeparate bool     // put the copy beside Dir, even if no names conflict
	// Done is called when the data is on the disk, and again after a crash that happens before Done returns. It may be
	// nil.
	Done func() error
}

// Run performs the import, and returns the path of the copy in the volume. The path is normally Dir. It is a directory
// beside Dir if KeepSeparate is set, or if a copied name already exists in Dir.
func (i Import) Run() (string, error) {
	from, err := os.OpenRoot(i.From)
	if err != nil {
		return "", err
	}
	defer from.Close()
	dest := i.separatePath()
	if !i.has(dest) {
		if dest, err = i.moveIntoPlace(from); err != nil {
			return "", err
		}
	}
	if err := syncAll(i.Volume); err != nil {
		return "", err
	}
	if i.Done != nil {
		if err := i.Done(); err != nil {
			return "", err
		}
	}
	if err := i.Volume.Remove(i.completePath()); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return dest, nil
}

// Reserve creates Dir with the owner and mode of From, and copies nothing.
func (i Import) Reserve() error {
	from, err := os.OpenRoot(i.From)
	if err != nil {
		return err
	}
	defer from.Close()
	return i.prepareDir(from)
}

func (i Import) partialPath() string  { return filepath.Join(filepath.Dir(i.Dir), ".copying-"+i.ID) }
func (i Import) completePath() string { return filepath.Join(filepath.Dir(i.Dir), ".copied-"+i.ID) }
func (i Import) separatePath() string { return i.Dir + ".saved-" + i.ID }

// Interrupted reports whether Run has begun to fill Dir and must be called again.
func (i Import) Interrupted() bool { return i.has(i.completePath()) }

func (i Import) has(name string) bool {
	_, err := i.Volume.Lstat(name)
	return err == nil
}

// moveIntoPlace copies the data unless the copy is already complete, and moves it to its final location.
func (i Import) moveIntoPlace(from *os.Root) (string, error) {
	if !i.has(i.completePath()) {
		if err := i.copy(from); err != nil {
			return "", errors.Join(err, i.Volume.RemoveAll(i.partialPath()))
		}
	}
	names, err := namesIn(i.Volume, i.completePath())
	if err != nil {
		return "", err
	}
	taken := func(name string) bool { return i.has(filepath.Join(i.Dir, name)) }
	if len(names) > 0 && (i.KeepSeparate || slices.ContainsFunc(names, taken)) {
		return i.separatePath(), i.Volume.Rename(i.completePath(), i.separatePath())
	}
	if err := i.prepareDir(from); err != nil {
		return "", err
	}
	for _, name := range names {
		if err := i.Volume.Rename(filepath.Join(i.completePath(), name), filepath.Join(i.Dir, name)); err != nil {
			return "", err
		}
	}
	return i.Dir, nil
}

func (i Import) copy(from *os.Root) error {
	if err := i.Volume.RemoveAll(i.partialPath()); err != nil { // left by a crash
		return err
	}
	if err := i.Volume.Mkdir(i.partialPath(), ownerOnly); err != nil {
		return err
	}
	to, err := i.Volume.OpenRoot(i.partialPath())
	if err != nil {
		return err
	}
	defer to.Close()
	if err := treesync.Copy(from, to); err != nil {
		return err
	}
	if err := syncAll(to); err != nil {
		return err
	}
	return i.Volume.Rename(i.partialPath(), i.completePath())
}

// prepareDir creates Dir. If Dir is empty, it gets the owner and mode of the source.
func (i Import) prepareDir(from *os.Root) error {
	if err := i.Volume.Mkdir(i.Dir, ownerOnly); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	if !IsEmpty(i.Volume, i.Dir) {
		return nil
	}
	dir, err := i.Volume.OpenRoot(i.Dir)
	if err != nil {
		return err
	}
	defer dir.Close()
	return treesync.CopyAttributes(from, dir)
}
