package output

import (
	"context"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/windows"
	"golang.org/x/term"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
)

// resizePollInterval is the same as in kubectl. Windows has no signal for a resized console.
const resizePollInterval = 250 * time.Millisecond

// EnableANSI makes the console f interpret ANSI escape sequences. It reports false if the console cannot.
func EnableANSI(f *os.File) bool {
	const wanted = windows.ENABLE_PROCESSED_OUTPUT | windows.ENABLE_VIRTUAL_TERMINAL_PROCESSING
	console := windows.Handle(f.Fd())
	var mode uint32
	if windows.GetConsoleMode(console, &mode) != nil {
		return false
	}
	return mode&wanted == wanted || windows.SetConsoleMode(console, mode|wanted) == nil
}

// SizeDescriptor returns the handle that reports the size of the console. Only output handles report it.
func SizeDescriptor(*os.File) int { return int(os.Stdout.Fd()) }

// WatchResize calls onResize whenever the console fd is resized, until stop is called.
func WatchResize(fd int, onResize func()) (stop func()) {
	size := func() [2]int {
		width, height, _ := term.GetSize(fd) // zero if the console is gone
		return [2]int{width, height}
	}
	last := size()
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for backoff.Sleep(ctx, resizePollInterval) {
			if current := size(); current != last {
				last = current
				onResize()
			}
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}
