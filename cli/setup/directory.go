package setup

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"

	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// directory reads and writes the part of a working tree that is being set up.
type directory struct {
	dir     string // on disk
	path    string // in the repository
	written []string
}

func (d *directory) create(name, text string) error {
	if _, err := os.Lstat(filepath.Join(d.dir, name)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return d.write(name, []byte(text))
}

func (d *directory) write(name string, text []byte) error {
	name = filepath.Join(d.dir, name)
	if info, err := os.Lstat(name); err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s must be a plain file", name)
	}
	d.written = lists.AppendNew(d.written, name)
	return os.WriteFile(name, text, 0o666)
}

// appendLines adds lines to a file of the repository, which need not exist.
func (d *directory) appendLines(name string, lines ...string) error {
	if len(lines) == 0 {
		return nil
	}
	name = relativePath(d.path, name)
	text, err := os.ReadFile(filepath.Join(d.dir, name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if len(text) > 0 && !bytes.HasSuffix(text, []byte("\n")) {
		text = append(text, '\n')
	}
	return d.write(name, fmt.Appendln(text, strings.Join(lines, "\n")))
}

// onDisk returns paths of the repository as the user would type them.
func (d *directory) onDisk(names []string) (files []string) {
	for _, name := range names {
		rel, _ := filepath.Rel(d.path, name) // both are relative to the root
		files = append(files, filepath.Join(d.dir, rel))
	}
	return files
}

// inRepository is the inverse of onDisk. Problems show paths in the same way.
func (d *directory) inRepository(file string) string {
	rel, _ := filepath.Rel(d.dir, file)
	return path.Join(d.path, filepath.ToSlash(rel))
}

func (d *directory) readRepository(ctx context.Context) (*source.Repository, error) {
	tree, err := worktree.Read(d.dir, d.dir)
	if err != nil {
		return nil, err
	}
	files := source.NewRepository(tree, new(filetree.DirCache))
	if settings, err := source.ReadFollowSettings(ctx, files); err != nil || len(settings.Follow) == 0 {
		return files, err
	}
	return new(load.Loader).Repository(ctx, tree)
}

// readDraft reads the project of an entry of spec.compose from the working tree, as it is now.
func (d *directory) readDraft(ctx context.Context, entry object.ComposeProjectSpec) (*project.Draft, error) {
	files, err := d.readRepository(ctx)
	if err != nil {
		return nil, err
	}
	return project.ReadDraft(ctx, files, choiceOf(files, entry))
}
