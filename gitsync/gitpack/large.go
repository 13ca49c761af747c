package gitpack

import (
	"bufio"
	"compress/zlib"
	"io"

	"github.com/go-git/go-git/v5/plumbing"
)

// LargeBlobBytes is the size above which a file is unpacked while it is read, instead of into memory.
const LargeBlobBytes = 1 << 20

// largeReadBytes is as much as an encrypted pack decrypts at a time.
const largeReadBytes = 64 << 10

// largeBlob is a plumbing.EncodedObject for a file that is not stored as a delta.
type largeBlob struct {
	unpackedObject // without data
	entry          entry
}

// largeBlob returns an object if it is a large file that can be streamed, and otherwise nil.
func (d Database) largeBlob(hash plumbing.Hash) *largeBlob {
	if _, isCached := d.Cache.Get(hash); isCached {
		return nil
	}
	e, err := d.entry(hash)
	if err != nil || e.kind != plumbing.BlobObject || e.size <= LargeBlobBytes {
		return nil // read reports the error
	}
	return &largeBlob{unpackedObject{hash: hash, kind: e.kind}, e}
}

func (b *largeBlob) Size() int64 { return b.entry.size }

// Reader returns the content. zlib verifies its checksum at the end.
func (b *largeBlob) Reader() (io.ReadCloser, error) {
	compressed := io.NewSectionReader(b.entry.content, 0, b.entry.content.Size())
	return zlib.NewReader(bufio.NewReaderSize(compressed, largeReadBytes))
}
