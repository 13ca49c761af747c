package pgdata

import (
	"cmp"
	"os"
	"syscall"

	"golang.org/x/sys/unix"
)

// Writer extends the log of a restored directory with what CopyLog has written.
type Writer struct {
	dir  *Dir
	lsn  int64 // of the next byte
	skip int64 // the log before this LSN stays as it is
}

// NewWriter returns a Writer for a copy that begins at an LSN. It ignores everything up to the end of a record.
func (d *Dir) NewWriter(start int64, after Record) *Writer {
	return &Writer{dir: d, lsn: start, skip: after.End}
}

func (w *Writer) Write(data []byte) (int, error) {
	ignored := min(max(w.skip-w.lsn, 0), int64(len(data)))
	w.lsn += ignored
	for rest := data[ignored:]; len(rest) > 0; {
		offset := w.lsn % w.dir.segmentSize
		part := rest[:min(int64(len(rest)), w.dir.segmentSize-offset)]
		err := w.dir.editSegment(w.lsn, func(file *os.File) error {
			_, err := file.WriteAt(part, offset)
			return err
		})
		if err != nil {
			return 0, err
		}
		w.lsn += int64(len(part))
		rest = rest[len(part):]
	}
	return len(data), nil
}

// editSegment creates the segment of an LSN if necessary, and leaves it with the size and owner that the server needs.
func (d *Dir) editSegment(lsn int64, edit func(*os.File) error) error {
	control, err := d.root.Stat(controlFile)
	if err != nil {
		return err
	}
	file, err := d.openFile(d.segmentPath(lsn), os.O_WRONLY|os.O_CREATE)
	if err != nil {
		return err
	}
	owner := control.Sys().(*syscall.Stat_t)
	return cmp.Or(
		edit(file),
		file.Truncate(d.segmentSize),
		file.Chown(int(owner.Uid), int(owner.Gid)),
		file.Chmod(control.Mode().Perm()),
		file.Close(),
	)
}

// Truncate makes a record the last one of the log.
func (d *Dir) Truncate(last Record) error {
	lastByte := last.End - 1
	later, err := d.laterSegments(lastByte)
	for _, name := range later {
		err = cmp.Or(err, d.root.Remove(name))
	}
	cut := func(file *os.File) error { return file.Truncate(last.End - d.SegmentStart(lastByte)) }
	return cmp.Or(err, d.editSegment(lastByte, cut))
}

// Sync writes the log to disk.
func (d *Dir) Sync() error {
	dir, err := d.root.Open(".")
	if err != nil {
		return err
	}
	defer dir.Close()
	return os.NewSyscallError("syncfs", unix.Syncfs(int(dir.Fd())))
}
