package transport

import (
	"bytes"
	"math"
	"testing"
)

// FuzzFrame checks that a frame that is read has exactly the bytes that were consumed.
func FuzzFrame(f *testing.F) {
	f.Add(append(frameHeader{size: 8, callID: 1}.appendTo(nil), "/pods\n{}"...))
	f.Add(frameHeader{size: math.MaxInt32, status: 200, flags: flagMore}.appendTo(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		r := bytes.NewReader(data)
		h, err := readFrameHeader(r)
		if err != nil {
			return
		}
		frame, err := readPayload(r, h.appendTo(nil), int(h.size))
		if isComplete := len(data) >= frameHeaderSize+int(h.size); isComplete != (err == nil) {
			t.Fatalf("%d bytes with the header %+v yield the error %v", len(data), h, err)
		}
		if err == nil && !bytes.Equal(frame, data[:len(data)-r.Len()]) {
			t.Errorf("the frame is %q", frame)
		}
	})
}
