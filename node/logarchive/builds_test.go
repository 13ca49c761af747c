package logarchive

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/types"
)

func TestOutputOfBuildsIsBounded(t *testing.T) {
	builds := OpenBuilds(t.TempDir(), slog.New(slog.DiscardHandler))
	for i := range 5 {
		uid := types.UID(fmt.Sprint(i))
		w := builds.Create(uid)
		for range 20 {
			if _, err := w.Write(make([]byte, 1<<20)); err != nil {
				t.Fatal(err)
			}
		}
		written := time.Unix(int64(i+1), 0)
		if err := errors.Join(w.Close(), os.Chtimes(builds.path(uid), written, written)); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := builds.Read("0"); !errors.Is(err, ErrNotKept) {
		t.Errorf("the oldest log: %v, want ErrNotKept", err)
	}
	log, err := builds.Read("3")
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	text, err := io.ReadAll(log)
	if err != nil || strings.TrimLeft(string(text), "\x00") != noteTruncated {
		t.Errorf("a long log has %d bytes (%v), and does not end with the note", len(text), err)
	}
}
