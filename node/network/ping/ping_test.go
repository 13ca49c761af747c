package ping

import (
	"testing"

	"golang.org/x/net/ipv4"
)

func TestPingerRecognizesOwnReplies(t *testing.T) {
	p := &socket{echo: ipv4.ICMPTypeEcho, id: 0x1234}
	for name, tc := range map[string]struct {
		packet []byte // type, code, checksum, id, sequence number
		want   bool
	}{
		"own reply":               {[]byte{0, 0, 0, 0, 0x12, 0x34, 0, 1}, true},
		"another process's reply": {[]byte{0, 0, 0, 0, 0x12, 0x35, 0, 1}, false},
		"destination unreachable": {[]byte{3, 0, 0, 0, 0x12, 0x34, 0, 1}, false},
		"truncated":               {[]byte{0, 0, 0, 0, 0x12}, false},
	} {
		if got := p.isOwnReply(tc.packet); got != tc.want {
			t.Errorf("%s: got %t, want %t", name, got, tc.want)
		}
	}
}
