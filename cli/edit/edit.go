// Package edit implements `restart`, `set image`, `drain` and the other commands that change fields of declared objects
// by changing the text of manifests. An Editor tries the possible edits in order of preference, and loads the tree with
// each. It takes the first that changes the field and nothing else. It never writes a file or contacts a cluster. Start
// at Open.
package edit

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
)

// Editor collects edits of a working tree in memory. Its paths are slash-separated, and relative to the repository's
// root.
type Editor struct {
	deferrals []upgrade.Deferral // the problems of objects count only once they are edited

	root    string
	tree    load.Tree
	loader  *load.Loader
	objects []load.Object     // what the tree declares with the edits so far
	onDisk  map[string][]byte // the files that were read for editing
	edited  map[string][]byte
}

// Open loads a tree of the repository in the directory root. The tree's prefix must be its path in that repository. If
// the manifests have problems, it returns those instead of an Editor.
func Open(ctx context.Context, root string, tree load.Tree, loader *load.Loader) (*Editor, []object.Problem, error) {
	e := &Editor{root: root, tree: tree, loader: loader}
	e.onDisk, e.edited = map[string][]byte{}, map[string][]byte{}
	set, problems, err := e.loader.LoadWith(ctx, tree, load.Lenient())
	if err != nil || len(problems) > 0 {
		return nil, problems, err
	}
	e.objects, e.deferrals = set.Objects, set.Deferrals
	return e, nil, nil
}

// Files returns the new content of the edited files, by their paths on this host. It fails if another program has
// changed one of them since it was read.
func (e *Editor) Files() (map[string][]byte, error) {
	files := map[string][]byte{}
	for name, text := range e.edited {
		current, err := os.ReadFile(e.localPath(name))
		isNew := e.onDisk[name] == nil && errors.Is(err, fs.ErrNotExist)
		if !isNew && (err != nil || !bytes.Equal(current, e.onDisk[name])) {
			return nil, fmt.Errorf("%s was changed by another program: run the command again", name)
		}
		files[e.localPath(name)] = text
	}
	return files, nil
}

func (e *Editor) localPath(name string) string {
	return filepath.Join(e.root, filepath.FromSlash(name))
}

// read returns a file with the edits so far. It reads the disk, because Git may store other line endings.
func (e *Editor) read(name string) (file, error) {
	if text, ok := e.edited[name]; ok {
		return file{name, text}, nil
	}
	if _, ok := e.onDisk[name]; !ok {
		text, err := os.ReadFile(e.localPath(name))
		if err != nil {
			return file{}, err
		}
		e.onDisk[name] = text
	}
	return file{name, e.onDisk[name]}, nil
}

// assignment is a value that a field of an object should have.
type assignment struct {
	target Target
	field  fieldPath
	value  string
	// container is the container's name if the field is an image.
	container string
}

// assign gives fields their values. One edit may set several of them, as with an anchor or an entry in a
// kustomization's images.
func (e *Editor) assign(ctx context.Context, wanted []assignment) error {
	line := func(a assignment) int {
		_, line, _ := e.declared(a.target).Position(a.field.String())
		return line
	}
	// An anchor comes before its aliases. If it is edited first, they need no edit.
	slices.SortStableFunc(wanted, func(a, b assignment) int { return cmp.Compare(line(a), line(b)) })
	for _, a := range wanted {
		if a.field.valueIn(e.declared(a.target)) == a.value {
			continue
		}
		if err := e.assignOne(ctx, a, wanted); err != nil {
			return err
		}
	}
	return nil
}

// assignOne keeps the first edit that sets a's field, and makes no change that is not wanted.
func (e *Editor) assignOne(ctx context.Context, a assignment, wanted []assignment) error {
	var reasons []string
	for _, c := range e.candidates(a) {
		err := e.try(ctx, c, a, wanted)
		rejected, isRejected := errors.AsType[rejection](err)
		if !isRejected {
			return err
		}
		reason := c.file + " " + string(rejected)
		if rejected != errNotApplicable && !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
	}
	if len(reasons) == 0 {
		name, line, _ := e.declared(a.target).Position(a.field.String())
		reasons = []string{fmt.Sprintf("%s:%d is written in a form that this command cannot edit", name, line)}
	}
	return fmt.Errorf("cannot edit %s, so no file was changed:\n  %s\nTo do it by hand, set %s to %q",
		titleOf(e.declared(a.target)), strings.Join(reasons, "\n  "), keyOf(e.declared(a.target), a), a.value)
}

// rejection says why an edit of a file is not acceptable. It continues a sentence that begins with the file's name.
type rejection string

func (r rejection) Error() string { return string(r) }

// errNotApplicable means that a file does not have the form that an edit needs.
const errNotApplicable rejection = "cannot be edited in this way"

// try keeps an edit if it is acceptable. Otherwise it returns a rejection.
func (e *Editor) try(ctx context.Context, c candidate, a assignment, wanted []assignment) error {
	if !e.isInTree(c.file) {
		return rejection("is outside --path, so other clusters may use it")
	}
	if e.declared(a.target).File.IsEncrypted(c.file) {
		return rejection("is encrypted: change it with `mainstay secret edit`")
	}
	before, err := e.read(c.file)
	if err != nil {
		return err
	}
	after, ok := c.edit(before)
	if !ok || bytes.Equal(after.text, before.text) {
		return errNotApplicable
	}
	edited := maps.Clone(e.edited)
	edited[c.file] = after.text
	set, problems, err := e.loader.LoadWith(ctx, editedTree{e.tree, edited}, load.Options{Deferrals: e.deferrals})
	if err != nil {
		return err
	}
	if len(problems) > 0 {
		p := problems[0]
		return rejection("would be rejected: " + strings.TrimPrefix(p.Field+": "+p.Message, ": "))
	}
	if err := verify(e.objects, set.Objects, a, wanted); err != nil {
		return err
	}
	e.objects, e.edited = set.Objects, edited
	return nil
}

func (e *Editor) isInTree(name string) bool {
	return e.tree.Prefix() == "" || strings.HasPrefix(name, e.tree.Prefix()+"/")
}

// editedTree is a Tree in which some files are new, or have new content.
type editedTree struct {
	load.Tree
	files map[string][]byte
}

// List implements load.Tree.
func (t editedTree) List(ctx context.Context, dir load.Entry) ([]load.Entry, error) {
	entries, err := t.Tree.List(ctx, dir)
	if err != nil {
		return nil, err
	}
	_, root := t.Tree.Whole()
	for name := range t.files {
		file := load.Entry{Path: path.Join(dir.Path, path.Base(name)), Mode: load.ModeFile}
		i, exists := slices.BinarySearchFunc(entries, file, load.Entry.Compare)
		if !exists && path.Join(root, file.Path) == name {
			entries = slices.Insert(slices.Clone(entries), i, file)
		}
	}
	return entries, nil
}

// Read implements load.Tree. Files on disk have no content ID, so no cache hides the new content.
func (t editedTree) Read(ctx context.Context, file load.Entry, limit int64) ([]byte, error) {
	_, dir := t.Tree.Whole()
	if text, ok := t.files[path.Join(dir, file.Path)]; ok {
		return text, nil
	}
	return t.Tree.Read(ctx, file, limit)
}

// Whole implements load.Tree.
func (t editedTree) Whole() (load.Tree, string) {
	whole, dir := t.Tree.Whole()
	return editedTree{whole, t.files}, dir
}
