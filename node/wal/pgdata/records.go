package pgdata

import (
	"cmp"
	"context"
	"errors"
	"hash/crc32"
	"io"
	"os"
	"time"
)

// The layout of the log, from PostgreSQL's xlog_internal.h and xlogrecord.h.
const (
	pageSize         = 8192
	shortHeaderSize  = 24
	longHeaderSize   = 40 // of the first page of a segment
	recordHeaderSize = 24
	recordAlignment  = 8

	pageContinuesRecord  = 0x1
	pageOverwritesRecord = 0x8 // a crash has cut off the record that should continue here

	offsetPrevious = 8
	offsetInfo     = 16
	offsetManager  = 17
	offsetCRC      = 20
)

// The records that matter here, as their resource manager and operation.
const (
	recordSwitch          = 0x0040
	recordParameterChange = 0x0060
	recordCommit          = 0x0100
	recordPrepare         = 0x0110
	recordAbort           = 0x0120
	recordCommitPrepared  = 0x0130
	recordAbortPrepared   = 0x0140
	recordNewTablespace   = 0x0500
	transactionHasInfo    = 0x0080 // a flag of commits and aborts
)

// readAhead is how much of a segment is read at a time. It divides every segment size.
const readAhead = 16 * pageSize

// postgresEpoch is 2000-01-01, in Unix microseconds.
const postgresEpoch = 946_684_800_000_000

var (
	errEndOfLog = errors.New("end of the log")
	errCutOff   = errors.New("the record was never completed")
)

// errNoReplay is an ErrGap with another cause.
type errNoReplay struct{}

func (errNoReplay) Unwrap() error { return ErrGap }

func (errNoReplay) Error() string {
	return "the WAL has a new tablespace or wal_level=minimal, so the copies wait for the next checkpoint"
}

func pageAddress(page []byte) int64 { return int64(order.Uint64(page[8:])) }

// Record identifies a record of the log. The checksum tells apart two logs that have diverged.
type Record struct {
	LSN, End int64
	CRC      int64
}

// recordHead is the beginning of a record. It is long enough for the fields that this package reads.
type recordHead [72]byte

func (h *recordHead) kind() int { return int(h[offsetManager])<<8 | int(h[offsetInfo]&0xF0) }

// data returns the main data of a record that refers to no block.
func (h *recordHead) data() []byte {
	const origin, topTransaction, longData = 253, 252, 254
	rest := h[recordHeaderSize:]
	if rest[0] == origin {
		rest = rest[3:]
	}
	if rest[0] == topTransaction {
		rest = rest[5:]
	}
	if rest[0] == longData {
		return rest[5:]
	}
	return rest[2:]
}

// transactionEnd returns the time of a record that commits, aborts or prepares a transaction. No other record has one.
func (h *recordHead) transactionEnd() (_ time.Time, ok bool) {
	const offsetPreparedAt = 16
	var offset int
	switch h.kind() &^ transactionHasInfo {
	case recordCommit, recordCommitPrepared, recordAbort, recordAbortPrepared:
	case recordPrepare:
		offset = offsetPreparedAt
	default:
		return time.Time{}, false
	}
	return time.UnixMicro(int64(order.Uint64(h.data()[offset:])) + postgresEpoch), true
}

// preventsReplay reports whether an earlier backup cannot be rolled forward past the record. With the minimal level,
// the log lacks writes. A tablespace needs a directory that is in no backup.
func (h *recordHead) preventsReplay() bool {
	const offsetLevel = 20
	if h.kind() == recordParameterChange {
		return order.Uint32(h.data()[offsetLevel:]) == walLevelMinimal
	}
	return h.kind() == recordNewTablespace
}

// RecordAt returns the record at an LSN, or ErrGap.
func (d *Dir) RecordAt(lsn int64) (Record, error) {
	r := d.newReader(lsn)
	defer r.close()
	record, err := r.next()
	if errors.Is(err, errEndOfLog) || err == nil && record.LSN != lsn {
		err = ErrGap
	}
	return record, err
}

// Follow verifies the log from a record on, and returns its last record. The error is ErrGap if the log has another
// record there, if it cannot be replayed, or if the server is known to have written more than can be read.
func (d *Dir) Follow(ctx context.Context, from Record) (Record, error) {
	for {
		last, err := d.scan(ctx, from, func(_ Record, head *recordHead) error {
			if head.preventsReplay() {
				return errNoReplay{}
			}
			return nil
		})
		if err == nil && last.LSN < d.Checkpoint {
			err = ErrGap
		}
		if err != nil {
			return last, err
		}
		// A segment is removed only after a later checkpoint, which may have finished during the scan.
		if err := d.Refresh(); err != nil || last.LSN >= d.Checkpoint {
			return last, err
		}
		from = last
	}
}

// Last returns the last record of the log.
func (d *Dir) Last(ctx context.Context) (Record, error) {
	checkpoint, err := d.RecordAt(d.Checkpoint)
	if err != nil {
		return Record{}, err
	}
	return d.Follow(ctx, checkpoint)
}

// Cut finds the record with which a restored log must end: the last one that ends a transaction in time. Later records
// must go even without a commit record, because PostgreSQL would replay some of them, such as those of DROP DATABASE.
type Cut struct {
	Limit   time.Time // zero for none
	Last    Record    // the best record so far; it must begin as the last one of the backup
	IsFinal bool      // a transaction after Limit was found
}

var errPastLimit = errors.New("the transaction is too late")

