package source

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// maxLinks is how many symbolic links one path may go through, as in Linux.
const maxLinks = 40

// RealPath returns a path without symbolic links. It need not exist. The links count as used. The error may be a
// *PathError: a link must stay inside the repository.
func (r *Repository) RealPath(ctx context.Context, name string) (string, error) {
	for range maxLinks + 1 {
		link, err := r.Find(ctx, name)
		if _, isAnswer := errors.AsType[*PathError](err); err != nil && !isAnswer {
			return "", err
		}
		if link.Mode != filetree.ModeSymlink {
			return name, nil
		}
		target, err := r.targetOf(ctx, link)
		if err != nil {
			return "", err
		}
		name = strings.TrimPrefix(target+strings.TrimPrefix(name, link.Path), "/")
	}
	return "", &PathError{Message: "goes through symbolic links that form a loop: correct one of them"}
}

// targetOf returns the path in the repository that a link points to.
func (r *Repository) targetOf(ctx context.Context, link filetree.Entry) (string, error) {
	text, err := r.Read(ctx, link)
	if err != nil {
		return "", err
	}
	refuse := func(why string) error {
		name := display.Printable(r.DisplayPath(link.Path))
		return &PathError{Message: fmt.Sprintf("the symbolic link %s %s", name, why)}
	}
	if len(text) == 0 || len(text) > limits.LinkBytes || goesBack(string(text)) {
		return "", refuse("has no simple target: point it at the shortest relative path")
	}
	target, err := Join(path.Dir(link.Path), string(text))
	if err != nil || path.IsAbs(string(text)) {
		return "", refuse("leaves the repository: point it at a relative path in Git, or name its target instead")
	}
	return target, nil
}

// goesBack reports whether a path has .. after a name. If that name is a link, the path cannot be shortened.
func goesBack(name string) bool {
	steps := strings.Split(name, "/")
	first := slices.IndexFunc(steps, func(step string) bool { return step != ".." && step != "." && step != "" })
	return first >= 0 && slices.Contains(steps[first:], "..")
}
