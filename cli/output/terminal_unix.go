//go:build unix

package output

import (
	"os"
	"os/signal"
	"sync"
	"syscall"
)

// EnableANSI reports whether the terminal f interprets ANSI escape sequences. Unix terminals need no setup.
func EnableANSI(*os.File) bool { return true }

// SizeDescriptor returns the file descriptor that reports the terminal's size, given the terminal's input file.
func SizeDescriptor(in *os.File) int { return int(in.Fd()) }

// WatchResize calls onResize whenever the terminal is resized, until stop is called.
func WatchResize(_ int, onResize func()) (stop func()) {
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, syscall.SIGWINCH)
	var running sync.WaitGroup
	running.Go(func() {
		for range signals {
			onResize()
		}
	})
	return func() {
		signal.Stop(signals)
		close(signals)
		running.Wait()
	}
}
