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
	body, err := verifyDigest(r, size)
	if err != nil {
		return nil, err
	}
	b := &Backup{Size: size}
	var head []byte
	for _, part := range []*[]byte{&head, &b.CA.Cert, &b.CA.Key} {
		if *part, err = readPart(body); err != nil {
			return nil, err
		}
	}
	if err := json.Unmarshal(head, &b.Header); err != nil {
		return nil, fmt.Errorf("%w: decode the header: %w", ErrCorrupt, err)
	}
	store := state.New(tables.Schema(), time.Now)
	if err := store.Restore(body); err != nil {
		return nil, fmt.Errorf("read the store: %w", err)
	}
	b.Snapshot = store.View()
	return b, nil
}

// verifyDigest verifies the trailing digest, and returns a reader for the content after the format number.
func verifyDigest(r io.ReaderAt, size int64) (*bufio.Reader, error) {
	start := make([]byte, min(size, int64(len(magic))))
	if _, err := r.ReadAt(start, 0); err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("read the backup: %w", err)
	}
	if string(start) != magic[:len(start)] || size == 0 {
		return nil, ErrNotBackup
	}
	if size < int64(len(magic))+trailerSize {
		return nil, ErrTruncated
	}
	digestOffset := size - sha256.Size // the digest covers everything before it
	trailer := make([]byte, trailerSize)
	if n, err := r.ReadAt(trailer, size-trailerSize); n < trailerSize {
		return nil, fmt.Errorf("read the backup: %w", err)
	}
	if binary.LittleEndian.Uint64(trailer) != uint64(size-trailerSize) {
		return nil, ErrTruncated
	}
	digest := sha256.New()
	if _, err := io.Copy(digest, io.NewSectionReader(r, 0, digestOffset)); err != nil {
		return nil, fmt.Errorf("read the backup: %w", err)
	}
	if !bytes.Equal(digest.Sum(nil), trailer[8:]) {
		return nil, ErrCorrupt
	}
	body := bufio.NewReader(io.NewSectionReader(r, int64(len(magic)), size-trailerSize-int64(len(magic))))
	if n, err := binary.ReadUvarint(body); err != nil || n == 0 {
		return nil, ErrCorrupt
	} else if n > format {
		return nil, fmt.Errorf("%w (it has format %d; this version supports up to %d)", ErrNewerFormat, n, format)
	}
	return body, nil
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
