// Package treesync makes a directory equal to one on another host, in passes that each send what has changed.
//
// In a pass, the Receiver describes its tree, with a digest of each block. Send walks the source, responds with the
// operations that remove the differences, and ends with a checksum of all that it saw. The Receiver then walks its own
// directory, and compares. Nothing is stored but the files, so either side may restart at any time.
//
// Neither side trusts the other, or the content of its directory: no name or symbolic link leads out of it. Sockets
// and the host's security labels are not copied. Start at Receiver.Receive. Copy and Mirror are for two directories of
// one host.
package treesync

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// maxDepth limits the nesting of directories, because each level keeps a file descriptor open. No path is long enough
// to name anything deeper.
const maxDepth = unix.PathMax / 2

var errTooDeep = fmt.Errorf("directories are nested more than %d deep", maxDepth)

// inode describes a file of any type. Hard links share one inode.
type inode struct {
	shape
	attributes
	entries []entry // of a directory, sorted by name

	// Only regular files have these.
	size   int64
	blocks []block // sorted by offset; everything else is a hole
	stamp  stamp   // of the source's file, before the blocks were read
}

// shape is what cannot change without replacing a file.
type shape struct {
	kind   uint32 // the S_IFMT bits
	device uint64
	target string // of a symbolic link
}

type entry struct {
	name string
	*inode
}

// stamp changes with most writes to a file. It misses those through mmap, and those within one tick of the clock.
type stamp struct {
	ino   uint64
	ctime int64
}

func stampOf(stat *unix.Stat_t) stamp { return stamp{stat.Ino, stat.Ctim.Nano()} }

// fileID is the same for all hard links to a file.
type fileID struct{ dev, ino uint64 }

// child returns the entry with a name, or nil. n may be nil.
func (n *inode) child(name string) *inode {
	if n == nil {
		return nil
	}
	i, found := slices.BinarySearchFunc(n.entries, name, func(e entry, name string) int {
		return strings.Compare(e.name, name)
	})
	if !found {
		return nil
	}
	return n.entries[i].inode
}

// dataBytes returns the size of a file without its holes.
func (n *inode) dataBytes() (total int64) {
	for _, b := range n.blocks {
		total += b.length
	}
	return total
}

// checksum covers the names, links, attributes and content of a tree.
func checksum(root *inode) string {
	hash := sha256.New()
	e := newEncoder(hash)
	e.tree(root, map[*inode]int64{})
	_ = e.Flush() // a hash never fails
	return string(hash.Sum(nil))
}

// tree writes n and all below it. numbers has the inodes that are already written, counted from 1.
func (e encoder) tree(n *inode, numbers map[*inode]int64) {
	if e.int(numbers[n]); numbers[n] != 0 {
		return
	}
	numbers[n] = int64(len(numbers) + 1)
	e.shape(n.shape)
	e.attributes(n.attributes)
	e.stamp(n.stamp)
	e.int(n.size, int64(len(n.blocks)))
	end := int64(0)
	for i := range n.blocks {
		b := &n.blocks[i]
		e.int(b.offset-end, b.length)
		e.raw(b.digest[:])
		end = b.end()
	}
	e.int(int64(len(n.entries)))
	for _, child := range n.entries {
		e.string(child.name)
		e.tree(child.inode, numbers)
	}
}

// tree reads what encoder.tree has written. It allocates only for what has arrived, whatever the counts claim.
func (d *decoder) tree(known *[]*inode, depth int) *inode {
	if number := d.upTo(int64(len(*known))); number > 0 {
		return (*known)[number-1]
	}
	n := &inode{shape: d.shape(), attributes: d.attributes(), stamp: d.stamp()}
	*known = append(*known, n)
	n.size = d.upTo(maxOffset)
	for count, end := d.int(), int64(0); count > 0 && d.err == nil; count-- {
		n.blocks = append(n.blocks, block{offset: end + d.upTo(maxOffset-end), length: d.upTo(chunkSize)})
		b := &n.blocks[len(n.blocks)-1]
		d.raw(b.digest[:])
		end = b.end()
	}
	if depth > maxDepth+1 {
		d.fail(errTooDeep)
	}
	for count := d.int(); count > 0 && d.err == nil; count-- {
		n.entries = append(n.entries, entry{d.name(), d.tree(known, depth+1)})
	}
	return n
}
