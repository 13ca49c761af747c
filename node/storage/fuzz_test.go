package storage

import (
	"encoding/binary"
	"os"
	"path/filepath"
	"testing"
)

// FuzzSuperblock checks that the figures of any accepted image can be computed, and add up.
func FuzzSuperblock(f *testing.F) {
	var seed superblock
	for offset, value := range map[int]uint32{
		magicOffset: 0xEF53, blocksLow: 32768, freeBlocksLow: 30000, blockShiftOffset: 2, groupBlocks: 32768,
		inodesOffset: 8192, freeInodesOffset: 8000, groupInodes: 8192, inodeSizeOffset: 256,
	} {
		binary.LittleEndian.PutUint32(seed[offset:], value)
	}
	f.Add(seed[:])
	hugeBlocks := seed
	hugeBlocks[blockShiftOffset] = 64
	f.Add(hugeBlocks[:])
	image := filepath.Join(f.TempDir(), imageFile)
	f.Fuzz(func(t *testing.T, data []byte) {
		file := make([]byte, 2*len(seed))
		copy(file[len(seed):], data)
		if err := os.WriteFile(image, file, 0o600); err != nil {
			t.Fatal(err)
		}
		b, err := readSuperblock(image)
		if err != nil {
			return
		}
		if !b.fills(0) {
			t.Error("the file system is smaller than nothing")
		}
		if inodes := b.usage().Inodes; inodes.Used > inodes.Capacity || inodes.Available > inodes.Capacity {
			t.Errorf("the inodes are %+v", inodes)
		}
	})
}
