package wait

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/mainstay-cluster/mainstay/cli/clitest"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

var colours = regexp.MustCompile(`\x1b\[[0-9]*m`)

func TestWaitWrapsOnNarrowTerminal(t *testing.T) {
	failed := clitest.Revision(commit1, 1, object.RevisionFailed)
	failed.Status.Message = strings.Repeat("amiss ", 30) + "end"
	w := &waiter{hash: commit1, revisions: map[string]*object.Revision{failed.Name: failed}}
	got := clitest.OnTerminal(t, 80, func(tty *os.File) { _ = w.printResult(tty, health.Report{}, testNow) })
	lines := strings.Split(colours.ReplaceAllString(got, ""), "\n")
	if len(lines) != 4 || !strings.HasPrefix(lines[1], "  amiss ") {
		t.Errorf("want 3 lines, and whole words:\n%s", got)
	}
}
