package nft

import (
	"bytes"
	"encoding/binary"
	"testing"

	"golang.org/x/sys/unix"
)

// FuzzElement checks that reading an element leaves it as it is, and yields no more bytes than it has.
func FuzzElement(f *testing.F) {
	attribute := func(kind uint16, data []byte) []byte {
		header := binary.NativeEndian.AppendUint16(nil, uint16(unix.SizeofNlAttr+len(data)))
		return append(binary.NativeEndian.AppendUint16(header, kind), data...)
	}
	key := attribute(unix.NFTA_SET_ELEM_KEY, attribute(unix.NFTA_DATA_VALUE, []byte{10, 0, 0, 1}))
	code := attribute(unix.NFTA_VERDICT_CODE, []byte("goto"))
	verdict := append(code, attribute(unix.NFTA_VERDICT_CHAIN, []byte("web\x00"))...)
	f.Add(append(key, attribute(unix.NFTA_SET_ELEM_DATA, attribute(unix.NFTA_DATA_VERDICT, verdict))...))
	f.Fuzz(func(t *testing.T, data []byte) {
		element := bytes.Clone(data)
		key, value, _ := parseElement(element)
		if !bytes.Equal(element, data) || len(key)+len(value) > len(data) {
			t.Errorf("the key is %x and the value %x, in %x", key, value, element)
		}
	})
}