// Advance verifies the log from a record on, and updates the cut. It returns the last record that it has accepted.
func (d *Dir) Advance(ctx context.Context, from Record, cut *Cut) (Record, error) {
	last, err := d.scan(ctx, from, func(record Record, head *recordHead) error {
		at, endsTransaction := head.transactionEnd()
		if !endsTransaction {
			return nil
		}
		if !cut.Limit.IsZero() && at.After(cut.Limit) {
			return errPastLimit
		}
		cut.Last = record
		return nil
	})
	if errors.Is(err, errPastLimit) {
		cut.IsFinal = true
		return last, nil
	}
	return last, err
}

// scan passes each valid record after from to accept, until that fails. It returns the last accepted record.
func (d *Dir) scan(ctx context.Context, from Record, accept func(Record, *recordHead) error) (Record, error) {
	r := d.newReader(from.LSN)
	defer r.close()
	last, err := r.next()
	isOther := err == nil && (last.LSN != from.LSN || last.CRC != from.CRC)
	if isOther || errors.Is(err, errEndOfLog) {
		return last, ErrGap
	}
	if err != nil {
		return last, err
	}
	for {
		record, err := r.next()
		isLeftOver := err == nil && int64(order.Uint64(r.head[offsetPrevious:])) != last.LSN // from before a crash
		if isLeftOver || errors.Is(err, errEndOfLog) {
			return last, nil
		}
		if err != nil {
			return last, err
		}
		if err := cmp.Or(ctx.Err(), accept(record, &r.head)); err != nil {
			return last, err
		}
		last = record
	}
}

// reader reads the records of a log.
type reader struct {
	dir  *Dir
	lsn  int64      // of the next byte
	head recordHead // of the last record

	segment      *os.File // may be nil
	release      func()
	segmentStart int64
	buffer       []byte
	bufferStart  int64
}

func (d *Dir) newReader(lsn int64) *reader {
	return &reader{dir: d, lsn: max(lsn, 0), buffer: make([]byte, readAhead), bufferStart: -1}
}

func (r *reader) close() {
	if r.segment != nil {
		r.release()
		r.segment = nil
	}
}

// next returns the next complete record, or errEndOfLog.
func (r *reader) next() (Record, error) {
	record, err := r.readRecord()
	for errors.Is(err, errCutOff) {
		record, err = r.readRecord()
	}
	step := int64(recordAlignment)
	if r.head.kind() == recordSwitch {
		step = r.dir.segmentSize
	}
	r.lsn = (r.lsn + step - 1) / step * step
	return record, err
}

func (r *reader) readRecord() (Record, error) {
	rest, err := r.restOfPage(0)
	if err != nil || len(rest) < recordAlignment {
		return Record{}, cmp.Or(err, errEndOfLog)
	}
	start, size := r.lsn, int(order.Uint32(rest))
	if size < recordHeaderSize {
		return Record{}, errEndOfLog
	}
	r.head = recordHead{}
	var sum uint32
	for done := 0; ; {
		part := rest[:min(len(rest), size-done)]
		copy(r.head[min(done, len(r.head)):], part)
		inHeader := min(max(recordHeaderSize-done, 0), len(part))
		sum = crc32.Update(sum, castagnoli(), part[inHeader:])
		done += len(part)
		r.lsn += int64(len(part))
		if done == size {
			break
		}
		if rest, err = r.restOfPage(size - done); err != nil {
			return Record{}, err
		}
	}
	sum = crc32.Update(sum, castagnoli(), r.head[:offsetCRC])
	if sum != order.Uint32(r.head[offsetCRC:]) {
		return Record{}, errEndOfLog
	}
	return Record{LSN: start, End: r.lsn, CRC: int64(sum)}, nil
}

// restOfPage skips the header of a new page, and returns the bytes up to the page's end. missing is how many bytes
// the current record still lacks.
func (r *reader) restOfPage(missing int) ([]byte, error) {
	page, err := r.page()
	if err != nil {
		return nil, err
	}
	if r.lsn%pageSize > 0 {
		return page[r.lsn%pageSize:], nil
	}
	flags, continued := order.Uint16(page[2:]), int(order.Uint32(page[16:]))
	switch {
	case missing > 0 && flags&pageOverwritesRecord != 0:
		return nil, errCutOff
	case continued != missing, (flags&pageContinuesRecord != 0) != (missing > 0):
		return nil, errEndOfLog
	case r.lsn == r.segmentStart:
		r.lsn += longHeaderSize
	default:
		r.lsn += shortHeaderSize
	}
	return page[r.lsn%pageSize:], nil
}

// page returns the page of the next byte.
func (r *reader) page() ([]byte, error) {
	if start := r.lsn - r.lsn%readAhead; start != r.bufferStart {
		err := r.fill(start)
		if errors.Is(err, ErrGap) || errors.Is(err, io.EOF) {
			return nil, errEndOfLog
		}
		if err != nil {
			return nil, err
		}
	}
	address := r.lsn - r.lsn%pageSize
	page := r.buffer[address-r.bufferStart:][:pageSize]
	if pageAddress(page) != address {
		return nil, errEndOfLog
	}
	return page, nil
}

func (r *reader) fill(lsn int64) (err error) {
	if start := r.dir.SegmentStart(lsn); r.segment == nil || start != r.segmentStart {
		r.close()
		r.segmentStart = start
		if r.segment, r.release, err = r.dir.openSegment(start); err != nil {
			return err
		}
	}
	r.bufferStart = lsn
	_, err = r.segment.ReadAt(r.buffer, lsn-r.segmentStart)
	return err
}
