package secrets

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/sops"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// errTooLarge means that a cluster would refuse to read a file.
var errTooLarge = fmt.Errorf("is larger than %d MiB, the limit for a file in a repository", limits.FileBytes>>20)

// readFile is like os.ReadFile, with a size limit and errors for users.
func readFile(path string) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, fileError("read", path, err)
	}
	defer file.Close()
	text, err := io.ReadAll(io.LimitReader(file, limits.FileBytes+1))
	if err != nil {
		return nil, fileError("read", path, err)
	}
	if len(text) > limits.FileBytes {
		return nil, fmt.Errorf("%s %w", display(path), errTooLarge)
	}
	return text, nil
}

// fileError removes the absolute path and the system call's name from an error of package os.
func fileError(verb, path string, err error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathErr.Err
	}
	return fmt.Errorf("%s %s: %w", verb, display(path), err)
}

// inFile prefixes an error about a file's content with the file's name and, if known, the line.
func inFile(path string, err error) error {
	if fault, ok := errors.AsType[*sops.Error](err); ok && fault.Line > 0 {
		return fmt.Errorf("%s:%d: %s", display(path), fault.Line, fault.Message)
	}
	return fmt.Errorf("%s: %w", display(path), err)
}

// WriteFiles replaces or creates files, each atomically. It replaces none until all have been written, so a full disk
// or a read-only directory changes nothing.
func WriteFiles(files map[string][]byte) error {
	paths := slices.Sorted(maps.Keys(files))
	staged := make([]string, len(paths))
	for i, path := range paths {
		if len(files[path]) > limits.FileBytes {
			return fmt.Errorf("with encryption, %s %w", display(path), errTooLarge)
		}
		name, err := stage(path, files[path])
		defer os.Remove(name) // does nothing after the rename
		if err != nil {
			return fileError("write", path, err)
		}
		staged[i] = name
	}
	for i, path := range paths {
		if err := os.Rename(staged[i], path); err != nil {
			return fileError("replace", path, err)
		}
	}
	return nil
}

// stage writes the content to a temporary file beside the target, with the target's permissions, and returns its path.
func stage(path string, text []byte) (string, error) {
	mode := fs.FileMode(0o644)
	if info, err := os.Stat(path); err == nil {
		mode = info.Mode().Perm()
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return "", err
	}
	file, err := os.CreateTemp(filepath.Dir(path), ".mainstay-*.tmp")
	if err != nil {
		return "", err
	}
	return file.Name(), errors.Join(writeAndClose(file, text), os.Chmod(file.Name(), mode))
}

func writeAndClose(file *os.File, text []byte) error {
	_, err := file.Write(text)
	return errors.Join(err, file.Sync(), file.Close())
}
