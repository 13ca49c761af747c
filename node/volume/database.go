package volume

import (
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"syscall"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object/overlap"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// The search for a database delays a container's start, and a volume may have millions of uploads. So it reads only the
// first entries of each directory, and the upper directories first.
const (
	maxSearchedEntries       = 2000
	maxEntriesOfOneDirectory = 500
)

// databaseFiles names the database that has a file of each name in its data directory.
var databaseFiles = map[string]string{
	"PG_VERSION":       "PostgreSQL",
	"ibdata1":          "MySQL",
	"aria_log_control": "MariaDB",
	"WiredTiger":       "MongoDB",
	"dump.rdb":         "Redis",
	"appendonly.aof":   "Redis",
	"appendonlydir":    "Redis",
	"data.mdb":         "LMDB",
}

const sqliteHeader = "SQLite format 3\x00"

// refuseDatabase returns a WaitError if the directory of a shared claim has a database. The servers then stop treating
// the claim as shared. It cannot see into a volume that only the engine mounts, whose source is a name.
func refuseDatabase(claim, source string) error {
	if !filepath.IsAbs(source) {
		return nil
	}
	root, err := os.OpenRoot(source)
	if err != nil {
		return nil // it may be a single file; the engine reports any other cause
	}
	defer root.Close()
	database, file := findDatabase(root)
	if database == "" {
		return nil
	}
	message := fmt.Sprintf("the volume has a database of %s, in %s", database, display.Shorten(file))
	return &runtime.WaitError{Reason: overlap.ReasonPrefix + claim, Message: display.Printable(message)}
}

// findDatabase returns the name of a database, and the file that shows it. It skips what it cannot read.
func findDatabase(root *os.Root) (database, file string) {
	searched := 0
	for dirs := []string{"."}; len(dirs) > 0 && searched < maxSearchedEntries; dirs = dirs[1:] {
		for _, entry := range firstEntries(root, dirs[0]) {
			searched++
			file = path.Join(dirs[0], entry.Name())
			switch {
			case databaseFiles[entry.Name()] != "":
				return databaseFiles[entry.Name()], file
			case entry.IsDir():
				dirs = append(dirs, file)
			case entry.Type().IsRegular() && isSQLite(root, file):
				return "SQLite", file
			}
		}
	}
	return "", ""
}

func firstEntries(root *os.Root, name string) []fs.DirEntry {
	dir, err := root.OpenFile(name, os.O_RDONLY|syscall.O_DIRECTORY, 0)
	if err != nil {
		return nil
	}
	defer dir.Close()
	entries, _ := dir.ReadDir(maxEntriesOfOneDirectory)
	return entries
}

func isSQLite(root *os.Root, name string) bool {
	file, err := root.OpenFile(name, os.O_RDONLY|syscall.O_NONBLOCK, 0) // a container may have put a pipe in its place
	if err != nil {
		return false
	}
	defer file.Close()
	header := make([]byte, len(sqliteHeader))
	_, err = io.ReadFull(io.NewSectionReader(file, 0, int64(len(header))), header)
	return err == nil && string(header) == sqliteHeader
}
