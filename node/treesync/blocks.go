package treesync

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"errors"
	"io"
	"os"

	"golang.org/x/sys/unix"
)

const (
	// chunkSize is how much is read or written at once. It fits into a processor's cache. Block sizes divide it.
	chunkSize = 256 << 10
	// minBlockSize is the size of PostgreSQL's pages.
	minBlockSize = 8 << 10
	// maxBlocks is the number of blocks above which a volume gets larger ones. They take 64 MiB of memory.
	maxBlocks = 2 << 20
	keySize   = 16
)

// block is a run of data that crosses no multiple of the block size.
type block struct {
	offset, length int64
	digest         [16]byte
}

func (b block) end() int64 { return b.offset + b.length }

// blockSizeFor returns the block size for a volume of a size in bytes.
func blockSizeFor(capacity int64) int64 {
	size := int64(minBlockSize)
	for size < chunkSize && capacity/size > maxBlocks {
		size *= 2
	}
	return size
}

// hasher computes the digests of blocks. They are GMAC tags, which are several times faster than SHA-256. Whoever
// writes the files sees neither the key nor a tag, and so cannot make two blocks collide.
type hasher struct {
	gmac      cipher.AEAD
	nonce     []byte
	blockSize int64
	buffer    []byte // one chunk
}

func newHasher(r request) (*hasher, error) {
	if len(r.key) != keySize || r.blockSize < minBlockSize || chunkSize%r.blockSize != 0 {
		return nil, errProtocol
	}
	aesCipher, err := aes.NewCipher([]byte(r.key))
	if err != nil {
		return nil, err
	}
	gmac, err := cipher.NewGCM(aesCipher)
	if err != nil {
		return nil, err
	}
	return &hasher{gmac, make([]byte, gmac.NonceSize()), r.blockSize, make([]byte, chunkSize)}, nil
}

// appendBlocks appends the blocks of data, which is at an offset in its file.
func (h *hasher) appendBlocks(blocks []block, offset int64, data []byte) []block {
	for len(data) > 0 {
		length := min(int64(len(data)), h.blockSize-offset%h.blockSize)
		blocks = append(blocks, block{offset: offset, length: length})
		h.gmac.Seal(blocks[len(blocks)-1].digest[:0], h.nonce, nil, data[:length])
		offset, data = offset+length, data[length:]
	}
	return blocks
}

// chunkVisitor gets consecutive blocks, and their data. Both are valid only during the call.
type chunkVisitor func(blocks []block, data []byte)

// readBlocks returns the blocks of a regular file, up to the size that it had when file was opened. It skips holes.
func (h *hasher) readBlocks(ctx context.Context, file *handle, visit chunkVisitor) (blocks []block, err error) {
	if file.stat.Size == 0 {
		return nil, nil
	}
	f, err := file.open(unix.O_RDONLY)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	for offset, end := int64(0), int64(0); ctx.Err() == nil; {
		if offset == end {
			if offset, end, err = nextExtent(f, offset, file.stat.Size); err != nil || offset >= end {
				return blocks, file.place.wrap("read", err)
			}
		}
		data := h.buffer[:min(end-offset, chunkSize-offset%chunkSize)]
		length, err := f.ReadAt(data, offset)
		if err != nil && !errors.Is(err, io.EOF) {
			return nil, file.place.wrap("read", err)
		}
		if length == 0 { // the file has shrunk
			return blocks, nil
		}
		first := len(blocks)
		blocks = h.appendBlocks(blocks, offset, data[:length])
		if visit(blocks[first:], data[:length]); length < len(data) {
			return blocks, nil
		}
		offset += int64(length)
	}
	return nil, context.Cause(ctx)
}

// nextExtent returns the next run of data between offset and size. If there is none, start is not below end.
func nextExtent(f *os.File, offset, size int64) (start, end int64, err error) {
	if offset >= size {
		return size, size, nil
	}
	if start, err = f.Seek(offset, unix.SEEK_DATA); err == nil {
		end, err = f.Seek(start, unix.SEEK_HOLE)
	}
	if errors.Is(err, unix.ENXIO) {
		return size, size, nil
	}
	return start, min(max(end, start+1), size), err // a hole may have been punched between the two calls
}
