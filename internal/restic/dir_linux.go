package restic

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"
	"unicode/utf8"

	"golang.org/x/sys/unix"
)

// measure describes the files below dir. A file with several names counts once.
func measure(ctx context.Context, dir string) (found inventory, err error) {
	const blockSize = 512
	linked := map[uint64]bool{}
	err = filepath.Walk(dir, func(path string, info fs.FileInfo, err error) error {
		if err == nil && info.Mode().Type() == fs.ModeSymlink && hasBinaryTarget(path) {
			found.binaryLinks++
		}
		if err != nil || !info.Mode().IsRegular() { // restic reports the errors that matter
			return context.Cause(ctx)
		}
		stat := info.Sys().(*syscall.Stat_t)
		if linked[stat.Ino] {
			return nil
		}
		if stat.Nlink > 1 {
			linked[stat.Ino] = true
		}
		found.size += stat.Size
		found.onDisk += min(stat.Size, stat.Blocks*blockSize)
		return context.Cause(ctx)
	})
	return found, err
}

func hasBinaryTarget(link string) bool {
	target, _ := os.Readlink(link) // it may have vanished
	return !utf8.ValidString(target)
}

// maxAttributes is Linux's limit for an extended attribute, and for the list of their names.
const maxAttributes = 64 << 10

// readRoot returns the attributes of a directory as UID:GID:MODE, followed by :NAME:VALUE in base64 for each extended
// attribute.
func readRoot(dir string) (string, error) {
	var stat unix.Stat_t
	if err := unix.Stat(dir, &stat); err != nil {
		return "", &fs.PathError{Op: "stat", Path: dir, Err: err}
	}
	root := fmt.Sprintf("%d:%d:%o", stat.Uid, stat.Gid, stat.Mode&^unix.S_IFMT)
	buffer := make([]byte, maxAttributes)
	n, _ := unix.Listxattr(dir, buffer) // the file system may have none
	encode := base64.RawURLEncoding.EncodeToString
	for name := range strings.SplitSeq(string(buffer[:max(n, 0)]), "\x00") {
		// A security label belongs to the node.
		if n, err := unix.Getxattr(dir, name, buffer); err == nil && !strings.HasPrefix(name, "security.") {
			root += ":" + encode([]byte(name)) + ":" + encode(buffer[:n])
		}
	}
	return root, nil
}

// writeRoot gives a directory the attributes that readRoot has returned. It does nothing for "".
func writeRoot(dir, root string) error {
	if root == "" {
		return nil
	}
	var uid, gid int
	var mode uint32
	if _, err := fmt.Sscanf(root, "%d:%d:%o", &uid, &gid, &mode); err != nil {
		return err
	}
	if err := cmp.Or(unix.Chown(dir, uid, gid), unix.Chmod(dir, mode)); err != nil {
		return err
	}
	for rest := strings.Split(root, ":")[3:]; len(rest) >= 2; rest = rest[2:] {
		name, nameErr := base64.RawURLEncoding.DecodeString(rest[0])
		value, valueErr := base64.RawURLEncoding.DecodeString(rest[1])
		if err := cmp.Or(nameErr, valueErr); err != nil {
			return err
		}
		if err := unix.Setxattr(dir, string(name), value, 0); err != nil && !errors.Is(err, unix.ENOTSUP) {
			return err
		}
	}
	return nil
}

// freeBytes returns how much fits into a directory. It respects a project quota.
func freeBytes(dir string) (int64, error) {
	var stat unix.Statfs_t
	if err := unix.Statfs(dir, &stat); err != nil {
		return 0, &fs.PathError{Op: "statfs", Path: dir, Err: err}
	}
	return int64(stat.Bfree) * int64(stat.Bsize), nil
}

func syncFileSystem(dir string) error {
	file, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer file.Close()
	return os.NewSyscallError("syncfs", unix.Syncfs(int(file.Fd())))
}

// replacedSince reports whether a file is gone, or was created after start.
func replacedSince(path string, start time.Time) bool {
	var stat unix.Statx_t
	if err := unix.Statx(unix.AT_FDCWD, path, unix.AT_SYMLINK_NOFOLLOW, unix.STATX_BTIME, &stat); err != nil {
		return errors.Is(err, unix.ENOENT) || errors.Is(err, unix.ENOTDIR)
	}
	return time.Unix(stat.Btime.Sec, int64(stat.Btime.Nsec)).After(start)
}
