package state

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"

	"github.com/klauspost/compress/s2"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// An entry of the log is
//
//	version byte · CRC32C of the rest, 4 bytes little endian · type byte · body
//
// The type says what the body holds:
//
//	batch   transactions, each of which succeeds or fails as a whole
//	part    a part of a transaction that is larger than an entry
//	flip    ends such a transaction and applies its parts
//	term    empty: a new leader has begun its term
//
// A transaction is a list of operations: verb · kind · namespace · name · precondition · payload. Strings and payloads
// are preceded by their length. Numbers are unsigned varints. Each kind is written once per transaction, as
// group/version/kind, and operations refer to it by number.

// entryVersion is the first byte of an entry and says how the rest is encoded.
type entryVersion byte

const (
	uncompressed entryVersion = iota + 1
	// compressed has an S2-compressed body. The objects of a cluster resemble each other, so compression saves far more
	// disk and network time than it costs. This version is written once the cluster has reached level compressionLevel.
	compressed

	compressionLevel = 2 // a storage format level, see Levels
)

type entryType byte

const (
	typeBatch entryType = iota + 1
	typePart
	typeFlip
	typeTerm
)

type verb byte

const (
	verbCreate    verb = iota + 1 // requires that the key is free
	verbUpdate                    // requires the version; keeps the status
	verbSetStatus                 // requires the uid; replaces only the status
	verbDelete                    // requires the version
	verbRequire                   // requires the version; writes nothing
)

// op is one operation of a transaction, as encoded in an entry.
type op struct {
	verb    verb
	kind    string // group/version/kind
	key     Key
	version Version // precondition of update, delete and require
	uid     string  // precondition of setStatus
	payload []byte
}

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// errCorrupt means that stored bytes are not what Mainstay wrote.
var errCorrupt = errors.New("corrupt entry")

// headerSize is the number of bytes before an entry's body.
const headerSize = 6

// compressBuffers holds buffers for encode. S2 needs one as large as its input.
var compressBuffers = sync.Pool{New: func() any { return new([]byte) }}

// encode builds an entry of this version from its type and body.
func (v entryVersion) encode(t entryType, body []byte) []byte {
	if v == compressed {
		buffer := compressBuffers.Get().(*[]byte)
		defer compressBuffers.Put(buffer)
		//lint:ignore SA1019 S2 is part of the stored format.
		*buffer = s2.Encode(*buffer, body)
		body = *buffer
	}
	// The body is copied into a slice of the exact size: raft keeps entries in memory, and S2 returns slices with up to
	// ten times the capacity.
	entry := append(make([]byte, headerSize, headerSize+len(body)), body...)
	entry[0], entry[5] = byte(v), byte(t)
	binary.LittleEndian.PutUint32(entry[1:], crc32.Checksum(entry[5:], castagnoli))
	return entry
}

// decodeEntry checks an entry and returns its type and body. The body of an uncompressed entry shares the entry's
// memory.
func decodeEntry(entry []byte) (entryType, []byte, error) {
	if len(entry) < headerSize {
		return 0, nil, fmt.Errorf("%w: %d bytes", errCorrupt, len(entry))
	}
	if !hasKnownVersion(entry) {
		return 0, nil, fmt.Errorf("entry of version %d %w", entry[0], ErrNewerFormat)
	}
	if binary.LittleEndian.Uint32(entry[1:]) != crc32.Checksum(entry[5:], castagnoli) {
		return 0, nil, fmt.Errorf("%w: checksum mismatch", errCorrupt)
	}
	body := entry[headerSize:]
	if entryVersion(entry[0]) == compressed {
		if EntrySize(entry) > maxDecodedEntry {
			return 0, nil, fmt.Errorf("%w: decompressed size exceeds the limit", errCorrupt)
		}
		var err error
		if body, err = s2.Decode(nil, body); err != nil {
			return 0, nil, fmt.Errorf("%w: %w", errCorrupt, err)
		}
	}
	return entryType(entry[5]), body, nil
}

func hasKnownVersion(entry []byte) bool {
	return entryVersion(entry[0]) == uncompressed || entryVersion(entry[0]) == compressed
}

// EntrySize returns the uncompressed size of an entry in bytes. The time to apply an entry is roughly proportional to
// it.
func EntrySize(entry []byte) int {
	if len(entry) > headerSize && entryVersion(entry[0]) == compressed {
		if size, err := s2.DecodedLen(entry[headerSize:]); err == nil {
			return headerSize + size
		}
	}
	return len(entry)
}

