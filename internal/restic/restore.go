package restic

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// sparseSince is the minor version of restic 0.x that has learned to restore holes.
const sparseSince = 15

// RestoresHoles reports whether Restore leaves holes in files, instead of writing zeros.
func (r *Repo) RestoresHoles(ctx context.Context) (bool, error) { return r.isAtLeast(ctx, sparseSince) }

// isAtLeast reports whether restic has the version 0.wantMinor or a later one.
func (r *Repo) isAtLeast(ctx context.Context, wantMinor int) (bool, error) {
	var output bytes.Buffer
	if err := r.run(ctx, command{args: []string{"version"}, stdout: &output}); err != nil {
		return false, err
	}
	var major, minor int
	if _, err := fmt.Sscanf(output.String(), "restic %d.%d", &major, &minor); err != nil {
		return false, fmt.Errorf("read the output of restic version: %w", err)
	}
	return major > 0 || minor >= wantMinor, nil
}

// Restore writes the files of a snapshot into an empty directory, and syncs them to disk. progress gets about how many
// bytes are written.
//
// It takes no lock, so that the lock of a cluster that no longer exists does not delay a recovery.
func (r *Repo) Restore(ctx context.Context, snapshot Snapshot, dir string, progress func(done, total int64)) error {
	sparse, err := r.RestoresHoles(ctx)
	if err != nil {
		return err
	}
	args, size := []string{"restore", snapshot.ID, "--no-lock", "--target=" + dir}, snapshot.Bytes
	if sparse {
		args, size = append(args, "--sparse"), min(size, snapshot.DiskBytes)
	}
	if err := checkRoom(dir, snapshot, size); err != nil {
		return err
	}
	tick := func(pid int) { progress(min(bytesWritten(pid), size), size) } // restic 0.14 reports no progress
	if err := r.run(ctx, command{args: args, tick: tick}); err != nil {
		return err
	}
	if snapshot.Bytes == 0 {
		if err := os.RemoveAll(filepath.Join(dir, placeholder)); err != nil {
			return err
		}
	}
	if err := writeRoot(dir, snapshot.Root); err != nil {
		return fmt.Errorf("restore the attributes of the volume's directory: %w", err)
	}
	return syncFileSystem(dir)
}

// checkRoom checks that size bytes fit into dir.
func checkRoom(dir string, snapshot Snapshot, size int64) error {
	free, err := freeBytes(dir)
	if err != nil || size <= free {
		return err
	}
	const mib = 1 << 20
	advice := "request more storage in the claim, or free space on the node"
	if snapshot.DiskBytes <= free {
		advice += ", or install restic 0.15 or later, which restores holes"
	}
	return fmt.Errorf("backup %s needs %d MiB, but the volume has room for %d MiB: %s",
		snapshot.ShortID(), (size+mib-1)/mib, free/mib, advice)
}

// ReadBack reads all of a snapshot from the target, and compares each piece with its checksum. It writes the file of a
// snapshot of a stream to w, and otherwise a tar archive.
func (r *Repo) ReadBack(ctx context.Context, snapshot Snapshot, w io.Writer) error {
	return r.runUnlocking(ctx, command{
		args:    []string{"dump", snapshot.ID, "/" + snapshot.File},
		stdout:  w,
		noCache: true,
	})
}

// RestoreStream writes the file of a snapshot of a stream to w. Like Restore, it takes no lock.
func (r *Repo) RestoreStream(ctx context.Context, snapshot Snapshot, w io.Writer) error {
	return r.run(ctx, command{args: []string{"dump", snapshot.ID, "/" + snapshot.File, "--no-lock"}, stdout: w})
}
