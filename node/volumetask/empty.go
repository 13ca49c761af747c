package volumetask

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/restic"
)

const (
	skippedEmpty = "the volume is empty"
	// filledDir has a file for each volume, except local ones, in which a backup has found files: its directoryID.
	filledDir = "filled"
)

// hasHadData reports whether the task's volume has files, or has had the claim's data before it was emptied.
func (j *Job) hasHadData(ctx context.Context, repo *restic.Repo, dir string) (bool, error) {
	empty, err := hasNoFiles(dir)
	switch {
	case err != nil:
		return false, err
	case !empty:
		j.recordFilled(dir)
		return true, nil
	case !j.hasLocalVolume():
		// Its name proves nothing. The directory may be on a new machine, or be the mount point of a missing disk.
		recorded, _ := os.ReadFile(j.filledMarker())
		return len(recorded) > 0 && string(recorded) == directoryID(dir), nil
	case j.Volume.Annotations[object.RestoredFromAnnotation] != "":
		return true, nil
	}
	snapshots, err := repo.Snapshots(ctx)
	isOwn := func(s restic.Snapshot) bool { return s.History == object.HistoryOf(j.Volume) }
	return slices.ContainsFunc(snapshots, isOwn), err
}

// hasLocalVolume reports whether the agent itself stores the task's volume, and so notices if that is missing.
func (j *Job) hasLocalVolume() bool {
	return j.Volume.Spec.CSI != nil && j.Volume.Spec.CSI.Driver == provision.LocalVolumes
}

func (j *Job) filledMarker() string { return filepath.Join(j.Dir, filledDir, j.Volume.Name) }

// recordFilled records that a volume's directory has files. A failure must not prevent their backup.
func (j *Job) recordFilled(dir string) {
	if j.hasLocalVolume() {
		return
	}
	err := os.MkdirAll(filepath.Dir(j.filledMarker()), 0o700)
	if err == nil {
		err = atomicfile.ReplaceFile(j.filledMarker(), []byte(directoryID(dir)))
	}
	if err != nil {
		j.Log.Warn("cannot record that a volume has files", "volume", j.Volume.Name, "err", err)
	}
}

// directoryID tells a directory from another at the same path, also after a reboot. It is "" after an error.
func directoryID(dir string) string {
	var stat unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, dir, 0, unix.STATX_INO|unix.STATX_BTIME, &stat); err != nil {
		return ""
	}
	return fmt.Sprint(stat.Ino, stat.Btime.Sec, stat.Btime.Nsec)
}

// skipEmpty keeps a volume that never had the claim's data from becoming the newest backup.
func (j *Job) skipEmpty(ctx context.Context, repo *restic.Repo, status *object.VolumeTaskStatus) error {
	snapshots, err := repo.Snapshots(ctx)
	if err != nil {
		return err
	}
	j.setSnapshots(status, snapshots)
	status.Skipped = skippedEmpty
	return nil
}

// hasNoFiles reports whether there are only directories below dir. A Pod's subPath mounts create such.
func hasNoFiles(dir string) (bool, error) {
	empty := true
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case path != dir && errors.Is(err, fs.ErrNotExist):
			return nil
		case err == nil && !entry.IsDir():
			empty = false
			return fs.SkipAll
		}
		return err
	})
	return empty, err
}
