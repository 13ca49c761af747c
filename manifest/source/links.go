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

// Follow is like Find, but goes through symbolic links. It then sets the entry's Target, which List, Read and ID use.
func (r *Repository) Follow(ctx context.Context, name string) (filetree.Entry, error) {
	target, err := r.RealPath(ctx, name)
	if err != nil {
		return filetree.Entry{}, err
	}
	entry, err := r.Find(ctx, target)
	if missing, ok := errors.AsType[*PathError](err); ok && missing.IsUnknown && target != name {
		const text = "goes through a symbolic link to %s, which the commit lacks: correct the link, or remove it"
		return entry, &PathError{Message: fmt.Sprintf(text, display.Printable(r.DisplayPath(target))), NotExist: true}
	}
	if err == nil && target != name {
		entry.Path, entry.Target = name, filetree.OrDot(target)
	}
	return entry, err
}

// Search is like Walk, but replaces each symbolic link with its target. It keeps a link that leads nowhere, so that
// Follow can say why. It also keeps a link to one of its own ancestors, which would never end.
func (r *Repository) Search(
	ctx context.Context, dir filetree.Entry, skip func(filetree.Entry) bool,
) ([]filetree.Entry, error) {
	return r.walk(ctx, dir, r.listTargets, skip)
}

func (r *Repository) listTargets(ctx context.Context, dir filetree.Entry) ([]filetree.Entry, error) {
	entries, err := r.List(ctx, dir)
	if err != nil {
		return nil, err
	}
	entries = slices.Clone(entries)
	for i, link := range entries {
		if link.Mode != filetree.ModeSymlink {
			continue
		}
		target, err := r.Follow(ctx, link.Real().Path)
		if _, isAnswer := errors.AsType[*PathError](err); err != nil && !isAnswer {
			return nil, err
		}
		if err == nil && !isInside(link.Real().Path, target.Real().Path) {
			target.Path = link.Path
			entries[i] = target
		}
	}
	return entries, nil
}

// CheckLink returns a *PathError if an entry of a Search is a broken link that may have led to a directory. Such a link
// must not read as empty (P3).
func (r *Repository) CheckLink(ctx context.Context, e filetree.Entry) error {
	if e.Mode != filetree.ModeSymlink || !mayBeDirectory(e.Path) {
		return nil
	}
	_, err := r.Follow(ctx, e.Path)
	if broken, ok := errors.AsType[*PathError](err); ok {
		return &PathError{Message: display.Printable(r.DisplayPath(e.Path)) + ": " + broken.Message}
	}
	return err
}

// fileExtensions are the extensions that only files have. A dot proves nothing: conf.d, v1.2 and example.com are
// directories.
var fileExtensions = strings.Fields(`.yaml .yml .json .toml .ini .cfg .conf .xml .env .lock .tpl .md .rst .txt .pdf
	.html .css .png .jpg .jpeg .gif .svg .ico .webp .go .py .rb .php .sql .so .log .pid .sock .pem .crt .key .gz .tgz`)

// mayBeDirectory reports whether a broken link may have led to a directory.
func mayBeDirectory(name string) bool {
	return !slices.Contains(fileExtensions, strings.ToLower(path.Ext(name)))
}

// WithoutRepeats removes the files that a Search has reached through a link, if it has also found them by another path.
func WithoutRepeats(files []filetree.Entry) []filetree.Entry {
	found := map[string]bool{}
	for _, e := range files {
		found[e.Path] = e.Target == ""
	}
	return slices.DeleteFunc(files, func(e filetree.Entry) bool {
		isRepeat := e.Target != "" && found[e.Target]
		found[e.Real().Path] = true
		return isRepeat
	})
}

// isInside reports whether a path is dir or lies below it. The root is "".
func isInside(name, dir string) bool { return dir == "" || strings.HasPrefix(name+"/", dir+"/") }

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
