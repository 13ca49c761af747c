package restic

import (
	"bytes"
	"context"
	"fmt"
	"io"
)

// sparseSince is the minor version of restic 0.x that has learned to restore holes.
const sparseSince = 15

// RestoresHoles reports whether Restore leaves holes in files, instead of writing zeros.
func (r *Repo) RestoresHoles(ctx context.Context) (bool, error) {
	var output bytes.Buffer
	if err := r.run(ctx, command{args: []string{"version"}, stdout: &output}); err != nil {
		return false, err
	}
	var major, minor int
	if _, err := fmt.Sscanf(output.String(), "restic %d.%d", &major, &minor); err != nil {
		return false, fmt.Errorf("read the output of restic version: %w", err)
	}
	return major > 0 || minor >= sparseSince, nil
}

// Restore writes the files of a snapshot into an empty directory. progress gets about how many bytes are written.
//
// It takes no lock, so that the lock of a cluster that no longer exists does not delay a recovery.
func (r *Repo) Restore(ctx context.Context, snapshot Snapshot, dir string, progress func(done int64)) error {
	sparse, err := r.RestoresHoles(ctx)
	if err != nil {
		return err
	}
	args := []string{"restore", snapshot.ID, "--no-lock", "--target=" + dir}
	if sparse {
		args = append(args, "--sparse")
	}
	// restic 0.14 reports no progress.
	return r.run(ctx, command{args: args, tick: func(pid int) { progress(bytesWritten(pid)) }})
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
