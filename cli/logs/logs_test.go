package logs

import (
	"strings"
	"sync"
	"testing"
	"time"
)

func TestLogsPassesItsFlagsToTheServer(t *testing.T) {
	o := logsOptions{
		follow:     true,
		previous:   true,
		timestamps: true,
		tail:       5,
		since:      1500 * time.Millisecond,
	}
	want := "container=web&follow=true&previous=true&sinceSeconds=2&tailLines=5&timestamps=true"
	if got := o.query("web").Encode(); got != want {
		t.Errorf("query %q, want %q", got, want)
	}
}

// A log arrives in chunks that need not end at line breaks.
func TestLineWriterWritesWholeLinesAndLimitsItsBuffer(t *testing.T) {
	var b strings.Builder
	l := &lineWriter{prefix: "> ", mu: &sync.Mutex{}, w: &b}
	for _, piece := range []string{"a", "b\nc", "\n\nd\ne", "f", strings.Repeat("x", maxLine)} {
		if n, err := l.Write([]byte(piece)); n != len(piece) || err != nil {
			t.Fatalf("wrote %d of %d: %v", n, len(piece), err)
		}
	}
	want := "> ab\n> c\n> \n> d\n> ef" + strings.Repeat("x", maxLine) + "\n"
	if b.String() != want || len(l.partial) > 0 {
		t.Errorf("got %.40q… of %d bytes, with %d in the buffer", b.String(), b.Len(), len(l.partial))
	}
}
