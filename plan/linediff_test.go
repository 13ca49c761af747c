package plan_test

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
)

func diffOf(kind string, before, after any) []string {
	a, _ := json.Marshal(before)
	b, _ := json.Marshal(after)
	return (&plan.ObjectChange{Kind: kind}).DiffOf(fielddiff.Change{Old: string(a), New: string(b)})
}

// numbered returns the lines PREFIX1 to PREFIXn.
func numbered(prefix string, n int) string {
	var text strings.Builder
	for i := range n {
		fmt.Fprintf(&text, "%s%d\n", prefix, i+1)
	}
	return text.String()
}

func TestDiffOfShowsTheLinesThatChange(t *testing.T) {
	file, long := numbered("l", 50_000), strings.Repeat("x", 200)
	lead, rest := "…"+long[:30], long[:69]+"…"
	for name, tc := range map[string]struct {
		before, after any
		want          string
	}{
		"short": {"a", "b", ""},
		"far apart": {
			file, strings.NewReplacer("\nl7\n", "\nseven\n", "\nl49999\n", "\n").Replace(file),
			"@@ line 5|  l5|  l6|- l7|+ seven|  l8|  l9|@@ line 49997|  l49997|  l49998|- l49999|  l50000",
		},
		"white space":   {"a\n\tb\n", "a \n b\r\n", "@@ line 1|- a|- ⇥b|+ a␣|+  b␍"},
		"last newline":  {"a\nb", "a\nb\n", "@@ line 1|  a|  b|+ "},
		"escape codes":  {"a\nb", "a\n\x1b[2J", "@@ line 1|  a|- b|+ ·[2J"},
		"a script":      {[]string{"-c", "a\nb"}, []string{"-c", "a\nc"}, "@@ line 1|  -c|  a|- b|+ c"},
		"split in two":  {[]string{"a\nb"}, []string{"a", "b"}, `- ["a\nb"]|+ ["a","b"]`},
		"one long line": {long + "1" + long, long + "2" + long, "- " + lead + "1" + rest + "|+ " + lead + "2" + rest},
		"two places in a line": {
			long + "1" + long + "1", long + "2" + long + "2",
			"- " + lead + "1" + rest + " (more differences)|+ " + lead + "2" + rest + " (more differences)",
		},
	} {
		if diff := cmp.Diff(tc.want, strings.Join(diffOf("ConfigMap", tc.before, tc.after), "|")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
	if got := diffOf("Secret", "a\nb", "a\nc"); got != nil {
		t.Errorf("a field of a Secret has the diff %q", got)
	}
}

func TestDiffOfMarksTruncation(t *testing.T) {
	file := numbered("l", 100_000)
	for name, after := range map[string]string{
		"all lines differ": numbered("m", 100_000),
		"every tenth line": strings.ReplaceAll(file, "0\n", "0!\n"),
	} {
		got := diffOf("ConfigMap", file, after)
		has := func(sign string) bool {
			return slices.ContainsFunc(got, func(line string) bool { return strings.HasPrefix(line, sign) })
		}
		if len(got) > 100 || !has("- ") || !has("+ ") || !has("…") {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestDiffOfTurnsTheOldTextIntoTheNew(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	text := func() (lines []string) {
		for range 2 + random.IntN(12) {
			lines = append(lines, fmt.Sprint("l", random.IntN(4)))
		}
		return lines
	}
	for range 2000 {
		before, after := text(), text()
		if slices.Equal(before, after) {
			continue
		}
		diff := diffOf("ConfigMap", strings.Join(before, "\n"), strings.Join(after, "\n"))
		got, at := slices.Clone(before), 0
		for _, line := range diff {
			switch {
			case line[0] == '@':
				_, _ = fmt.Sscanf(line, "@@ line %d", &at)
				at--
			case line[0] == '+':
				got, at = slices.Insert(got, at, line[2:]), at+1
			case got[at] != line[2:]:
				t.Fatalf("%q does not fit %q", diff, before)
			case line[0] == '-':
				got = slices.Delete(got, at, at+1)
			default:
				at++
			}
		}
		if !slices.Equal(got, after) {
			t.Fatalf("%q turns %q into %q, want %q", diff, before, got, after)
		}
	}
}
