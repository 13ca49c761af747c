package state

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash"
	"hash/crc32"
	"io"
	"slices"
	"strconv"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// A snapshot file is
//
//	magic · format · version · index · staged id · staged parts · number of kinds
//	for each kind: group/version/kind · number of objects · for each object: resourceVersion · payload
//	CRC32C of everything before it, 4 bytes little endian
//
// Numbers are unsigned varints. Strings and payloads are preceded by their length, lists by their number of items.
const (
	snapshotMagic  = "mainstay-snapshot\n"
	snapshotFormat = 1
	// maxFrame limits how much memory a corrupt length can make us allocate. It is twice the size of an object with the
	// largest allowed spec and status.
	maxFrame = 4 * maxObject
)

// Persist writes the snapshot to w. It encodes one object at a time, so it needs no second copy in memory. It is safe
// while Apply runs.
func (s *Snapshot) Persist(w io.Writer) error {
	e := &encoder{w: bufio.NewWriterSize(w, 1<<16), sum: crc32.New(castagnoli)}
	e.raw([]byte(snapshotMagic))
	e.uvarint(snapshotFormat, uint64(s.Version), s.Index, s.staged.id, uint64(len(s.staged.parts)))
	for _, part := range s.staged.parts {
		e.bytes(part)
	}
	tables := slices.DeleteFunc(slices.Clone(s.tables), (*table).isOmitted)
	e.uvarint(uint64(len(tables)))
	for _, t := range tables {
		e.table(t)
	}
	return e.finish()
}

// isOmitted reports whether to omit the table from snapshots. Older servers reject snapshots with a kind they do not
// know, so a newer kind appears only once it has objects.
func (t *table) isOmitted() bool { return t.spec.kind.Since > 0 && t.len() == 0 }

type encoder struct {
	w   *bufio.Writer
	sum hash.Hash32
	err error
}

func (e *encoder) table(t *table) {
	e.bytes([]byte(t.spec.name))
	e.uvarint(uint64(t.len()))
	rowsOf(t).Ascend(func(r row) bool {
		payload, err := marshal(r.obj)
		if err != nil {
			e.err = fmt.Errorf("encode %s %s: %w", t.spec.kind.Kind, r.key, err)
			return false
		}
		e.uvarint(uint64(r.version))
		e.bytes(payload)
		return e.err == nil
	})
}

func (e *encoder) uvarint(numbers ...uint64) {
	for _, n := range numbers {
		e.raw(binary.AppendUvarint(nil, n))
	}
}

func (e *encoder) bytes(b []byte) {
	e.uvarint(uint64(len(b)))
	e.raw(b)
}

func (e *encoder) raw(b []byte) {
	if e.err != nil {
		return
	}
	e.sum.Write(b)
	_, e.err = e.w.Write(b)
}

func (e *encoder) finish() error {
	if e.err != nil {
		return fmt.Errorf("write snapshot: %w", e.err)
	}
	if err := binary.Write(e.w, binary.LittleEndian, e.sum.Sum32()); err != nil {
		return fmt.Errorf("write snapshot: %w", err)
	}
	return e.w.Flush()
}

// Restore replaces the whole state with a persisted snapshot. After a successful restore, every existing feed returns
// ErrCompacted. On error, the state is unchanged. Restore must not run at the same time as Apply.
func (s *Store) Restore(r io.Reader) error {
	d := &streamDecoder{r: bufio.NewReaderSize(r, 1<<16), sum: crc32.New(castagnoli)}
	snap, err := d.snapshot(s.schema)
	if err == nil {
		err = snap.checkLevel()
	}
	if err != nil {
		return fmt.Errorf("restore snapshot: %w", err)
	}
	s.snap.Store(snap)
	for _, ring := range s.rings {
		ring.reset(snap.Version)
	}
	s.wakeWaiters()
	return nil
}

// streamDecoder reads what encoder wrote. After the first error err is set and every read returns zero.
type streamDecoder struct {
	r   *bufio.Reader
	sum hash.Hash32
	err error
}

func (d *streamDecoder) snapshot(schema *Schema) (*Snapshot, error) {
	if magic := d.raw(len(snapshotMagic)); d.err == nil && string(magic) != snapshotMagic {
		return nil, errors.New("not a Mainstay snapshot")
	}
	if format := d.uvarint(); d.err == nil && format != snapshotFormat {
		return nil, fmt.Errorf("format %d %w", format, ErrNewerFormat)
	}
	snap := &Snapshot{schema: schema, Version: Version(d.uvarint()), Index: d.uvarint()}
	snap.staged.id = d.uvarint()
	for range d.uvarint() {
		snap.staged.parts = append(snap.staged.parts, d.bytes())
		if d.err != nil {
			return nil, d.err
		}
	}
	for _, spec := range schema.specs {
		snap.tables = append(snap.tables, newTable(spec))
	}
	for range d.uvarint() {
		if d.table(snap); d.err != nil {
			return nil, d.err
		}
	}
	return snap, d.finish()
}

func (d *streamDecoder) table(snap *Snapshot) {
	name := string(d.bytes())
	if d.err != nil {
		return
	}
	i, err := snap.schema.tableNamed(name)
	if err != nil {
		d.err = err
		return
	}
	t := snap.tables[i]
	var previous object.Object
	for range d.uvarint() {
		version, payload := Version(d.uvarint()), d.bytes()
		if d.err != nil {
			return
		}
		obj := t.spec.kind.New()
		if d.err = unmarshal(payload, obj); d.err != nil {
			d.err = fmt.Errorf("decode %s: %w", name, d.err)
			return
		}
		if previous != nil {
			share(obj, previous)
		}
		obj.GetObjectKind().SetGroupVersionKind(t.spec.kind.GroupVersionKind)
		obj.SetResourceVersion(strconv.FormatUint(uint64(version), 10))
		t.put(row{KeyOf(obj), version, obj})
		previous = obj
	}
}

// ReadByte implements io.ByteReader, which binary.ReadUvarint needs.
func (d *streamDecoder) ReadByte() (byte, error) {
	b, err := d.r.ReadByte()
	if err == nil {
		d.sum.Write([]byte{b})
	}
	return b, err
}

func (d *streamDecoder) uvarint() uint64 {
	if d.err != nil {
		return 0
	}
	var n uint64
	n, d.err = binary.ReadUvarint(d)
	return n
}

func (d *streamDecoder) bytes() []byte {
	n := d.uvarint()
	if d.err == nil && n > maxFrame {
		d.err = fmt.Errorf("%w: frame of %d bytes", errCorrupt, n)
	}
	return d.raw(int(n))
}

func (d *streamDecoder) raw(n int) []byte {
	if d.err != nil {
		return nil
	}
	b := make([]byte, n)
	if _, d.err = io.ReadFull(d.r, b); d.err != nil {
		return nil
	}
	d.sum.Write(b)
	return b
}

func (d *streamDecoder) finish() error {
	if d.err != nil {
		return d.err
	}
	var want uint32
	if err := binary.Read(d.r, binary.LittleEndian, &want); err != nil {
		return fmt.Errorf("%w: checksum is missing: %w", errCorrupt, err)
	}
	if d.sum.Sum32() != want {
		return fmt.Errorf("%w: checksum mismatch", errCorrupt)
	}
	return nil
}
