package session

import (
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/mainstay-cluster/mainstay/cli/output"
)

func TestWatchResizeReportsSIGWINCH(t *testing.T) {
	sizes := terminalSizes{changed: make(chan struct{}, 1)}
	stop := output.WatchResize(0, sizes.notify)
	defer stop()
	if err := unix.Kill(os.Getpid(), unix.SIGWINCH); err != nil {
		t.Fatal(err)
	}
	<-sizes.changed
}
