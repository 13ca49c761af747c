package status

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/sys/unix"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// onTerminal returns what write prints to a terminal with the given number of columns.
func onTerminal(t *testing.T, columns uint16, write func(tty *os.File)) string {
	t.Helper()
	t.Setenv("TERM", "xterm")
	t.Setenv("NO_COLOR", "")
	screen, err := os.OpenFile("/dev/ptmx", os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer screen.Close()
	number, err := unix.IoctlGetInt(int(screen.Fd()), unix.TIOCGPTN)
	if err == nil {
		err = unix.IoctlSetPointerInt(int(screen.Fd()), unix.TIOCSPTLCK, 0)
	}
	if err != nil {
		t.Fatal(err)
	}
	tty, err := os.OpenFile(fmt.Sprintf("/dev/pts/%d", number), os.O_RDWR|unix.O_NOCTTY, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := unix.IoctlSetWinsize(int(tty.Fd()), unix.TIOCSWINSZ, &unix.Winsize{Col: columns, Row: 24}); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer tty.Close()
		write(tty)
	}()
	printed, _ := io.ReadAll(screen) // ends with an error when the other side is closed
	return strings.ReplaceAll(string(printed), "\r\n", "\n")
}

var colours = regexp.MustCompile(`\x1b\[[0-9]*m`)

// narrowStatus returns s as printed to a terminal of 80 columns, without colours. It fails if a line is longer.
func narrowStatus(t *testing.T, s Status) string {
	t.Helper()
	got := onTerminal(t, 80, func(tty *os.File) { _ = printStatus(tty, s, testNow) })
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
	f.cluster.Status.ErrorAt = at(testNow, 0)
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
	refused := rejected(testNow)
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
