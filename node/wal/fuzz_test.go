package wal

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"os"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/node/wal/pgdata"
	"github.com/mainstay-cluster/mainstay/node/wal/pgdata/pgdatatest"
)

const (
	fuzzPageSize = 8192
	// firstRecordOffset is the size of the header with which a segment begins.
	firstRecordOffset = 40
	// fuzzedLogSize is enough for a record that crosses a page.
	fuzzedLogSize = 2 * fuzzPageSize
)

var crcTable = crc32.MakeTable(crc32.Castagnoli)

func checkFuzz(t testing.TB, err error) {
	if t.Helper(); err != nil {
		t.Fatal(err)
	}
}

// sealRecords gives the records of the first page their checksums and links, which fuzzing would never find.
func sealRecords(log []byte) {
	const headerSize, offsetPrevious, offsetCRC = 24, 8, 20
	order, previous := binary.NativeEndian, 0
	for at := firstRecordOffset; at+headerSize <= fuzzPageSize; {
		size := int(order.Uint32(log[at:]))
		if size < headerSize || at+size > fuzzPageSize {
			return
		}
		record := log[at : at+size]
		if previous > 0 {
			order.PutUint64(record[offsetPrevious:], uint64(pgdatatest.SegmentSize+previous))
		}
		sum := crc32.Update(crc32.Checksum(record[headerSize:], crcTable), crcTable, record[:offsetCRC])
		order.PutUint32(record[offsetCRC:], sum)
		previous, at = at, (at+size+7)&^7
	}
}

// FuzzLog reads any bytes as the beginning of a segment. The records must lie within those bytes, and be found again
// by their LSN. A log that a crash has cut short must not reach further than the whole one.
func FuzzLog(f *testing.F) {
	db := pgdatatest.New(f, f.TempDir())
	path := db.Segment(pgdatatest.SegmentSize)
	addSeed := func(size int) {
		log, err := os.ReadFile(path)
		checkFuzz(f, err)
		f.Add(log[:size], uint16(size/2), true)
	}
	db.Commit("first")
	db.Commit("second")
	addSeed(256)
	db.Commit(string(make([]byte, fuzzPageSize)))
	db.Commit("last")
	addSeed(fuzzPageSize + 512)

	dir, err := pgdata.Open(db.Dir)
	checkFuzz(f, err)
	defer dir.Close()
	segment, err := os.OpenFile(path, os.O_WRONLY, 0)
	checkFuzz(f, err)
	defer segment.Close()

	readLast := func(t *testing.T, log []byte) pgdata.Record {
		_, err := segment.WriteAt(log, 0)
		checkFuzz(t, err)
		first, err := dir.RecordAt(dir.Checkpoint)
		if errors.Is(err, pgdata.ErrGap) {
			return pgdata.Record{}
		}
		checkFuzz(t, err)
		return checkRecords(t, dir, first)
	}
	f.Fuzz(func(t *testing.T, data []byte, crashAt uint16, isSealed bool) {
		log := make([]byte, fuzzedLogSize)
		copy(log, data)
		if isSealed {
			sealRecords(log)
		}
		whole := readLast(t, log)
		kept := int64(crashAt % fuzzedLogSize)
		clear(log[kept:])
		short := readLast(t, log)
		// Zeros may complete the one record that the crash has hit.
		if short.End > whole.End && short.End <= pgdatatest.SegmentSize+kept {
			t.Errorf("the whole log ends with %+v, but a part of it with %+v", whole, short)
		}
	})
}

// checkRecords reads a log in every way, compares the results, and returns the last record.
func checkRecords(t *testing.T, dir *pgdata.Dir, first pgdata.Record) pgdata.Record {
	all := pgdata.Cut{Last: first}
	last, err := dir.Advance(t.Context(), first, &all)
	checkFuzz(t, err)
	if last.LSN < first.LSN || last.End <= last.LSN || last.End > pgdatatest.SegmentSize+fuzzedLogSize {
		t.Errorf("the log begins with %+v, and ends with %+v", first, last)
	}
	if again, err := dir.RecordAt(last.LSN); err != nil || again != last {
		t.Errorf("RecordAt returns %+v and %v, want %+v", again, err, last)
	}
	followed, err := dir.Follow(t.Context(), first)
	if !errors.Is(err, pgdata.ErrGap) && (err != nil || followed != last) {
		t.Errorf("Follow returns %+v and %v, want %+v", followed, err, last)
	}
	limited := pgdata.Cut{Last: first, Limit: time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)}
	_, err = dir.Advance(t.Context(), first, &limited)
	checkFuzz(t, err)
	if limited.Last.LSN > all.Last.LSN || all.Last.LSN > last.LSN {
		t.Errorf("the cut is %+v with a limit and %+v without, in a log that ends with %+v", limited, all, last)
	}
	return last
}

// FuzzControl reads any bytes as pg_control. If they are accepted, they must be safe for finding the log.
func FuzzControl(f *testing.F) {
	const size = 512
	db := pgdatatest.New(f, f.TempDir())
	file, err := os.OpenFile(db.Dir+"/global/pg_control", os.O_RDWR, 0)
	checkFuzz(f, err)
	defer file.Close()
	seed := make([]byte, size)
	_, err = file.ReadAt(seed, 0)
	checkFuzz(f, err)
	f.Add(seed, int64(pgdatatest.SegmentSize+firstRecordOffset))
	f.Add(seed, int64(-1))
	f.Add(seed, int64(1<<63-1))
	f.Fuzz(func(t *testing.T, data []byte, checkpoint int64) {
		const offsetCheckpoint = 32
		control := make([]byte, size)
		copy(control, data)
		binary.NativeEndian.PutUint64(control[offsetCheckpoint:], uint64(checkpoint))
		for _, end := range []int{288, 292} { // the version decides where the checksum is
			binary.NativeEndian.PutUint32(control[end:], crc32.Checksum(control[:end], crcTable))
		}
		_, err := file.WriteAt(control, 0)
		checkFuzz(t, err)
		dir, err := pgdata.Open(db.Dir)
		if _, isUnsupported := errors.AsType[pgdata.Unsupported](err); isUnsupported {
			return
		}
		checkFuzz(t, err)
		defer dir.Close()
		if last, err := dir.Last(t.Context()); err == nil && last.LSN < checkpoint {
			t.Errorf("the log ends with %+v, before its checkpoint at %d", last, checkpoint)
		}
	})
}
