package pgdata

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
)

const (
	// maxSegments bounds the listing of pg_wal. They would take 1.5 TiB.
	maxSegments = 100_000
	// heldSegments covers a database that writes little, and whose checkpoints therefore finish within seconds.
	heldSegments = 2
	nameLength   = 24
)

// ErrGap means that the directory no longer has the requested part of the log.
var ErrGap = errors.New("PostgreSQL has removed a WAL segment before it was copied")

// SegmentStart returns the first LSN of the segment that has an LSN.
func (c *Control) SegmentStart(lsn int64) int64 { return lsn - lsn%c.segmentSize }

func (c *Control) segmentPath(lsn int64) string {
	return fmt.Sprintf("%s/%08X%08X%08X", walDir, c.timeline, lsn>>32, lsn&math.MaxUint32/c.segmentSize)
}

// begins reports whether a file has the segment that begins at an LSN. Its name does not tell: a recycled segment has
// a new name, but keeps its old content until the server gets to it.
func (c *Control) begins(file *os.File, start int64) bool {
	header := make([]byte, longHeaderSize)
	_, err := file.ReadAt(header, 0)
	return err == nil && pageAddress(header) == start && order.Uint64(header[shortHeaderSize:]) == c.system
}

// HasReached reports whether the server has begun the segment of an LSN, or has a checkpoint beyond it.
func (d *Dir) HasReached(lsn int64) bool {
	file, err := d.openFile(d.segmentPath(lsn), os.O_RDONLY)
	if err != nil {
		return d.Refresh() == nil && d.Checkpoint > lsn
	}
	defer file.Close()
	return d.begins(file, d.SegmentStart(lsn))
}

// Hold keeps the segment of an LSN and the next one readable, even if the server deletes them. It releases those that
// were held before.
func (d *Dir) Hold(lsn int64) {
	for _, file := range d.held {
		_ = file.Close()
	}
	d.held = nil
	for i := range int64(heldSegments) {
		if file, err := d.openFile(d.segmentPath(lsn+i*d.segmentSize), os.O_RDONLY); err == nil {
			d.held = append(d.held, file)
		}
	}
}

// Inherit takes over the segments that another Dir holds, and closes it. earlier may be nil.
func (d *Dir) Inherit(earlier *Dir) {
	if earlier != nil {
		d.held, earlier.held = earlier.held, d.held
		earlier.Close()
	}
}

// laterSegments returns the paths of the segments after that of an LSN.
func (d *Dir) laterSegments(lsn int64) (paths []string, err error) {
	entries, err := readDir(d.root, walDir, maxSegments)
	for _, entry := range entries {
		name := walDir + "/" + entry.Name()
		if len(entry.Name()) == nameLength && name > d.segmentPath(lsn) {
			paths = append(paths, name)
		}
	}
	return paths, err
}

// openSegment returns the segment that begins at an LSN, or ErrGap.
func (d *Dir) openSegment(start int64) (_ *os.File, release func(), _ error) {
	file, err := d.openFirst(start, d.segmentPath(start))
	if errors.Is(err, ErrGap) {
		for _, held := range d.held {
			if d.begins(held, start) {
				return held, func() {}, nil
			}
		}
		recycled, _ := d.laterSegments(start) // without them, the gap stays
		file, err = d.openFirst(start, recycled...)
	}
	return file, func() { _ = file.Close() }, err
}

func (d *Dir) openFirst(start int64, paths ...string) (*os.File, error) {
	for _, name := range paths {
		file, err := d.openFile(name, os.O_RDONLY)
		switch {
		case errors.Is(err, fs.ErrNotExist):
		case err != nil:
			return nil, err
		case d.begins(file, start):
			return file, nil
		default:
			_ = file.Close()
		}
	}
	return nil, ErrGap
}

// CopyLog writes the log from the start of a segment up to an LSN. After ErrGap, what it has written is invalid.
func (d *Dir) CopyLog(w io.Writer, start, end int64) error {
	for ; start < end; start += d.segmentSize {
		file, release, err := d.openSegment(start)
		if err == nil {
			_, err = io.CopyN(w, io.NewSectionReader(file, 0, d.segmentSize), min(d.segmentSize, end-start))
		}
		if err == nil && !d.begins(file, start) { // the server overwrites a segment from its start
			err = ErrGap
		}
		release()
		if err != nil {
			return err
		}
	}
	return nil
}
