package revert

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/output"
)

// clone is the top directory of a working tree. Git itself changes it, because only Git applies all of the user's
// filters, attributes and sparse checkouts.
type clone string

// openCleanClone returns the clone of the working directory, unless it has uncommitted changes.
func openCleanClone(ctx context.Context) (clone, error) {
	root, err := clone(".").git(ctx, "rev-parse", "--show-toplevel")
	if err != nil {
		return "", fmt.Errorf("run this command in a clone of the repository: %w", err)
	}
	changes, err := clone(root).git(ctx, "status", "--porcelain", "--untracked-files=no")
	if err == nil && changes != "" {
		err = errors.New("the working tree has uncommitted changes: run `git stash` first")
	}
	return clone(root), err
}

// checkOut stages and writes the files of a commit, and returns the paths that have changed.
func (c clone) checkOut(ctx context.Context, commit string) (files []string, err error) {
	diff, err := c.git(ctx, "diff-tree", "-r", "-z", "--name-status", "HEAD", commit)
	if err != nil || diff == "" {
		return nil, err
	}
	for change := range slices.Chunk(strings.Split(strings.TrimSuffix(diff, "\x00"), "\x00"), 2) {
		isAdded, name := change[0] == "A", change[1]
		// Git would overwrite a file that it ignores, such as a developer's .env.
		if _, err := os.Lstat(filepath.Join(string(c), name)); isAdded && err == nil {
			return nil, fmt.Errorf("%s is not in Git now, and would be overwritten: move it away", output.OneLine(name))
		}
		files = append(files, name)
	}
	_, err = c.git(ctx, "read-tree", "-m", "-u", "HEAD", commit)
	return files, err
}

func (c clone) git(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "git", args...)
	cmd.Dir = string(c)
	out, err := cmd.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("git %s: %s", args[0], output.OneLine(string(exit.Stderr)))
	}
	return strings.TrimSuffix(string(out), "\n"), err
}