// EntryName returns the type of an entry in words, for code that does not decode entries: "a batch", "a part", "a flip"
// or "a term". It returns "an entry" if it cannot tell.
func EntryName(entry []byte) string {
	if len(entry) < headerSize || !hasKnownVersion(entry) {
		return "an entry"
	}
	switch entryType(entry[5]) {
	case typeBatch:
		return "a batch"
	case typePart:
		return "a part"
	case typeFlip:
		return "a flip"
	case typeTerm:
		return "a term"
	}
	return "an entry"
}

func appendString(b []byte, s string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(s))), s...)
}

// encodeTxn encodes the operations of a transaction.
func encodeTxn(ops []op) []byte {
	size := 64
	for _, o := range ops {
		size += len(o.payload) + len(o.key.Namespace) + len(o.key.Name) + len(o.uid) + 24
	}
	kinds, numbers := kindTable(ops)
	b := binary.AppendUvarint(make([]byte, 0, size), uint64(len(kinds)))
	for _, k := range kinds {
		b = appendString(b, k)
	}
	b = binary.AppendUvarint(b, uint64(len(ops)))
	for _, o := range ops {
		b = append(b, byte(o.verb))
		b = binary.AppendUvarint(b, numbers[o.kind])
		b = appendString(b, o.key.Namespace)
		b = appendString(b, o.key.Name)
		b = binary.AppendUvarint(b, uint64(o.version))
		b = appendString(b, o.uid)
		b = binary.AppendUvarint(b, uint64(len(o.payload)))
		b = append(b, o.payload...)
	}
	return b
}

func kindTable(ops []op) ([]string, map[string]uint64) {
	var kinds []string
	numbers := map[string]uint64{}
	for _, o := range ops {
		if _, ok := numbers[o.kind]; !ok {
			numbers[o.kind] = uint64(len(kinds))
			kinds = append(kinds, o.kind)
		}
	}
	return kinds, numbers
}

// decodeTxn is the inverse of encodeTxn. The payloads share b's memory.
func decodeTxn(b []byte) ([]op, error) {
	d := decoder{rest: b}
	kinds := make([]string, d.count())
	for i := range kinds {
		kinds[i] = d.string()
	}
	ops := make([]op, d.count())
	for i := range ops {
		o := &ops[i]
		o.verb = verb(d.byte())
		if n := d.uvarint(); n < uint64(len(kinds)) {
			o.kind = kinds[n]
		} else {
			d.fail()
		}
		o.key = Key{d.string(), d.string()}
		o.version = Version(d.uvarint())
		o.uid = d.string()
		o.payload = d.bytes()
		if d.bad {
			break
		}
		if o.verb < verbCreate || o.verb > verbRequire {
			return nil, fmt.Errorf("operation %d %w", o.verb, ErrNewerFormat)
		}
	}
	if d.bad || len(d.rest) != 0 {
		return nil, fmt.Errorf("%w: transaction is truncated or has trailing bytes", errCorrupt)
	}
	return ops, nil
}

// decoder reads varints, strings and byte slices from rest. After the first error bad is true and every read returns
// zero.
type decoder struct {
	rest []byte
	bad  bool
}

func (d *decoder) fail() { d.bad, d.rest = true, nil }

func (d *decoder) byte() byte {
	if len(d.rest) == 0 {
		d.fail()
		return 0
	}
	b := d.rest[0]
	d.rest = d.rest[1:]
	return b
}

func (d *decoder) uvarint() uint64 {
	n, size := binary.Uvarint(d.rest)
	if size <= 0 {
		d.fail()
		return 0
	}
	d.rest = d.rest[size:]
	return n
}

// count reads a number of items. Each item takes at least one byte, so a count that exceeds the remaining bytes is
// corrupt. This check keeps a corrupt count from causing a huge allocation.
func (d *decoder) count() int {
	n := d.uvarint()
	if n > uint64(len(d.rest)) {
		d.fail()
		return 0
	}
	return int(n)
}

func (d *decoder) bytes() []byte {
	n := d.count()
	b := d.rest[:n:n]
	d.rest = d.rest[n:]
	return b
}

func (d *decoder) string() string { return string(d.bytes()) }

// marshal encodes an object as protobuf, or as JSON if its type has no protobuf encoding.
func marshal(o object.Object) ([]byte, error) {
	if m, ok := o.(interface{ Marshal() ([]byte, error) }); ok {
		return m.Marshal()
	}
	return json.Marshal(o)
}

// unmarshal is the inverse of marshal. Afterwards several goroutines may encode the object at the same time. To make
// that safe, unmarshal calls Size. A Quantity in an unusual form computes and caches its text on first use. Without the
// call, that first use would be a data race.
func unmarshal(b []byte, o object.Object) error {
	m, ok := o.(interface {
		Unmarshal([]byte) error
		Size() int
	})
	if !ok {
		return json.Unmarshal(b, o)
	}
	err := m.Unmarshal(b)
	_ = m.Size()
	return err
}
