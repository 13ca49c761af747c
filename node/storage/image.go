package storage

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/node/host"
)

const (
	// minImageSize is the minimum size at which ext4 has a journal.
	minImageSize = 8 << 20
	blockSize    = 4 << 10
	undoFile     = "image.undo" // blocks that resize2fs has overwritten; see growUnmounted
	imageMode    = 0o600
	// mountOptions return the space of deleted files to the node's disk, and stop all writes after an error.
	mountOptions = "discard,errors=remount-ro"
)

// createImage creates a sparse file of the given size with an ext4 file system, and moves dir's data directory into it.
// Containers mount that subdirectory, so they never see lost+found.
func createImage(ctx context.Context, dir string, size int64) error {
	path, data := filepath.Join(dir, imageFile), filepath.Join(dir, dataDir)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, imageMode)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Truncate(roundToBlocks(size)); err != nil {
		return err
	}
	root := filepath.Join(dir, "root")
	if err := os.Mkdir(root, worldWritable); err != nil {
		return err
	}
	if err := os.Rename(data, filepath.Join(root, dataDir)); err != nil {
		return err
	}
	err = runE2fsprogs(ctx, "mkfs.ext4", "-q", "-F", // do not prompt
		"-b", strconv.Itoa(blockSize),
		"-I", "256", // smaller inodes store only whole seconds, and are the default of old versions for small images
		"-m", "0", // nothing is reserved for root
		"-E", "lazy_journal_init=1", // a new file is all zeros already
		"-d", root, path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), os.RemoveAll(root))
}

func roundToBlocks(size int64) int64 {
	return (max(size, minImageSize) + blockSize - 1) / blockSize * blockSize
}

// runE2fsprogs runs a program from e2fsprogs.
func runE2fsprogs(ctx context.Context, program string, args ...string) error {
	out, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return fmt.Errorf("%w: install e2fsprogs on the node, or use a StorageClass with the parameter size: open", err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %s", program, err, strings.TrimSpace(string(out)))
	}
	return nil
}

// mountImage mounts a volume's image, unless it is already mounted.
func mountImage(dir string) error { return mountImageWith(dir, 0, mountOptions) }

func mountImageWith(dir string, flags uintptr, options string) error {
	image, point := filepath.Join(dir, imageFile), filepath.Join(dir, mountDir)
	if host.IsMountPoint(point) {
		return nil
	}
	if err := os.MkdirAll(point, ownerOnly); err != nil {
		return err
	}
	device, err := attachLoop(image)
	if err != nil {
		return fmt.Errorf("attach %s to a loop device: %w", image, err)
	}
	defer device.Close()
	if err := unix.Mount(device.Name(), point, "ext4", flags, options); err != nil {
		return fmt.Errorf("mount %s: %w", image, err)
	}
	return nil
}

// unmountImage unmounts a volume's image. Containers that have the volume mounted keep their mounts.
func unmountImage(dir string) error {
	point := filepath.Join(dir, mountDir)
	if !host.IsMountPoint(point) {
		return nil
	}
	err := unix.Unmount(point, 0)
	if errors.Is(err, unix.EBUSY) {
		return ErrInUse
	}
	if err != nil {
		return fmt.Errorf("unmount %s: %w", point, err)
	}
	return nil
}

// detachTimeout is how long an image usually stays mounted elsewhere, at most. See waitDetached.
const detachTimeout = 5 * time.Second

// waitDetached waits until an image that was unmounted here is mounted nowhere else. Every starting container briefly
// holds a copy of the host's mounts. If the image stays mounted for longer, a container is using it, and the error is
// ErrInUse.
func waitDetached(ctx context.Context, image string, timeout time.Duration) error {
	const interval = 10 * time.Millisecond
	for deadline := time.Now().Add(timeout); ; time.Sleep(interval) {
		device, err := loopDeviceOf(image)
		if device == nil || err != nil {
			return err
		}
		device.Close()
		if time.Now().After(deadline) || ctx.Err() != nil {
			return ErrInUse
		}
	}
}

// growImage enlarges an image to size. The kernel may refuse to enlarge a mounted image.
func growImage(ctx context.Context, dir string, size int64) error {
	image := filepath.Join(dir, imageFile)
	interrupted := exists(filepath.Join(dir, undoFile))
	b, err := readSuperblock(image)
	if err != nil || b.fills(size) && !interrupted {
		return err
	}
	if host.IsMountPoint(filepath.Join(dir, mountDir)) {
		return growMounted(ctx, image, size)
	}
	if err := waitDetached(ctx, image, detachTimeout); err != nil {
		return err
	}
	return growUnmounted(ctx, dir, size)
}

