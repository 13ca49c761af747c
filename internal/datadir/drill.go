package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
)

// drillFile marks the data directory of a recovery drill. It is created first and deleted last.
const drillFile = "recovery-drill"

// IsDrill reports whether dir belongs to a recovery drill.
func IsDrill(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, drillFile))
	return err == nil
}

// refuseDrill keeps a drill's old data from becoming that of a real cluster.
func refuseDrill(dir string) error {
	if !IsDrill(dir) {
		return nil
	}
	return fmt.Errorf("the data directory %s belongs to a recovery drill: "+
		"delete the drill with `mainstay cleanup --data-dir %[1]s`", dir)
}

// CheckUnused returns an error unless a drill may take dir, and later delete everything in it.
func CheckUnused(dir string) error {
	if err := refuseDrill(dir); err != nil {
		return err
	}
	names, err := contents(dir)
	if len(names) > 0 {
		return fmt.Errorf("the data directory %s is not empty, so it may belong to a real cluster: "+
			"run the drill on a spare machine, with a --data-dir that is empty or missing", dir)
	}
	return err
}

// MarkDrill gives an unused directory to a drill. The caller must hold its lock. From then on, Lock refuses it.
func MarkDrill(dir string) error {
	if err := CheckUnused(dir); err != nil {
		return err
	}
	return atomicfile.ReplaceFile(filepath.Join(dir, drillFile), nil)
}

// DeleteDrill empties the data directory of a drill. The caller must hold its lock.
func DeleteDrill(dir string) error {
	if !IsDrill(dir) {
		return fmt.Errorf("there is no drill in %s", dir)
	}
	names, err := contents(dir)
	if err != nil {
		return err
	}
	for _, name := range append(names, drillFile, lockFile) {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return err
		}
	}
	return nil
}

// contents returns the names of the entries of dir that may hold data.
func contents(dir string) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, entry := range entries {
		switch entry.Name() {
		case lockFile, drillFile, "lost+found":
		default:
			names = append(names, entry.Name())
		}
	}
	return names, err
}
