package podlog

import (
	"bufio"
	"strings"
	"testing"
)

// FuzzAppendLine checks that every line of a log is kept, and that none is much longer than the buffer.
func FuzzAppendLine(f *testing.F) {
	f.Add("short\na line that is longer than the buffer\nno newline")
	f.Fuzz(func(t *testing.T, text string) {
		const bufferSize = 16
		log := bufio.NewReaderSize(strings.NewReader(text+"\n"), bufferSize)
		for want := range strings.Lines(text + "\n") {
			if len(want) > bufferSize {
				want = want[:bufferSize] + "…\n"
			}
			if got, err := AppendLine(nil, log); err != nil || string(got) != want {
				t.Fatalf("got %q and %v, want %q", got, err, want)
			}
		}
	})
}
