package status

import (
	"os"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

var colours = regexp.MustCompile(`\x1b\[[0-9]*m`)

// narrowStatus returns s as printed to a terminal of 80 columns, without colours. It fails if a line is longer.
func narrowStatus(t *testing.T, s Status) string {
	t.Helper()
	got := clitest.OnTerminal(t, 80, func(tty *os.File) { _ = printStatus(tty, s, testNow) })
	got = colours.ReplaceAllString(got, "")
	for line := range strings.Lines(got) {
		if n := utf8.RuneCountInString(strings.TrimSuffix(line, "\n")); n > 80 {
			t.Errorf("%d columns: %s", n, line)
		}
	}
	return got
}

// The reason for a problem is usually at the end of a line.
func TestStatusOnANarrowTerminalCutsNoReason(t *testing.T) {
	f := busyFacts(testNow)
	f.pods[2].Status.ContainerStatuses[0].State.Waiting = &corev1.ContainerStateWaiting{
		Reason: "ErrImagePull",
		Message: "Error response from daemon: " +
			"manifest for registry.example.org/shop/web:9.9 not found: manifest unknown",
	}
	f.cluster.Status.ErrorAt = clitest.At(testNow, 0)
	f.cluster.Status.Error = "https://git.example.org/ops.git: authentication required: " +
		"check the token, or the file it is in"
	got := narrowStatus(t, f.status(testNow))
	unwrapped := strings.Join(strings.Fields(got), " ")
	for _, want := range []string{"web:9.9 not found: manifest unknown", "or the file it is in", "Pods 2 of 220"} {
		if !strings.Contains(unwrapped, want) {
			t.Errorf("want %q in:\n%s", want, got)
		}
	}
}

func TestStatusOnANarrowTerminalBreaksNoWord(t *testing.T) {
	f := busyFacts(testNow)
	f.cluster.Status.Head = commit2
	refused := clitest.Rejected(testNow)
	refused.Status.Problems[0].Message = strings.Repeat("wrong ", 30) + "end"
	refused.SetNotes([]object.Problem{{Path: "a.txt", Message: strings.Repeat("left ", 30) + "end"}})
	f.revisions = append(f.revisions, refused)
	s := f.status(testNow)
	s.Why = strings.Repeat("amiss ", 30) + "end"
	got := narrowStatus(t, s)
	for _, word := range []string{"wrong", "left", "amiss"} {
		if n := strings.Count(got, word); n < 30 {
			t.Errorf("%q is there %d times, want 30:\n%s", word, n, got)
		}
	}
}