// growMounted enlarges an image while it is mounted, which some kernels and virtual machines refuse.
func growMounted(ctx context.Context, image string, size int64) error {
	device, err := loopDeviceOf(image)
	if err != nil {
		return err
	}
	if device == nil {
		return errors.New("the image is not mounted")
	}
	defer device.Close()
	if err := extendFile(image, size); err != nil {
		return err
	}
	if err := unix.IoctlSetInt(int(device.Fd()), unix.LOOP_SET_CAPACITY, 0); err != nil {
		return err
	}
	return runE2fsprogs(ctx, "resize2fs", device.Name())
}

// growUnmounted enlarges an image that is not mounted. resize2fs saves each block to an undo file before overwriting
// it. If that file exists, an earlier run was interrupted, and the image is restored first.
func growUnmounted(ctx context.Context, dir string, size int64) error {
	image, undo := filepath.Join(dir, imageFile), filepath.Join(dir, undoFile)
	if exists(undo) {
		if err := undoResize(ctx, image, undo); err != nil {
			return err
		}
		if err := syncAndRemove(image, undo); err != nil {
			return err
		}
	}
	if err := extendFile(image, size); err != nil {
		return err
	}
	if err := fsck(ctx, image); err != nil {
		return err
	}
	if err := runE2fsprogs(ctx, "resize2fs", "-z", undo, image); err != nil {
		return err
	}
	return syncAndRemove(image, undo)
}

// undoResize restores an image after resize2fs was interrupted. A plain e2undo is not always enough: it fails if the
// undo file has no header yet, or if the image's superblock is newer than the header.
func undoResize(ctx context.Context, image, undo string) error {
	undoErr := runE2fsprogs(ctx, "e2undo", undo, image)
	if undoErr == nil {
		return nil
	}
	if runE2fsprogs(ctx, "e2fsck", "-f", "-n", image) == nil { // resize2fs had not begun, or was done
		return nil
	}
	// With -f, e2undo would also write blocks that are damaged in the undo file. A dry run detects such blocks.
	if err := runE2fsprogs(ctx, "e2undo", "-f", "-n", undo, image); err != nil {
		return errors.Join(undoErr, err)
	}
	return runE2fsprogs(ctx, "e2undo", "-f", undo, image)
}

// fsck runs e2fsck to fix damage from an unclean shutdown, as a boot would.
func fsck(ctx context.Context, image string) error {
	err := runE2fsprogs(ctx, "e2fsck", "-f", "-p", image)
	const repaired = 1
	if exit := new(exec.ExitError); errors.As(err, &exit) && exit.ExitCode() == repaired {
		return nil
	}
	return err
}

// syncAndRemove removes the undo file once the image is safe on disk.
func syncAndRemove(image, undo string) error {
	f, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Remove(undo); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return atomicfile.SyncDir(filepath.Dir(undo)) // a stale undo file must not reappear after a crash
}

// extendFile extends an image file to at least size.
func extendFile(image string, size int64) error {
	info, err := os.Stat(image)
	if err != nil || info.Size() >= roundToBlocks(size) {
		return err
	}
	return os.Truncate(image, roundToBlocks(size))
}

// hasFailedWrites reports whether ext4 has logged an error or a warning since a volume's image was mounted. It logs one
// for each write that fails, as it does when the node's disk is full. Linux before 5.9 does not count warnings.
func hasFailedWrites(dir string) bool { return hasCounted(dir, "errors_count", "warning_count") }

// hasCounted reports whether one of ext4's counters for a mounted image is above zero.
func hasCounted(dir string, counters ...string) bool {
	point := filepath.Join(dir, mountDir)
	var stat unix.Stat_t
	if !host.IsMountPoint(point) || unix.Stat(point, &stat) != nil {
		return false
	}
	device, _ := os.Readlink(fmt.Sprintf("/sys/dev/block/%d:%d", unix.Major(stat.Dev), unix.Minor(stat.Dev)))
	for _, counter := range counters {
		count, err := os.ReadFile(filepath.Join("/sys/fs/ext4", filepath.Base(device), counter))
		if err == nil && strings.TrimSpace(string(count)) != "0" {
			return true
		}
	}
	return false
}
