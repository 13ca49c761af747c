package backup

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Errors that Read returns for invalid content.
var (
	ErrNotBackup   = errors.New("not a Mainstay backup")
	ErrNewerFormat = errors.New("this backup was written by a newer version of Mainstay: " +
		"use that version or a later one")
	ErrTruncated = errors.New("this backup is truncated or has trailing data: use another copy")
	ErrCorrupt   = errors.New("this backup is corrupt: use another copy")
)

// Backup is the content of a file that passed all checks.
type Backup struct {
	Header     Header
	CA         CA
	Snapshot   *state.Snapshot
	Size       int64    // file size in bytes
	Recipients []string // the public keys that an encrypted file names
}

// Read verifies the digest of a backup of size bytes, and then reads it. Except for I/O errors from r, a returned error
// matches one of the errors above.
func Read(r io.ReaderAt, size int64) (*Backup, error) {
	body, fileFormat, err := verifyDigest(r, size)
	if err != nil {
		return nil, err
	}
	if fileFormat > format {
		const text = "%w (it has format %d; this version supports up to %d)"
		return nil, fmt.Errorf(text, ErrNewerFormat, fileFormat, format)
	}
	b := &Backup{Size: size}
	if b.Header, err = readHeader(body); err != nil {
		return nil, err
	}
	skipPlaceholder(body)
	for _, part := range []*[]byte{&b.CA.Cert, &b.CA.Key} {
		if *part, err = readPart(body); err != nil {
			return nil, err
		}
	}
	store := state.New(tables.Schema(), time.Now)
	if err := store.Restore(body); err != nil {
		return nil, fmt.Errorf("read the store: %w", err)
	}
	b.Snapshot = store.View()
	return b, nil
}

// verify is like Read, but reads only the header. So it accepts every format and every storage format level.
func verify(r io.ReaderAt, size int64) (*Backup, error) {
	body, _, err := verifyDigest(r, size)
	if err != nil {
		return nil, err
	}
	header, err := readHeader(body)
	return &Backup{Header: header, Size: size}, err
}

func readHeader(r *bufio.Reader) (h Header, _ error) {
	text, err := readPart(r)
	if err != nil {
		return h, err
	}
	if err := json.Unmarshal(text, &h); err != nil {
		return h, fmt.Errorf("%w: decode the header: %w", ErrCorrupt, err)
	}
	return h, nil
}

// verifyDigest verifies the trailing digest, and returns the format number and a reader for what follows it.
func verifyDigest(r io.ReaderAt, size int64) (body *bufio.Reader, fileFormat uint64, _ error) {
	start := make([]byte, min(size, int64(len(magic))))
	if _, err := r.ReadAt(start, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, 0, fmt.Errorf("read the backup: %w", err)
	}
	if string(start) != magic[:len(start)] || size == 0 {
		return nil, 0, ErrNotBackup
	}
	if size < int64(len(magic))+trailerSize {
		return nil, 0, ErrTruncated
	}
	digestOffset := size - sha256.Size // the digest covers everything before it
	trailer := make([]byte, trailerSize)
	if n, err := r.ReadAt(trailer, size-trailerSize); n < trailerSize {
		return nil, 0, fmt.Errorf("read the backup: %w", err)
	}
	if binary.LittleEndian.Uint64(trailer) != uint64(size-trailerSize) {
		return nil, 0, ErrTruncated
	}
	digest := sha256.New()
	if _, err := io.Copy(digest, io.NewSectionReader(r, 0, digestOffset)); err != nil {
		return nil, 0, fmt.Errorf("read the backup: %w", err)
	}
	if !bytes.Equal(digest.Sum(nil), trailer[8:]) {
		return nil, 0, ErrCorrupt
	}
	body = bufio.NewReader(io.NewSectionReader(r, int64(len(magic)), size-trailerSize-int64(len(magic))))
	fileFormat, err := binary.ReadUvarint(body)
	if err != nil || fileFormat == 0 {
		return nil, 0, ErrCorrupt
	}
	return body, fileFormat, nil
}

func readPart(r *bufio.Reader) ([]byte, error) {
	n, err := binary.ReadUvarint(r)
	if err != nil || n > maxPart {
		return nil, ErrCorrupt
	}
	part := make([]byte, n)
	if _, err := io.ReadFull(r, part); err != nil {
		return nil, ErrCorrupt
	}
	return part, nil
}

// Counts returns how many objects of each kind the backup holds. Kinds without objects are omitted.
func (b *Backup) Counts() map[string]int {
	counts := map[string]int{}
	for _, kind := range object.StoredKinds() {
		if n := state.LenKind(b.Snapshot, kind); n > 0 {
			counts[kind.Kind] += n
		}
	}
	return counts
}
