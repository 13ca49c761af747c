package docker

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/pkg/stdcopy"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

func TestLogsSkipReplayedLines(t *testing.T) {
	const out, err = stdcopy.Stdout, stdcopy.Stderr
	a, b, c := storedChunk{out, 1, "a\n"}, storedChunk{out, 2, "b\n"}, storedChunk{out, 4, "c\n"}
	other, begun := storedChunk{err, 3, "x\n"}, storedChunk{out, 4, "-"}
	for name, tc := range map[string]struct {
		chunks []storedChunk
		want   string
	}{
		"several lines":         {[]storedChunk{a, b, a, b, c}, "a b c"},
		"one line":              {[]storedChunk{a, b, b, c}, "a b c"},
		"two streams":           {[]storedChunk{a, b, other, a, b, other, c}, "a b x c"},
		"an unfinished line":    {[]storedChunk{b, begun, b, begun, begun, c}, "b --c"},
		"the clock is set back": {[]storedChunk{c, a, b}, "c a b"},
		"a coarse clock":        {[]storedChunk{a, {out, 1, "b\n"}}, "a b"},
	} {
		got := readLog(t, logEngine{chunks: tc.chunks}, runtime.LogOptions{Follow: true})
		if got = strings.Join(strings.Fields(got), " "); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

// The chunks in later are those that an older engine leaves out when the container exits.
func TestLogsFollowEndsWithTheLastLines(t *testing.T) {
	const out, err = stdcopy.Stdout, stdcopy.Stderr
	future := int(time.Since(second(0)).Seconds()) + 3600
	a, b, last := storedChunk{out, 1, "a\n"}, storedChunk{out, 5, "b\n"}, storedChunk{err, 9, "panic"}
	begun := storedChunk{out, 6, "-"}
	for name, tc := range map[string]struct {
		sent, later []storedChunk
		tail        *int
		want        string
	}{
		"nothing is missing":    {sent: []storedChunk{a, b}, want: "a b"},
		"everything is missing": {later: []storedChunk{a, last}, want: "a panic"},
		"the last line":         {sent: []storedChunk{a, b}, later: []storedChunk{last}, want: "a b panic"},
		"the end of a line":     {sent: []storedChunk{begun, begun}, later: []storedChunk{begun}, want: "---"},
		"an older line":         {sent: []storedChunk{b}, later: []storedChunk{{err, 4, "x\n"}}, want: "b x"},
		"a coarse clock":        {sent: []storedChunk{a}, later: []storedChunk{{out, 1, "b\n"}}, want: "a b"},
		"only new lines": {
			sent: []storedChunk{a, b}, later: []storedChunk{{out, future, "new\n"}}, tail: new(0), want: "new",
		},
	} {
		got := readLog(t, logEngine{chunks: tc.sent, later: tc.later}, runtime.LogOptions{Follow: true, Tail: tc.tail})
		if got = strings.Join(strings.Fields(got), " "); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

func TestLogsFollowEndsWhenTheContainerIsRemoved(t *testing.T) {
	for _, status := range []int{http.StatusNotFound, http.StatusConflict} {
		log := &logEngine{chunks: []storedChunk{{stdcopy.Stdout, 1, "a\n"}}}
		engine := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if strings.HasSuffix(r.URL.Path, "/logs") && !r.URL.Query().Has("follow") {
				w.WriteHeader(status)
				return
			}
			log.ServeHTTP(w, r)
		})
		stream, err := stubEngine(t, "1.41", engine).Logs(t.Context(), "c", runtime.LogOptions{Follow: true})
		check(t, err)
		if got, err := io.ReadAll(stream); string(got) != "a\n" || err != nil {
			t.Errorf("status %d: %q, %v", status, got, err)
		}
		check(t, stream.Close())
	}
}
