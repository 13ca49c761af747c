package storage

import (
	"io/fs"
	"os"
	"slices"
	"syscall"

	"github.com/mainstay-cluster/mainstay/node/treesync"
)

// fillOf returns the Import that fills the root of a volume.
func fillOf(volume *os.Root) Import { return Import{ID: "image", Volume: volume, Dir: "."} }

// IsUnused reports whether a volume holds nothing but what a crash has left of the first step of Fill.
func IsUnused(volume *os.Root) bool {
	dir, err := volume.Open(".")
	if err != nil {
		return false
	}
	defer dir.Close()
	names, _ := dir.Readdirnames(2)
	return slices.Equal(names, []string{fillOf(volume).partialPath()}) || IsEmpty(volume, ".")
}

// IsHalfFilled reports whether a crash has interrupted Fill after files became visible. Fill must be called again.
func IsHalfFilled(volume *os.Root) bool { return fillOf(volume).Interrupted() }

// Fill copies a directory of the host into a volume, and gives the volume's root the directory's owner and mode. An
// empty directory of root with the usual mode changes nothing: it stands for a path that an image does not have.
func Fill(volume *os.Root, dir string) error {
	from, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer from.Close()
	job := fillOf(volume)
	job.From, job.Done = dir, func() error { return treesync.CopyAttributes(from, volume) }
	if !IsEmpty(from, ".") || !IsEmpty(volume, ".") {
		_, err = job.Run()
		return err
	}
	info, err := from.Stat(".")
	if err != nil {
		return err
	}
	if owner := info.Sys().(*syscall.Stat_t); owner.Uid == 0 && owner.Gid == 0 && info.Mode() == fs.ModeDir|0o755 {
		return nil
	}
	return job.Done()
}
