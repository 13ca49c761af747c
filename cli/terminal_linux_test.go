package cli

import (
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/cli/history"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/preview"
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

func TestPlanOnANarrowTerminalShowsBothValues(t *testing.T) {
	r := bigReport()
	image := &r.Objects[1].Fields[1]
	image.Old = `"registry.example.org/shop/web:1.19.3"`
	image.New = `"registry.example.org/shop/web:1.19.4"`
	got := onTerminal(t, 80, func(tty *os.File) { _ = preview.Print(tty, r) })
	if !strings.Contains(got, "web:1.19.3") || !strings.Contains(got, "web:1.19.4") {
		t.Error(got)
	}
}

func TestProgressClearsAllItsRows(t *testing.T) {
	got := onTerminal(t, 20, func(tty *os.File) {
		p := output.Progress{W: tty}
		p.Show("Waiting for 1111111: a-word-that-is-wider-than-the-terminal")
		p.Clear()
		p.Show("short")
		p.Clear()
	})
	want := "Waiting for 1111111:\na-word-that-is-wider-than-the-terminal\x1b[A\x1b[A\r\x1b[Jshort\r\x1b[J"
	if got != want {
		t.Errorf("got  %q\nwant %q", got, want)
	}
}

func TestHistoryTruncatesOnNarrowTerminal(t *testing.T) {
	long := converged(testNow)
	long.Spec.Subject = strings.Repeat("long ", 20)
	long.Spec.Author = "Bartholomew Featherstonehaugh <b@example.org>"
	commits := []history.Commit{history.CommitOf(long, ""), history.CommitOf(rejected(testNow), "")}
	got := onTerminal(t, 80, func(tty *os.File) { _ = history.Print(tty, commits, testNow) })
	tooLong := func(line string) bool { return utf8.RuneCountInString(line) > 80 }
	lines := strings.Split(colours.ReplaceAllString(got, ""), "\n")
	if len(lines) != 4 || slices.ContainsFunc(lines, tooLong) {
		t.Errorf("want 3 lines of at most 80 columns:\n%s", got)
	}
}
