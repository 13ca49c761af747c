package buildcontext

import (
	"errors"
	"fmt"
	"io"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// maxAllocated bounds all that Select allocates, including its garbage.
const maxAllocated = 256 << 20

// selectWithinMemory fails the test if Select allocates too much, or has an error that is not the user's.
func selectWithinMemory(t *testing.T, f files) (*Selection, *Error) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	s, err := selectFrom(t, application.with(f).tree(), object.ImageBuildSpec{})
	runtime.ReadMemStats(&after)
	if allocated := after.TotalAlloc - before.TotalAlloc; allocated > maxAllocated {
		t.Errorf("%d MiB were allocated", allocated>>20)
	}
	mistake, isMistake := errors.AsType[*Error](err)
	if err != nil && !isMistake {
		t.Fatal(err)
	}
	return s, mistake
}

func numbered(format string, n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, format, i)
	}
	return text.String()
}

func TestSelectBoundsItsWork(t *testing.T) {
	repeat := strings.Repeat
	long := "ARG A=" + repeat("x", 10_000) + "\n"
	for name, tc := range map[string]struct {
		dockerfile string
		refusedAt  int // 0 if it is accepted
	}{
		"doubling":           {"ARG A=xxxxxxxx\n" + repeat("ARG A=$A$A\n", 24) + "FROM a", 18},
		"repeated in a word": {long + "FROM " + repeat("$A", 10_000), 2},
		"replacement":        {long + "FROM ${A//x/$A}", 2},
		"nested replacement": {"ARG A=xxxxxxxxxx\nFROM " + repeat("${A//x/", 8) + "y" + repeat("}", 8), 2},
		"long pattern":       {long + "FROM ${A##" + repeat("*x", 10_000) + "}", 2},
		"many stages":        {repeat("FROM $A\n", 30_000), 1001},
		"usual patterns":     {"ARG V=3.12.1-bookworm\nFROM a/${V%%.*}:${V//./_}-${V#*-}", 0},
		"many arguments":     {numbered("ARG A%d=x\n", 15_000) + "FROM a", 0},
		"many images":        {"FROM a\n" + numbered("COPY --from=i%d a b\n", 10_000), 0},
		"deep directory":     {"FROM scratch\nWORKDIR " + repeat("d", 60_000) + repeat("\nADD . b", 10_000), 0},
		"deep source":        {"FROM a\nCOPY " + repeat("a/", 30_000) + " .", 0},
		"nested triggers":    {"FROM a\n" + repeat("ONBUILD ", 8000) + "RUN x", 0},
	} {
		t.Run(name, func(t *testing.T) {
			_, mistake := selectWithinMemory(t, files{"Dockerfile": tc.dockerfile})
			if mistake == nil && tc.refusedAt == 0 {
				return
			}
			if mistake == nil || mistake.Line != tc.refusedAt || mistake.Code != object.CodeLimitExceeded {
				t.Errorf("mistake = %#v, want a limit at line %d", mistake, tc.refusedAt)
			}
		})
	}
}

func TestSelectRefusesTooManyPatterns(t *testing.T) {
	_, mistake := selectWithinMemory(t, files{"Dockerfile": "FROM a", ignoreFile: strings.Repeat("?a\n", 80_000)})
	if mistake == nil || mistake.Code != object.CodeLimitExceeded {
		t.Errorf("mistake = %v", mistake)
	}
}

func FuzzSelect(f *testing.F) {
	f.Add("ARG A=a.b B=${A//./$A}\nFROM ${B%.*} AS x\nWORKDIR /w\nCOPY go.* ./\nFROM x\nCOPY --from=0 a b", "*.sum")
	f.Add("# escape=`\nFROM a\nRUN --mount=src=web,target=/w <<E\nx\nE\nADD [\"src\", \"x\"]", "**\n!s[r]c\n!web")
	f.Fuzz(func(t *testing.T, dockerfile, ignored string) {
		for _, base := range BaseImages([]byte(dockerfile)) {
			if base.Offset >= 0 && !strings.HasPrefix(dockerfile[base.Offset:], base.Image) {
				t.Errorf("%q is not at offset %d", base.Image, base.Offset)
			}
		}
		s, mistake := selectWithinMemory(t, files{"Dockerfile": dockerfile, ignoreFile: ignored})
		if mistake != nil {
			return
		}
		if err := s.WriteArchive(t.Context(), io.Discard, "", time.Unix(1, 0)); err != nil {
			t.Error(err)
		}
	})
}
