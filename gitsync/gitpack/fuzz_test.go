package gitpack

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"slices"
	"testing"

	"github.com/go-git/go-git/v5/plumbing/format/packfile"
)

func FuzzDeltaReader(f *testing.F) {
	base := randomBytes(1, 300)
	f.Add(packfile.DiffDelta(base, slices.Concat(base[200:], []byte("new"), base[:100])))
	f.Fuzz(func(t *testing.T, delta []byte) {
		r, err := newDeltaReader(bytes.NewReader(delta), io.NewSectionReader(bytes.NewReader(base), 0, 300))
		if err != nil {
			return
		}
		got, err := io.ReadAll(r)
		_, size, _ := readDeltaSizes(bytes.NewReader(delta))
		if int64(len(got)) > size || err == nil && int64(len(got)) != size {
			t.Fatalf("got %d bytes of %d, and the error %v", len(got), size, err)
		}
		if err != nil {
			return
		}
		if want, err := packfile.PatchDelta(base, delta); err == nil && !bytes.Equal(got, want) {
			t.Errorf("got %x, but go-git gets %x", got, want)
		}
	})
}

func FuzzIndex(f *testing.F) {
	f.Add(randomBytes(1, 3*indexEntrySize))
	f.Fuzz(func(t *testing.T, entries []byte) {
		encoded := binary.BigEndian.AppendUint64(slices.Clone(entries), 0)
		encoded = binary.BigEndian.AppendUint32(encoded, crc32.ChecksumIEEE(encoded))
		var p Pack
		if p.DecodeIndex(encoded) == nil && !bytes.Equal(p.EncodeIndex(), encoded) {
			t.Error("the index has changed")
		}
	})
}
