package origin

import (
	"fmt"
	"io"
	"slices"

	"github.com/go-git/go-billy/v5"
	"github.com/go-git/go-git/v5/plumbing"
	"github.com/go-git/go-git/v5/plumbing/format/idxfile"
	"github.com/go-git/go-git/v5/plumbing/format/packfile"
)

// pack is a Git pack in memory. It is self-contained: the base of every delta is in the same pack. It never changes
// once it has an index.
type pack struct {
	name    string   // see isStored
	parts   [][]byte // the data in chunks, shared with the store
	size    int64
	index   *idxfile.MemoryIndex
	offsets []int64 // the offsets of its objects, ascending
}

// sumSize is the length of the checksum at the end of a pack.
const sumSize = 20

// ReadAt implements io.ReaderAt.
func (p *pack) ReadAt(b []byte, offset int64) (n int, err error) {
	for _, part := range p.parts {
		if offset >= int64(len(part)) {
			offset -= int64(len(part))
			continue
		}
		n += copy(b[n:], part[offset:])
		offset = 0
		if n == len(b) {
			return n, nil
		}
	}
	return n, io.EOF
}

// packFile adapts a pack to the file interface that go-git reads from.
type packFile struct {
	*io.SectionReader
	unused
}

// unused supplies the remaining methods of billy.File, which go-git never calls.
type unused struct{ billy.File }

func (p *pack) file() packFile { return packFile{SectionReader: io.NewSectionReader(p, 0, p.size)} }

// makeIndex reads and verifies the whole pack, and builds its index.
func (p *pack) makeIndex() (err error) {
	defer damaged(&err)
	writer := new(idxfile.Writer)
	parser, err := packfile.NewParser(packfile.NewScanner(p.file()), writer)
	if err != nil {
		return err
	}
	if _, err := parser.Parse(); err != nil {
		return err
	}
	if p.index, err = writer.Index(); err != nil {
		return err
	}
	entries, err := p.index.EntriesByOffset()
	if err != nil {
		return err
	}
	for entry, err := entries.Next(); err == nil; entry, err = entries.Next() {
		p.offsets = append(p.offsets, int64(entry.Offset))
	}
	return nil
}

// damaged turns a panic into an error: go-git panics on some corrupt packs.
func damaged(err *error) {
	if reason := recover(); reason != nil {
		*err = fmt.Errorf("the pack is damaged: %v", reason)
	}
}

// isStored reports whether the pack is in the store. A pack just received from a client is not, and has no name.
func (p *pack) isStored() bool { return p.name != "" }

func (p *pack) has(hash plumbing.Hash) bool {
	known, err := p.index.Contains(hash)
	return known && err == nil
}

func (p *pack) hashes() (all []plumbing.Hash) {
	for _, offset := range p.offsets {
		if hash, err := p.index.FindHash(offset); err == nil {
			all = append(all, hash)
		}
	}
	return all
}

// entry returns an object's header and its content as stored in the pack, still compressed.
func (p *pack) entry(hash plumbing.Hash) (head entryHead, content *io.SectionReader, err error) {
	offset, err := p.index.FindOffset(hash)
	if err != nil {
		return entryHead{}, nil, err
	}
	next := p.size - sumSize
	if i, _ := slices.BinarySearch(p.offsets, offset); i+1 < len(p.offsets) {
		next = p.offsets[i+1]
	}
	whole := io.NewSectionReader(p, offset, next-offset)
	if head, err = readHead(whole); err != nil {
		return entryHead{}, nil, fmt.Errorf("read object %s: %w", hash, err)
	}
	if head.kind == plumbing.OFSDeltaObject {
		head.base, err = p.index.FindHash(offset - head.distance)
	}
	used, _ := whole.Seek(0, io.SeekCurrent) // never fails
	return head, io.NewSectionReader(p, offset+used, next-offset-used), err
}
