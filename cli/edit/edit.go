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

	"github.com/mainstay-cluster/mainstay/cli/commits"
	"github.com/mainstay-cluster/mainstay/cli/worktree"
	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/source"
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

	inputs  loadedInputs
	sources []load.Entry // see load.Set
	// contexts are those of the first load. An edit of a file that a build copies then changes no other field.
	contexts load.Contexts
	readers  map[string]string // caches otherReaders
	notes    []string          // what the user must know about the edits

	followed source.Followed
	// app is set if the working tree is a followed repository. Paths are then those in the cluster's repository.
	app *commits.Application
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
	e.inputs, e.sources = set.Inputs, set.Sources
	e.contexts, e.followed = set.Contexts, e.readFollowed()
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
	return filepath.Join(e.root, filepath.FromSlash(e.inClone(name)))
}

// realName returns the path of a file without symbolic links. An edit changes the target of a link.
func (e *Editor) realName(name string) string {
	target, err := filepath.EvalSymlinks(e.localPath(name))
	if err != nil {
		return name
	}
	if inside, err := worktree.RelativePath(e.root, target); err == nil && filepath.IsLocal(inside) {
		return path.Join(e.ownSubmodule(), inside)
	}
	return name
}

// read returns a file with the edits so far. It reads the disk, because Git may store other line endings.
func (e *Editor) read(name string) (file, error) {
	if !filepath.IsLocal(filepath.FromSlash(name)) || e.isForeign(name) {
		return file{}, fs.ErrNotExist
	}
	name = e.realName(name)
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

func (a assignment) isRun() bool     { return slices.Equal(a.field, runField) }
func (a assignment) isRestart() bool { return slices.Equal(a.field, restartField(a.target.Kind)) }

// assign gives fields their values. One edit may set several of them, as with an anchor or an entry in a
// kustomization's images.
func (e *Editor) assign(ctx context.Context, wanted []assignment) error {
	slices.SortStableFunc(wanted, func(a, b assignment) int { return cmp.Compare(e.lineOf(a), e.lineOf(b)) })
	allowed := e.withFollowers(wanted)
	for _, a := range wanted {
		if e.isDone(a) {
			continue
		}
		candidates := e.candidates(ctx, a)
		reasons, err := e.tryAll(ctx, candidates, a, allowed)
		if err != nil {
			return err
		}
		if !e.isDone(a) {
			const format = "cannot edit %s, so no file was changed:\n  %s"
			return fmt.Errorf(format, titleOf(e.declared(a.target)), e.explain(a, candidates, reasons))
		}
	}
	return nil
}

// lineOf returns the line that sets a field. Edits go by line: an anchor comes before its aliases, and if it is edited
// first, they need no edit.
func (e *Editor) lineOf(a assignment) int {
	_, line, _ := e.declared(a.target).Position(a.field.String())
	return line
}

func (e *Editor) isDone(a assignment) bool { return a.field.valueIn(e.declared(a.target)) == a.value }

// withFollowers adds the containers that may get an image although nobody has named them: those that have the same
// image in the same release. A chart takes them all from one value, and its hooks must match its workloads.
func (e *Editor) withFollowers(wanted []assignment) []assignment {
	all := slices.Clone(wanted)
	for _, a := range wanted {
		o := e.declared(a.target)
		if a.container == "" || o.Release == "" {
			continue
		}
		for i := range e.objects {
			other := &e.objects[i]
			if other.Release != o.Release {
				continue
			}
			for _, follower := range containersOf(other) {
				if follower.field.valueIn(other) == a.field.valueIn(o) {
					follower.value = a.value
					all = append(all, follower)
				}
			}
		}
	}
	return all
}

// tryAll keeps the first edit that sets a's field, and makes no change that is not wanted. It returns why the edits
// before it were rejected.
func (e *Editor) tryAll(
	ctx context.Context, candidates []candidate, a assignment, wanted []assignment,
) (reasons []string, err error) {
	for _, c := range candidates {
		err := e.try(ctx, c, a, wanted)
		rejected, isRejected := errors.AsType[rejection](err)
		if !isRejected {
			return reasons, err
		}
		reason := c.file + " " + string(rejected)
		if rejected != errNotApplicable && !slices.Contains(reasons, reason) {
			reasons = append(reasons, reason)
		}
	}
	return reasons, nil
}

// explain returns the reasons why a field cannot be set, and the remedy.
func (e *Editor) explain(a assignment, candidates []candidate, reasons []string) string {
	if name := e.foreignFile(candidates); name != "" && len(reasons) == 0 {
		return name + " is not in this repository\n" + e.whereToEdit(name)
	}
	o := e.declared(a.target)
	name, line, _ := o.Position(a.field.String())
	_, err := e.read(name)
	remedy := fmt.Sprintf("To do it by hand, set %s to %q", keyOf(o, a), a.value)
	switch {
	case a.isRestart() && e.settings() == nil:
		remedy = "Run `mainstay init`, and try again: the restart is then recorded in " + source.ClusterFile
	case a.isRun() && o.IsFromCompose() && e.settings() == nil:
		return "a run is requested in " + source.ClusterFile + ", which is missing\nRun `mainstay init`, and try again"
	case o.Release != "":
		remedy = fmt.Sprintf("To do it by hand, find the chart's value that sets %s to %q", a.field, a.value)
	case err != nil:
		remedy = "To do it by hand, change the repository that it comes from, and run `mainstay update`"
	}
	switch {
	case len(reasons) > 0:
	case err != nil:
		reasons = []string{name + " is not in this repository"}
	default:
		reasons = []string{fmt.Sprintf("%s:%d is written in a form that this command cannot edit", name, line)}
	}
	return strings.Join(reasons, "\n  ") + "\n" + remedy
}

// rejection says why an edit of a file is not acceptable. It continues a sentence that begins with the file's name.
type rejection string

func (r rejection) Error() string { return string(r) }

// errNotApplicable means that a file does not have the form that an edit needs.
const errNotApplicable rejection = "cannot be edited in this way"

// try keeps an edit if it is acceptable. Otherwise it returns a rejection.
func (e *Editor) try(ctx context.Context, c candidate, a assignment, wanted []assignment) error {
	text, err := e.apply(c)
	if err != nil {
		return err
	}
	edited := maps.Clone(e.edited)
	name := e.realName(c.file)
	edited[name] = text
	set, problems, err := e.loadWith(ctx, edited)
	switch {
	case err != nil:
		return err
	case len(problems) > 0 && c.isGuess && problems[0].Code == object.CodeUnavailable: // it was an input's version
		return errNotApplicable
	case len(problems) > 0:
		return rejection("would be rejected: " + strings.TrimPrefix(problems[0].Field+": "+problems[0].Message, ": "))
	}
	err = verify(e.objects, set.Objects, a, wanted)
	if errors.Is(err, errNoEffect) && c.isGuess {
		return errNotApplicable
	}
	if err == nil {
		err = e.checkOnlyReader(ctx, e.declared(a.target), name)
	}
	if err != nil {
		return err
	}
	e.objects, e.edited = set.Objects, edited
	if c.note != "" {
		e.notes = append(e.notes, c.note)
	}
	return nil
}

// apply returns the text that a file would have after an edit, or a rejection.
func (e *Editor) apply(c candidate) ([]byte, error) {
	before, err := e.read(c.file)
	switch {
	case errors.Is(err, fs.ErrNotExist): // it belongs to a remote input
		return nil, errNotApplicable
	case err != nil:
		return nil, err
	case encrypted.IsEncrypted(before.text):
		return nil, rejection("is encrypted: change it with `mainstay secret edit`")
	}
	after, ok := c.edit(before)
	if !ok || bytes.Equal(after.text, before.text) {
		return nil, errNotApplicable
	}
	return after.text, nil
}

// loadWith loads the tree with other content in some files.
func (e *Editor) loadWith(ctx context.Context, edited map[string][]byte) (load.Set, []object.Problem, error) {
	tree := remote.WithFetcher(e.treeWith(edited), e.inputs)
	return e.loader.LoadWith(ctx, tree, load.Options{Deferrals: e.deferrals, Contexts: e.contexts})
}

// loadedInputs is a remote.Fetcher that has only the inputs of the first load. So trying an edit contacts no host, and
// a branch cannot move between two tries.
type loadedInputs []remote.Input

// Fetch implements remote.Fetcher.
func (all loadedInputs) Fetch(_ context.Context, request remote.Request) (remote.Download, error) {
	for _, in := range all {
		if in.Key == request.Key() {
			return remote.Pinned(&in.RemoteInput, in.Bytes), nil
		}
	}
	return remote.Download{}, remote.Errorf(object.CodeUnavailable, "it would need %s", request.Ref)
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
