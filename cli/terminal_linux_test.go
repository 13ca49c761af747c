package cli

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/cli/command"
	"github.com/mainstay-cluster/mainstay/cli/history"
	"github.com/mainstay-cluster/mainstay/cli/output"
	"github.com/mainstay-cluster/mainstay/cli/preview"
)

var colours = regexp.MustCompile(`\x1b\[[0-9]*m`)

func TestPlanOnANarrowTerminalShowsBothValues(t *testing.T) {
	r := bigReport()
	image := &r.Objects[1].Fields[1]
	image.Old = `"registry.example.org/shop/web:1.19.3"`
	image.New = `"registry.example.org/shop/web:1.19.4"`
	got := clitest.OnTerminal(t, 80, func(tty *os.File) { _ = preview.Print(tty, r) })
	if !strings.Contains(got, "web:1.19.3") || !strings.Contains(got, "web:1.19.4") {
		t.Error(got)
	}
}

func TestProgressClearsAllItsRows(t *testing.T) {
	got := clitest.OnTerminal(t, 20, func(tty *os.File) {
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
	long := clitest.Converged(testNow)
	long.Spec.Subject = strings.Repeat("long ", 20)
	long.Spec.Author = "Bartholomew Featherstonehaugh <b@example.org>"
	commits := []history.Commit{history.CommitOf(long, ""), history.CommitOf(clitest.Rejected(testNow), "")}
	got := clitest.OnTerminal(t, 80, func(tty *os.File) { _ = history.Print(tty, commits, testNow) })
	tooLong := func(line string) bool { return utf8.RuneCountInString(line) > 80 }
	lines := strings.Split(colours.ReplaceAllString(got, ""), "\n")
	if len(lines) != 4 || slices.ContainsFunc(lines, tooLong) {
		t.Errorf("want 3 lines of at most 80 columns:\n%s", got)
	}
}

func TestP11EditAsksBeforeAValueTurnsReadable(t *testing.T) {
	for typed, want := range map[string]string{"y\n": "hunter2", "n\n": "ENC[", "\n": "ENC[", "\x04": "ENC["} {
		initIn(t, portAndKey())
		t.Setenv("VISUAL", "sed -i '/^APP_PORT/d; s/KEY=/&hunter2/'")
		keyboard, tty := clitest.OpenTerminal(t)
		if _, err := keyboard.WriteString(typed); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		root := testRoot(&out, &out)
		root.SetIn(tty)
		if code := command.Execute(t.Context(), root, []string{"secret", "edit", "production.sops.env"}); code != 0 {
			t.Errorf("%q: code %d", typed, code)
		}
		wantParts(t, out.String(), "PAYMENT_SECRET_KEY would be readable", "[y/N]")
		wantNoParts(t, out.String(), "hunter2")
		wantParts(t, textOfFile(t, "production.sops.env"), "PAYMENT_SECRET_KEY="+want)
	}
}

func TestP11EditAsksBeforeAnEmptyVariableGetsAReadableValue(t *testing.T) {
	initIn(t, portAndKey())
	t.Setenv("VISUAL", "sed -i 's/^APP_PORT=/&8123/'")
	keyboard, tty := clitest.OpenTerminal(t)
	if _, err := keyboard.WriteString("n\n"); err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	root := testRoot(&out, &out)
	root.SetIn(tty)
	if code := command.Execute(t.Context(), root, []string{"secret", "edit", "production.sops.env"}); code != 0 {
		t.Errorf("code %d", code)
	}
	wantParts(t, out.String(), "APP_PORT would be readable")
	wantParts(t, textOfFile(t, "production.sops.env"), "APP_PORT=ENC[")
}
