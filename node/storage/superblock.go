package storage

import (
	"encoding/binary"
	"fmt"
	"os"

	"github.com/mainstay-cluster/mainstay/internal/usage"
)

// superblock is the superblock of an ext4 file system. Its offset in the image equals its size.
type superblock [1024]byte

// Offsets in a superblock. See Documentation/filesystems/ext4/super.rst in the kernel's source.
const (
	inodesOffset     = 0x0
	blocksLow        = 0x4
	freeBlocksLow    = 0xC
	freeInodesOffset = 0x10
	blockShiftOffset = 0x18
	groupBlocks      = 0x20
	groupInodes      = 0x28
	magicOffset      = 0x38
	inodeSizeOffset  = 0x58
	reservedGDT      = 0xCE // blocks for the descriptors of future groups
	blocksHigh       = 0x150
	freeBlocksHigh   = 0x158
	overheadOffset   = 0x248 // the blocks that hold metadata; zero if mkfs.ext4 is old
)

func readSuperblock(image string) (*superblock, error) {
	const magic, maxBlockShift = 0xEF53, 6 // ext4's largest blocks have 64 KiB
	f, err := os.Open(image)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	var b superblock
	if _, err := f.ReadAt(b[:], int64(len(b))); err != nil {
		return nil, fmt.Errorf("read %s: %w", image, err)
	}
	if b.short(magicOffset) != magic || b.number(blockShiftOffset) > maxBlockShift {
		return nil, fmt.Errorf("%s is not an ext4 image: leaving it untouched", image)
	}
	return &b, nil
}

func (b *superblock) number(offset int) uint64 { return uint64(binary.LittleEndian.Uint32(b[offset:])) }

func (b *superblock) short(offset int) uint64 { return uint64(binary.LittleEndian.Uint16(b[offset:])) }

func (b *superblock) blocks() uint64 { return b.number(blocksHigh)<<32 | b.number(blocksLow) }

func (b *superblock) blockSize() uint64 { return 1024 << b.number(blockShiftOffset) }

// fills reports whether the file system is as large as it can be in size bytes. ext4 omits a last block group that is
// too small for its own metadata. For example, it leaves 1.5 MiB of 20G unused.
func (b *superblock) fills(size int64) bool {
	const descriptorSize, spareBlocks = 64, 64 // the spare blocks cover bitmaps, a superblock and a minimum of data
	usable := b.blocks()
	if perGroup := b.number(groupBlocks); perGroup > 0 && usable%perGroup == 0 {
		tables := b.number(groupInodes)*b.short(inodeSizeOffset) + usable/perGroup*descriptorSize
		usable += tables/b.blockSize() + b.short(reservedGDT) + spareBlocks
	}
	return usable*b.blockSize() >= uint64(size)
}

// usage returns what statfs would report. The superblock is up to date only while the image is not mounted.
func (b *superblock) usage() usage.Volume {
	const maxReserved, reservedShare = 4096, 50 // the kernel keeps 2 % for itself, but at most 4096 blocks
	blocks := b.blocks() - min(b.number(overheadOffset), b.blocks())
	free := min(b.number(freeBlocksHigh)<<32|b.number(freeBlocksLow), blocks)
	available := free - min(free, b.blocks()/reservedShare, maxReserved)
	inodes := b.number(inodesOffset)
	freeInodes := min(b.number(freeInodesOffset), inodes)
	size := b.blockSize()
	return usage.Volume{
		Bytes:  usage.Space{Capacity: blocks * size, Used: (blocks - free) * size, Available: available * size},
		Inodes: usage.Space{Capacity: inodes, Used: inodes - freeInodes, Available: freeInodes},
	}
}
