// Package pgdatatest writes the control file and the log of a PostgreSQL database, for tests that cannot run one.
package pgdatatest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
)

// SegmentSize is the smallest that PostgreSQL allows.
const SegmentSize = 1 << 20

const pageSize = 8192

var (
	order = binary.NativeEndian
	table = crc32.MakeTable(crc32.Castagnoli)
	row   = regexp.MustCompile(`<row (\w+)>`)
)

// Database is a running database. A copy of the value goes on from the same point.
type Database struct {
	Dir string

	t          testing.TB
	last, next int64 // LSNs
}

// New creates a database in a directory.
func New(t testing.TB, dir string) *Database {
	d := &Database{Dir: dir, t: t, next: SegmentSize}
	d.check(errors.Join(os.MkdirAll(dir+"/global", 0o700), os.MkdirAll(dir+"/pg_wal", 0o700)))
	d.Checkpoint()
	return d
}

func (d *Database) check(err error) {
	if err != nil {
		d.t.Fatal(err)
	}
}

// Commit logs a transaction, which Rows finds unless it crosses a page.
func (d *Database) Commit(name string) {
	at := time.Since(time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)).Microseconds()
	d.log(1, fmt.Appendf(order.AppendUint64([]byte{255, 8}, uint64(at)), "<row %s>", name))
}

// Fill logs one record that is as large as some segments.
func (d *Database) Fill(segments int) { d.log(10, bytes.Repeat([]byte{1}, segments*SegmentSize)) }

// Checkpoint deletes all segments but the current one.
func (d *Database) Checkpoint() {
	d.checkpoint(6)
	for lsn := d.last - SegmentSize; lsn > 0; lsn -= SegmentSize {
		d.check(os.RemoveAll(d.Segment(lsn)))
	}
}

// ShutDown marks the database as stopped, until the next Checkpoint.
func (d *Database) ShutDown() { d.checkpoint(1) }

func (d *Database) checkpoint(state uint32) {
	d.log(0, nil)
	control := make([]byte, pageSize)
	order.PutUint64(control[32:], uint64(d.last))
	for offset, value := range map[int]uint32{8: 1300, 16: state, 48: 1, 172: 1, 224: pageSize, 228: SegmentSize} {
		order.PutUint32(control[offset:], value)
	}
	order.PutUint32(control[288:], crc32.Checksum(control[:288], table))
	d.check(atomicfile.ReplaceFile(d.Dir+"/global/pg_control", control))
}

// Segment returns the path of the file with an LSN.
func (d *Database) Segment(lsn int64) string {
	return fmt.Sprintf("%s/pg_wal/00000001%016X", d.Dir, lsn/SegmentSize)
}

func (d *Database) log(manager byte, data []byte) {
	record := append(make([]byte, 24), data...)
	order.PutUint32(record, uint32(len(record)))
	order.PutUint64(record[8:], uint64(d.last))
	record[17] = manager
	order.PutUint32(record[20:], crc32.Update(crc32.Checksum(data, table), table, record[:20]))
	d.beginPage(0)
	d.last = d.next
	for len(record) > 0 {
		d.beginPage(len(record))
		size := min(len(record), int(pageSize-d.next%pageSize))
		d.write(record[:size])
		record = record[size:]
	}
	d.next = (d.next + 7) &^ 7
}

// beginPage writes a page header if one is due. continued is what the current record still lacks.
func (d *Database) beginPage(continued int) {
	header := make([]byte, 40)
	order.PutUint16(header[2:], uint16(min(continued, 1)))
	order.PutUint64(header[8:], uint64(d.next))
	order.PutUint32(header[16:], uint32(continued))
	if d.next%SegmentSize == 0 {
		d.write(header)
	} else if d.next%pageSize == 0 {
		d.write(header[:24])
	}
}

func (d *Database) write(data []byte) {
	file, err := os.OpenFile(d.Segment(d.next), os.O_WRONLY|os.O_CREATE, 0o600)
	d.check(err)
	d.check(file.Truncate(SegmentSize))
	_, err = file.WriteAt(data, d.next%SegmentSize)
	d.check(errors.Join(err, file.Close()))
	d.next += int64(len(data))
}

// Rows returns the names of the transactions in the log of a data directory, separated by spaces.
func Rows(t testing.TB, dir string) string {
	var names []string
	segments, _ := filepath.Glob(dir + "/pg_wal/*")
	for _, segment := range segments {
		data, err := os.ReadFile(segment)
		if err != nil {
			t.Fatal(err)
		}
		for _, match := range row.FindAllSubmatch(data, -1) {
			names = append(names, string(match[1]))
		}
	}
	return strings.Join(names, " ")
}
