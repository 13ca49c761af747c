package load

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/load/kustomize"
	"github.com/mainstay-cluster/mainstay/object"
)

// layer is a directory with a kustomization, and everything that it uses.
type layer struct {
	*kustomization
	dir      string // relative to the repository's root, like all paths here
	file     string // the path of the kustomization file
	uses     []used
	problems []object.Problem
	open     bool // its uses are still being resolved; detects cycles
}

// used is a resolved reference of a layer: a file or another layer.
type used struct {
	kustomize.Use
	file  Entry
	layer *layer
}

func (l *layer) component() bool { return l.Kustomization != nil && l.Kind == "Component" }

// repository resolves the references of kustomizations. It can read the whole repository, not just the loaded tree.
type repository struct {
	tree    Tree
	below   string // the path of the loaded tree
	prefix  string // shown in messages before paths in the loaded tree
	dirs    *dirCache
	parsed  *kustomizations
	lists   map[string][]Entry // the directories read so far, by path
	entries map[string]Entry   // the entries of those directories, by path
	texts   map[string][]byte
	layers  map[string]*layer
	sources map[string]*source
}

func (l *Loader) repository(tree Tree) *repository {
	whole, below := tree.Whole()
	return &repository{
		tree:    whole,
		below:   below,
		prefix:  tree.Prefix(),
		dirs:    &l.dirs,
		parsed:  &l.kustomizations,
		lists:   make(map[string][]Entry),
		entries: make(map[string]Entry),
		texts:   make(map[string][]byte),
		layers:  make(map[string]*layer),
		sources: make(map[string]*source),
	}
}

// shown returns a path as problems and Sources name it.
func (r *repository) shown(name string) string {
	if r.below == "" {
		return path.Join(r.prefix, name)
	}
	if rest, ok := strings.CutPrefix(name, r.below+"/"); ok {
		return path.Join(r.prefix, rest)
	}
	up := strings.Repeat("../", 1+strings.Count(r.below, "/"))
	return path.Join(r.prefix, up, name)
}

// list returns the entries of a directory.
func (r *repository) list(ctx context.Context, dir Entry) ([]Entry, error) {
	if entries, ok := r.lists[dir.Path]; ok {
		return entries, nil
	}
	entries, ok := r.dirs.get(dir)
	if !ok {
		var err error
		if entries, err = r.tree.List(ctx, dir); err != nil {
			return nil, fmt.Errorf("list %s: %w", orDot(r.shown(dir.Path)), err)
		}
		r.dirs.put(dir, entries)
	}
	r.lists[dir.Path] = entries
	for _, e := range entries {
		r.entries[e.Path] = e
	}
	return entries, nil
}

// find returns the file or directory at a path. If it is missing or may not be used, why gives the reason.
func (r *repository) find(ctx context.Context, name string) (found Entry, why string, err error) {
	found = Entry{Mode: ModeDir}
	if name == "" {
		return found, "", nil
	}
	for _, step := range strings.Split(name, "/") {
		if found.Mode != ModeDir {
			return found, "there is no such file or directory", nil
		}
		_, err := r.list(ctx, found)
		var large *TooLargeError
		if errors.As(err, &large) {
			return found, "lies in a directory that holds too many names", nil
		}
		if err != nil {
			return found, "", err
		}
		found = r.entries[path.Join(found.Path, step)]
		switch {
		case found.Mode == ModeOther:
			return found, "there is no such file or directory", nil
		case found.Mode == ModeSymlink:
			return found, "leads over a symbolic link, and links are not followed: name the file itself", nil
		case found.Mode == ModeSubmodule:
			return found, "leads into a submodule, and submodules are not followed: copy what you need", nil
		}
	}
	return found, "", nil
}

// read returns the text of a file. If the file is too large, why holds the message.
func (r *repository) read(ctx context.Context, file Entry) (text []byte, why string, err error) {
	if text, ok := r.texts[file.Path]; ok {
		return text, "", nil
	}
	text, err = r.tree.Read(ctx, file, MaxFileBytes)
	var large *TooLargeError
	if errors.As(err, &large) {
		return nil, large.Error(), nil
	}
	if err != nil {
		return nil, "", fmt.Errorf("read %s: %w", r.shown(file.Path), err)
	}
	r.texts[file.Path] = text
	return text, "", nil
}

// kustomization returns the kustomization in a file, nil if it holds something else.
func (r *repository) kustomization(ctx context.Context, file Entry) (*kustomization, error) {
	if k, cached := r.parsed.get(file.ID); cached {
		return k, nil
	}
	text, why, err := r.read(ctx, file)
	if err != nil {
		return nil, err
	}
	if why != "" {
		return &kustomization{
			value:    &value{position: position{1, 1}},
			problems: []object.Problem{{Line: 1, Column: 1, Message: why}},
		}, nil
	}
	id := file.ID
	if id == "" {
		id = contentID(text)
	}
	return r.parsed.parse(id, text), nil
}

