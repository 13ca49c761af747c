package logs

import (
	"io"
	"strings"
	"testing"
)

// FuzzTerminalLog checks that splitting a terminal's output into chunks neither loses nor adds a byte.
func FuzzTerminalLog(f *testing.F) {
	const stamp = "2030-01-31T12:00:00.000000000Z "
	f.Add(stamp, uint16(EngineChunk), stamp+"rest\r\n"+stamp+"no newline")
	f.Add("no time\n", uint16(0), "")
	f.Fuzz(func(t *testing.T, before string, length uint16, after string) {
		output := before + strings.Repeat("x", int(length)) + after
		var joined []byte
		lines := lineAssembler{to: io.Discard, timestamps: true, wants: func(lineID) bool { return true }}
		err := engineLog{terminal: true}.forEachChunk(strings.NewReader(output), func(stream int, c logChunk) error {
			if c.timestamp != nil {
				joined = append(append(joined, c.timestamp...), ' ')
			}
			joined = append(joined, c.text...)
			return lines.add(stream, c)
		})
		// A time at the very end gets its space.
		if err != nil || string(joined) != output && string(joined) != output+" " {
			t.Errorf("got %d of %d bytes, and the error %v", len(joined), len(output), err)
		}
	})
}
