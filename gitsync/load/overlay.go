package load

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"maps"
	"path"
	"runtime"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/mainstay-cluster/mainstay/gitsync/load/kustomize"
)

// overlays builds the kustomizations of a tree and returns a manifest for each. It removes from found the files that
// the kustomizations use, and all other files in their directories.
func (l *Loader) overlays(ctx context.Context, tree Tree, found *found) ([]*manifest, error) {
	if !found.kustomized() {
		return nil, nil
	}
	r := l.repository(tree)
	roots, err := r.roots(ctx, found)
	if err != nil {
		return nil, err
	}
	manifests := make([]*manifest, len(roots))
	uses := make(map[string]Entry)
	var group errgroup.Group
	group.SetLimit(runtime.GOMAXPROCS(0))
	for i, root := range roots {
		if ctx.Err() != nil {
			return nil, errors.Join(context.Cause(ctx), group.Wait())
		}
		b := r.build(root)
		for _, use := range b.files {
			uses[use.file.Path] = use.file
		}
		if err := r.identify(ctx, b); err != nil {
			return nil, errors.Join(err, group.Wait())
		}
		if manifests[i] = l.known(b.id); manifests[i] != nil {
			continue
		}
		if err := r.readAll(ctx, b); err != nil {
			return nil, errors.Join(err, group.Wait())
		}
		b.until, _ = ctx.Deadline()
		b.program = l.Program
		group.Go(func() (err error) {
			if manifests[i], err = b.render(ctx); err != nil {
				return err
			}
			l.parsed.Add(1)
			if len(manifests[i].problems) == 0 {
				l.cache.put(b.id, manifests[i])
			}
			return nil
		})
	}
	found.use(r, uses)
	return manifests, group.Wait()
}

// kustomized reports whether the tree has kustomizations to build. It returns false if all of them are named
// Kustomization, without an extension. Early versions of Mainstay ignored such files and read the manifests beside
// them, and repositories may rely on that. Each such file then gets a note that it was skipped.
func (f *found) kustomized() bool {
	if slices.ContainsFunc(f.kustomizations, func(e Entry) bool { return IsManifest(e.Path) }) {
		return true
	}
	for _, e := range f.kustomizations {
		f.near = append(f.near, e.Path)
	}
	return false
}

// roots returns the kustomizations to build: the one at the root of the tree if there is one, otherwise every
// kustomization that no other uses. It removes the files in kustomization directories from found.
func (r *repository) roots(ctx context.Context, found *found) ([]*layer, error) {
	layers := make(map[string]*layer) // by directory, relative to the tree's root, which is "."
	var order []string
	for _, file := range found.kustomizations {
		dir := path.Dir(file.Path)
		if layers[dir] != nil {
			continue
		}
		name := path.Join(r.below, dir)
		if name == "." {
			name = ""
		}
		at, _, err := r.find(ctx, name)
		if err != nil {
			return nil, err
		}
		l, err := r.layer(ctx, at)
		if err != nil {
			return nil, err
		}
		if l != nil {
			layers[dir] = l
			order = append(order, dir)
		}
	}
	found.removeKustomized(layers)
	if l := layers["."]; l != nil {
		return []*layer{l}, nil
	}
	used := make(map[*layer]bool)
	for _, l := range layers {
		for _, use := range l.uses {
			used[use.layer] = true
		}
	}
	var roots []*layer
	for _, dir := range order {
		if l := layers[dir]; !used[l] && !l.component() {
			roots = append(roots, l)
		}
	}
	return roots, nil
}

// removeKustomized removes the files in and below kustomization directories, because there the kustomization decides
// which files count. The exception is clusterFile, which is always read.
func (f *found) removeKustomized(layers map[string]*layer) {
	kustomized := func(name string) bool {
		for dir := path.Dir(name); ; dir = path.Dir(dir) {
			if layers[dir] != nil {
				return name != clusterFile
			}
			if dir == "." {
				return false
			}
		}
	}
	f.files = slices.DeleteFunc(f.files, func(e Entry) bool { return kustomized(e.Path) })
	f.near = slices.DeleteFunc(f.near, kustomized)
}

// use moves the files that kustomizations use from files to sources.
func (f *found) use(r *repository, uses map[string]Entry) {
	f.files = slices.DeleteFunc(f.files, func(e Entry) bool {
		_, used := uses[path.Join(r.below, e.Path)]
		return used
	})
	f.sources = slices.SortedFunc(maps.Values(uses), func(a, b Entry) int { return strings.Compare(a.Path, b.Path) })
}

// build returns the build of a kustomization, with the files that it uses.
func (r *repository) build(root *layer) *build {
	b := &build{
		root:    root,
		texts:   make(map[string][]byte),
		sources: make(map[string]*source),
		indexes: make(map[string]int),
	}
	for l := range b.layers() {
		b.problems = append(b.problems, l.problems...)
		b.ownSchema = b.ownSchema || l.Kustomization != nil && len(l.OpenAPI) > 0
		for _, use := range l.uses {
			if _, has := b.indexes[use.file.Path]; !has && use.layer == nil {
				b.indexes[use.file.Path] = len(b.files)
				b.files = append(b.files, use)
				b.shown = append(b.shown, r.shown(use.file.Path))
			}
		}
	}
	return b
}

// layers returns the kustomizations of a build, each once, beginning with the outermost one.
func (b *build) layers() iter.Seq[*layer] {
	return func(yield func(*layer) bool) {
		all, seen := []*layer{b.root}, map[*layer]bool{b.root: true}
		for len(all) > 0 {
			l := all[0]
			if !yield(l) {
				return
			}
			all = all[1:]
			for _, use := range l.uses {
				if use.layer != nil && !seen[use.layer] {
					seen[use.layer] = true
					all = append(all, use.layer)
				}
			}
		}
	}
}

// identify sets the id of a build: a digest of the paths and contents of all its files.
func (r *repository) identify(ctx context.Context, b *build) error {
	sum := sha256.New()
	for i, use := range b.files {
		id := use.file.ID
		if id == "" {
			text, _, err := r.read(ctx, use.file)
			if err != nil {
				return err
			}
			id = contentID(text)
		}
		fmt.Fprintf(sum, "%s\x00%s\x00%s\x00", b.shown[i], use.file.Path, id)
	}
	if len(b.problems) == 0 { // the digest does not cover missing files
		b.id = "kustomization " + hex.EncodeToString(sum.Sum(nil))
	}
	return nil
}

// readAll reads the files that a build uses.
func (r *repository) readAll(ctx context.Context, b *build) error {
	size := 0
	for _, use := range b.files {
		text, why, err := r.read(ctx, use.file)
		if err != nil {
			return err
		}
		if size += len(text); size > maxTreeBytes {
			why = fmt.Sprintf("uses files of more than %d bytes together", maxTreeBytes)
			use.file.Path = b.root.file
		}
		if why != "" {
			b.problem(use.file.Path, position{1, 1}, "%s", why)
			return nil
		}
		name := use.file.Path
		b.texts[name] = text
		if b.sources[name] = r.sources[name]; b.sources[name] == nil {
			b.sources[name] = &source{name: name, text: text, data: use.As == kustomize.Data}
			r.sources[name] = b.sources[name]
		}
	}
	return nil
}
