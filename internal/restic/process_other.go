//go:build !linux

package restic

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"time"
)

// secretFile is a temporary file that only this user can read.
type secretFile struct{ path string }

func newSecretFile(content string) (secretFile, error) {
	file, err := os.CreateTemp("", "mainstay-")
	if err != nil {
		return secretFile{}, err
	}
	_, err = file.WriteString(content)
	if err = errors.Join(err, file.Close()); err != nil {
		_ = os.Remove(file.Name())
	}
	return secretFile{file.Name()}, err
}

func (f secretFile) remove() { _ = os.Remove(f.path) }

func startProcess(cmd *exec.Cmd, _ string) (wait func() error, _ error) { return cmd.Wait, cmd.Start() }

// Cleanup does nothing: only Linux has cgroups.
func Cleanup() {}

// Only nodes need these, and nodes run Linux.

func lowerPriority(int)                                  {}
func bytesWritten(int) int64                             { return 0 }
func replacedSince(string, time.Time) bool               { return false }
func measure(context.Context, string) (inventory, error) { return inventory{}, errors.ErrUnsupported }
func readRoot(string) (string, error)                    { return "", errors.ErrUnsupported }
func writeRoot(string, string) error                     { return errors.ErrUnsupported }
func freeBytes(string) (int64, error)                    { return 0, errors.ErrUnsupported }
func syncFileSystem(string) error                        { return errors.ErrUnsupported }

func (cache) markStuck() (unmark func()) { return func() {} }

func (cache) isStuck() bool { return false }
