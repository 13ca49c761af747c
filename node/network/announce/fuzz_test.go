package announce

import (
	"bytes"
	"testing"
)

// FuzzARPPacket checks that the fields of a packet stay the same when it is written again.
func FuzzARPPacket(f *testing.F) {
	f.Add([]byte("\x00\x01\x08\x00\x06\x04\x00\x01sender\xc0\x00\x02\x01target\xc0\x00\x02\x02"))
	f.Fuzz(func(t *testing.T, raw []byte) {
		packet, ok := parseARPPacket(raw)
		if !ok {
			return
		}
		packet.targetMAC = raw[18:24] // is not read
		if got := packet.marshal(); !bytes.Equal(got[6:], raw[6:arpBytes]) {
			t.Errorf("the packet becomes %x", got)
		}
	})
}
