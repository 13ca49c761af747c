package treesync

import (
	"fmt"
	"os"

	"golang.org/x/sys/unix"
)

// writebackSize is how much data may wait in memory before the disk is told to write it.
const writebackSize = 8 << 20

// edit changes a regular file of the destination from start to end, and keeps track of its blocks.
type edit struct {
	*handle
	hasher *hasher
	file   *os.File // nil until the first change

	blocks []block // those before offset
	old    []block // those that may follow
	offset int64

	dirty     int64 // bytes written since the last writeback
	dirtyFrom int64 // where that ended
}

// begin prepares a change to a range, and forgets the blocks that overlap it.
func (e *edit) begin(offset, length int64) (err error) {
	if offset < e.offset {
		return fmt.Errorf("%w: the offsets do not ascend", errProtocol)
	}
	for ; len(e.old) > 0 && e.old[0].offset < offset+length; e.old = e.old[1:] {
		if e.old[0].end() <= offset {
			e.blocks = append(e.blocks, e.old[0])
		}
	}
	e.offset = offset + length
	if e.file == nil {
		e.file, err = e.open(unix.O_WRONLY)
	}
	return err
}

// resize must be the first change.
func (e *edit) resize(size int64) error {
	if err := e.begin(0, 0); err != nil {
		return err
	}
	// A block that is cut stays until the write or hole that replaces its beginning.
	for len(e.old) > 0 && e.old[len(e.old)-1].offset >= size {
		e.old = e.old[:len(e.old)-1]
	}
	return e.place.wrap("resize", e.file.Truncate(size))
}

func (e *edit) punch(offset, length int64) error {
	if err := e.begin(offset, length); err != nil {
		return err
	}
	const mode = unix.FALLOC_FL_PUNCH_HOLE | unix.FALLOC_FL_KEEP_SIZE
	return e.place.wrap("punch a hole in", unix.Fallocate(int(e.file.Fd()), mode, offset, length))
}

func (e *edit) write(offset int64, data []byte) error {
	if err := e.begin(offset, int64(len(data))); err != nil {
		return err
	}
	if _, err := e.file.WriteAt(data, offset); err != nil {
		return e.place.wrap("write", err)
	}
	e.blocks = e.hasher.appendBlocks(e.blocks, offset, data)
	e.dirty += int64(len(data))
	if e.dirty >= writebackSize {
		// This is only a hint. The sync at the end reports errors.
		_ = unix.SyncFileRange(int(e.file.Fd()), e.dirtyFrom, e.offset-e.dirtyFrom, unix.SYNC_FILE_RANGE_WRITE)
		e.dirty, e.dirtyFrom = 0, e.offset
	}
	return nil
}

// finish returns the file's blocks.
func (e *edit) finish() (blocks []block, err error) {
	if e.file != nil {
		err = e.place.wrap("write", e.file.Close())
	}
	return append(e.blocks, e.old...), err
}
