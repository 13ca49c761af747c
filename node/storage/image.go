package storage

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/durable"
)

const (
	// smallestImage is the minimum size at which ext4 has a journal.
	smallestImage = 8 << 20
	blockSize     = 4 << 10
	undoFile      = "image.undo" // blocks that resize2fs has overwritten; see growUnmounted
	imageMode     = 0o600
	// mountOptions return the space of deleted files to the node's disk, and stop all writes after an error.
	mountOptions = "discard,errors=remount-ro"
)

// makeImage creates a sparse file of the given size with an ext4 file system, and moves dir's data directory into it.
// Containers mount that subdirectory, so they never see lost+found.
func makeImage(ctx context.Context, dir string, size int64) error {
	path, data := filepath.Join(dir, imageFile), filepath.Join(dir, dataDir)
	f, err := os.OpenFile(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, imageMode)
	if err != nil {
		return err
	}
	defer f.Close()
	if err := f.Truncate(wholeBlocks(size)); err != nil {
		return err
	}
	root := filepath.Join(dir, "root")
	if err := os.Mkdir(root, everybody); err != nil {
		return err
	}
	if err := os.Rename(data, filepath.Join(root, dataDir)); err != nil {
		return err
	}
	err = run(ctx, "mkfs.ext4", "-q", "-F", // do not prompt
		"-b", strconv.Itoa(blockSize),
		"-m", "0", // nothing is reserved for root
		"-E", "lazy_journal_init=1", // a new file is all zeros already
		"-d", root, path)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), os.RemoveAll(root))
}

func wholeBlocks(size int64) int64 {
	return (max(size, smallestImage) + blockSize - 1) / blockSize * blockSize
}

// run runs a program from e2fsprogs.
func run(ctx context.Context, program string, args ...string) error {
	out, err := exec.CommandContext(ctx, program, args...).CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return fmt.Errorf("%w: install e2fsprogs on the node, or use a StorageClass with the parameter size: open", err)
	}
	if err != nil {
		return fmt.Errorf("%s: %w: %s", program, err, strings.TrimSpace(string(out)))
	}
	return nil
}

// mountImage mounts a volume's image, unless it is mounted.
func mountImage(dir string) error {
	image, point := filepath.Join(dir, imageFile), filepath.Join(dir, mountDir)
	if IsMountPoint(point) {
		return nil
	}
	if err := os.MkdirAll(point, ownerOnly); err != nil {
		return err
	}
	device, err := attach(image)
	if err != nil {
		return fmt.Errorf("attach %s to a loop device: %w", image, err)
	}
	defer device.Close()
	if err := unix.Mount(device.Name(), point, "ext4", 0, mountOptions); err != nil {
		return fmt.Errorf("mount %s: %w", image, err)
	}
	return nil
}