// layer returns the kustomization in a directory with its references resolved, or nil if the directory has none.
func (r *repository) layer(ctx context.Context, dir Entry) (*layer, error) {
	if l, ok := r.layers[dir.Path]; ok {
		return l, nil
	}
	entries, err := r.list(ctx, dir)
	if err != nil {
		return nil, err
	}
	var l *layer
	for _, e := range entries {
		if e.Mode != ModeFile || !kustomize.IsKustomization(e.Path) {
			continue
		}
		k, err := r.kustomization(ctx, e)
		if err != nil {
			return nil, err
		}
		if k == nil {
			continue
		}
		if l != nil {
			l.problem(r, position{1, 1}, "", "stands beside %s: kustomize takes only one of them", path.Base(e.Path))
			continue
		}
		l = &layer{kustomization: k, dir: dir.Path, file: e.Path, open: true}
		for _, p := range k.problems {
			p.Path = r.shown(l.file)
			l.problems = append(l.problems, p)
		}
		l.uses = append(l.uses, used{file: e, Use: kustomize.Use{As: kustomize.Config}})
	}
	r.layers[dir.Path] = l
	if l == nil {
		return nil, nil
	}
	for _, use := range l.kustomization.uses {
		if err := r.resolve(ctx, l, use); err != nil {
			return nil, err
		}
	}
	l.open = false
	return l, nil
}

func (l *layer) problem(r *repository, at position, field, format string, args ...any) {
	l.problems = append(l.problems, object.Problem{
		Path:    r.shown(l.file),
		Line:    at.line,
		Column:  at.col,
		Field:   field,
		Message: fmt.Sprintf(format, args...),
	})
}

// resolve looks up one reference of a layer. It adds the target to l.uses, or records a problem.
func (r *repository) resolve(ctx context.Context, l *layer, use kustomize.Use) error {
	refuse := func(why string) error {
		l.problem(r, l.place(use.Field), use.Field, "%s", why)
		return nil
	}
	name := path.Join(l.dir, use.Path)
	switch {
	case path.IsAbs(use.Path):
		return refuse("is an absolute path: name it from the directory of this kustomization")
	case name == ".." || strings.HasPrefix(name, "../"):
		return refuse("leads out of the repository: copy what you need into it")
	case name == ".":
		name = ""
	}
	entry, why, err := r.find(ctx, name)
	if err != nil {
		return err
	}
	if why != "" {
		return refuse(why)
	}
	if entry.Mode == ModeDir {
		return r.directory(ctx, l, use, entry)
	}
	switch {
	case use.As == kustomize.Component:
		return refuse("must be a directory with a component, not a file")
	case l.dir != "" && !strings.HasPrefix(name, l.dir+"/"):
		return refuse("lies outside of this directory, and kustomize reads no files there: " +
			"put a kustomization beside it and name that directory")
	case use.As == kustomize.Resource && name == path.Join(r.below, clusterFile):
		return refuse("is read by itself: do not name it here")
	}
	l.uses = append(l.uses, used{Use: use, file: entry})
	if use.As == kustomize.Plugin {
		return r.plugin(ctx, l, use, entry)
	}
	return nil
}

// directory resolves a layer's reference to a directory.
func (r *repository) directory(ctx context.Context, l *layer, use kustomize.Use, dir Entry) error {
	below, err := r.layer(ctx, dir)
	if err != nil {
		return err
	}
	why := ""
	switch {
	case use.As == kustomize.Data || use.As == kustomize.Config:
		why = "is a directory: name the files in it"
	case below == nil:
		why = "is a directory without a kustomization: name its files, or add a kustomization.yaml that does"
	case below.open:
		why = "leads back to this kustomization"
	case use.As == kustomize.Component && below.Kustomization != nil && !below.component():
		why = "is no component: name it in resources, or give it kind: Component"
	case use.As == kustomize.Resource && below.component():
		why = "is a component: name it in components"
	case use.As == kustomize.Plugin && !below.onlyNames():
		why = "changes the configurations of plugins, and only unchanged ones are used: " +
			"leave nothing but resources in its kustomization, or name the files here"
	}
	if why != "" {
		l.problem(r, l.place(use.Field), use.Field, "%s", why)
		return nil
	}
	l.uses = append(l.uses, used{Use: use, layer: below})
	if use.As == kustomize.Plugin {
		return r.plugins(ctx, l, use, below)
	}
	return nil
}

// onlyNames reports whether a kustomization only lists resources, without changing them.
func (l *layer) onlyNames() bool {
	return !slices.ContainsFunc(l.value.keys, func(k key) bool {
		return !slices.Contains([]string{"apiVersion", "kind", "metadata", "resources", "bases"}, k.name)
	})
}

// plugins resolves the references of all plugin configurations in dir, as if l listed their files directly.
func (r *repository) plugins(ctx context.Context, l *layer, use kustomize.Use, dir *layer) error {
	for _, inner := range dir.uses {
		var err error
		switch {
		case inner.layer != nil && !inner.layer.onlyNames():
			return r.directory(ctx, l, use, Entry{Path: inner.layer.dir, Mode: ModeDir}) // reports the problem
		case inner.layer != nil:
			err = r.plugins(ctx, l, use, inner.layer)
		case inner.As == kustomize.Resource:
			l.uses = append(l.uses, used{Use: use, file: inner.file})
			err = r.plugin(ctx, l, use, inner.file)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// plugin resolves the references in one plugin configuration file.
func (r *repository) plugin(ctx context.Context, l *layer, use kustomize.Use, file Entry) error {
	text, why, err := r.read(ctx, file)
	if err != nil {
		return err
	}
	if why != "" {
		l.problem(r, l.place(use.Field), use.Field, "%s", why)
		return nil
	}
	more, refused := kustomize.ReadPlugin(text, use.Field)
	for _, refusal := range refused {
		l.problem(r, l.place(use.Field), use.Field, "%s", refusal.Message)
	}
	for _, next := range more {
		if err := r.resolve(ctx, l, next); err != nil {
			return err
		}
	}
	return nil
}