// unmountImage unmounts a volume's image. Containers that have it mounted keep it.
func unmountImage(dir string) error {
	point := filepath.Join(dir, mountDir)
	if !IsMountPoint(point) {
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

// awaitFree waits until an image that was unmounted here is mounted nowhere else. Every starting container briefly
// holds a copy of the host's mounts. If the image stays mounted for longer, a container is using it, and the error is
// ErrInUse.
func awaitFree(ctx context.Context, image string) error {
	const (
		patience = 5 * time.Second
		interval = 10 * time.Millisecond
	)
	for deadline := time.Now().Add(patience); ; time.Sleep(interval) {
		device, err := attached(image)
		if device == nil || err != nil {
			return err
		}
		device.Close()
		if time.Now().After(deadline) || ctx.Err() != nil {
			return ErrInUse
		}
	}
}

// grow enlarges an image to size. If it is mounted, the kernel may refuse that.
func grow(ctx context.Context, dir string, size int64) error {
	image := filepath.Join(dir, imageFile)
	interrupted := exists(filepath.Join(dir, undoFile))
	now, err := imageSize(image)
	if err != nil || now >= wholeBlocks(size) && !interrupted {
		return err
	}
	if IsMountPoint(filepath.Join(dir, mountDir)) {
		return growMounted(ctx, image, size)
	}
	if err := awaitFree(ctx, image); err != nil {
		return err
	}
	return growUnmounted(ctx, dir, size)
}

// growMounted enlarges an image while it is mounted, which some kernels and virtual machines refuse.
func growMounted(ctx context.Context, image string, size int64) error {
	device, err := attached(image)
	if err != nil {
		return err
	}
	if device == nil {
		return errors.New("it is not mounted")
	}
	defer device.Close()
	if err := lengthen(image, size); err != nil {
		return err
	}
	if err := unix.IoctlSetInt(int(device.Fd()), unix.LOOP_SET_CAPACITY, 0); err != nil {
		return err
	}
	return run(ctx, "resize2fs", device.Name())
}

// growUnmounted enlarges an image that is not mounted. resize2fs saves each block to an undo file before overwriting
// it. If that file exists, an earlier run was interrupted, and the image is restored first.
func growUnmounted(ctx context.Context, dir string, size int64) error {
	image, undo := filepath.Join(dir, imageFile), filepath.Join(dir, undoFile)
	if exists(undo) {
		if err := undoGrowth(ctx, image, undo); err != nil {
			return err
		}
		if err := syncAndRemove(image, undo); err != nil {
			return err
		}
	}
	if err := lengthen(image, size); err != nil {
		return err
	}
	if err := repair(ctx, image); err != nil {
		return err
	}
	if err := run(ctx, "resize2fs", "-z", undo, image); err != nil {
		return err
	}
	return syncAndRemove(image, undo)
}

// undoGrowth restores an image after resize2fs was interrupted. e2undo refuses an undo file that has no header yet, and
// an image whose superblock is newer than that header.
func undoGrowth(ctx context.Context, image, undo string) error {
	refused := run(ctx, "e2undo", undo, image)
	if refused == nil {
		return nil
	}
	if run(ctx, "e2fsck", "-f", "-n", image) == nil { // resize2fs had not begun, or was done
		return nil
	}
	// With -f, e2undo would also write blocks that are damaged in the undo file. A dry run finds those.
	if err := run(ctx, "e2undo", "-f", "-n", undo, image); err != nil {
		return errors.Join(refused, err)
	}
	return run(ctx, "e2undo", "-f", undo, image)
}

// repair runs e2fsck to fix damage from an unclean shutdown, as a boot would.
func repair(ctx context.Context, image string) error {
	err := run(ctx, "e2fsck", "-f", "-p", image)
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
	return durable.SyncDir(filepath.Dir(undo)) // it must not come back after a crash, when the image has newer data
}

// lengthen extends an image file to at least size.
func lengthen(image string, size int64) error {
	info, err := os.Stat(image)
	if err != nil || info.Size() >= wholeBlocks(size) {
		return err
	}
	return os.Truncate(image, wholeBlocks(size))
}

// imageSize returns the size of the file system in an image. The file may be longer, if enlarging it was interrupted.
func imageSize(image string) (int64, error) {
	const (
		superblock = 1024
		magicAt    = 0x38
		magic      = 0xEF53
		blocksLow  = 0x4
		blocksHigh = 0x150
		blockShift = 0x18
		smallest   = 10 // a block has 1 KiB << blockShift
	)
	f, err := os.Open(image)
	if err != nil {
		return 0, err
	}
	defer f.Close()
	var b [superblock]byte
	if _, err := f.ReadAt(b[:], superblock); err != nil {
		return 0, fmt.Errorf("read %s: %w", image, err)
	}
	number := binary.LittleEndian
	if number.Uint16(b[magicAt:]) != magic {
		return 0, fmt.Errorf("%s holds no ext4 file system: it is left as it is", image)
	}
	blocks := uint64(number.Uint32(b[blocksHigh:]))<<32 | uint64(number.Uint32(b[blocksLow:]))
	return int64(blocks << (smallest + number.Uint32(b[blockShift:]))), nil
}
