package kustomize

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"iter"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync/load/filetree"
	"github.com/mainstay-cluster/mainstay/gitsync/load/limits"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
	"github.com/mainstay-cluster/mainstay/gitsync/load/yamltree"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// hasKustomizations reports whether the tree has kustomizations to build. It returns false if every kustomization file
// is named Kustomization, without an extension. Early versions of Mainstay ignored such files and read the manifests
// beside them. Repositories may rely on that behavior. Each such file then gets a note that it was skipped.
func hasKustomizations(listing *source.Listing) bool {
	if slices.ContainsFunc(listing.Kustomizations, func(e filetree.Entry) bool { return source.IsManifest(e.Path) }) {
		return true
	}
	for _, e := range listing.Kustomizations {
		listing.Skipped = append(listing.Skipped, e.Path)
	}
	return false
}

// roots returns the kustomizations to build: the one at the root of the tree if there is one, otherwise every
// kustomization that is not referenced by another one. It removes the files in kustomization directories from listing.
func (r *repository) roots(ctx context.Context, listing *source.Listing) ([]*layer, error) {
	layers := make(map[string]*layer) // by directory, relative to the tree's root, which is "."
	var order []string
	for _, file := range listing.Kustomizations {
		dir := path.Dir(file.Path)
		if layers[dir] != nil {
			continue
		}
		name := path.Join(r.files.Subdir(), dir)
		if name == "." {
			name = ""
		}
		entry, err := r.files.Find(ctx, name)
		if err != nil {
			return nil, err
		}
		l, err := r.layer(ctx, entry)
		if err != nil {
			return nil, err
		}
		if l != nil {
			layers[dir] = l
			order = append(order, dir)
		}
	}
	removeKustomized(listing, layers)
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
		if l := layers[dir]; !used[l] && !l.isComponent() {
			roots = append(roots, l)
		}
	}
	return roots, nil
}

// removeKustomized removes the files in and below kustomization directories, because there the kustomization decides
// which files count. The exception is ClusterFile, which is always read.
func removeKustomized(listing *source.Listing, layers map[string]*layer) {
	kustomized := func(name string) bool {
		for dir := path.Dir(name); ; dir = path.Dir(dir) {
			if layers[dir] != nil {
				return name != source.ClusterFile
			}
			if dir == "." {
				return false
			}
		}
	}
	listing.Files = slices.DeleteFunc(listing.Files, func(e filetree.Entry) bool { return kustomized(e.Path) })
	listing.Skipped = slices.DeleteFunc(listing.Skipped, kustomized)
}

// claimInputs moves the files that kustomizations use from Files to Inputs.
func (r *repository) claimInputs(listing *source.Listing, uses map[string]filetree.Entry) {
	listing.Files = slices.DeleteFunc(listing.Files, func(e filetree.Entry) bool {
		_, used := uses[path.Join(r.files.Subdir(), e.Path)]
		return used
	})
	listing.Inputs = slices.SortedFunc(maps.Values(uses), func(a, b filetree.Entry) int {
		return strings.Compare(a.Path, b.Path)
	})
}

// newBuild returns the build of a kustomization, with the files that it uses.
func (r *repository) newBuild(root *layer) *build {
	b := &build{
		root:    root,
		texts:   make(map[string][]byte),
		inputs:  make(map[string]*inputFile),
		indexes: make(map[string]int),
	}
	for l := range b.layers() {
		b.problems = append(b.problems, l.problems...)
		b.hasOwnSchema = b.hasOwnSchema || l.Kustomization != nil && len(l.OpenAPI) > 0
		for _, use := range l.uses {
			if _, has := b.indexes[use.file.Path]; !has && use.layer == nil {
				b.indexes[use.file.Path] = len(b.files)
				b.files = append(b.files, use)
				b.displayPaths = append(b.displayPaths, r.files.DisplayPath(use.file.Path))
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

// setCacheKey sets the cache key of a build to a digest of the paths and contents of all its files.
func (r *repository) setCacheKey(ctx context.Context, b *build) error {
	sum := sha256.New()
	for i, use := range b.files {
		id, err := r.record.ID(ctx, use.file)
		if _, err := splitError(err); err != nil { // readAll reports a file that is too large
			return err
		}
		fmt.Fprintf(sum, "%s\x00%s\x00%s\x00", b.displayPaths[i], use.file.Path, id)
	}
	if len(b.problems) == 0 { // the digest does not cover missing files
		b.cacheKey = "kustomization " + hex.EncodeToString(sum.Sum(nil))
	}
	return nil
}

// readAll reads the files that a build uses.
func (r *repository) readAll(ctx context.Context, b *build) error {
	size := 0
	for _, use := range b.files {
		input, err := r.input(ctx, use)
		problem, err := splitError(err)
		if err != nil {
			return err
		}
		if size += len(input.text); size > limits.TreeBytes {
			problem = fmt.Sprintf("uses files that total more than %d bytes", limits.TreeBytes)
			use.file.Path = b.root.file
		}
		if problem != "" {
			b.addProblem(object.CodeLimitExceeded, use.file.Path, yamltree.Start(), "%s", problem)
			return nil
		}
		b.texts[input.name], b.inputs[input.name] = input.text, input
	}
	return nil
}

// input returns a file that builds share. It is empty after an error.
func (r *repository) input(ctx context.Context, use resolvedUse) (*inputFile, error) {
	key := inputKey{use.file.Path, roleOf(use.Use)}
	r.mu.Lock()
	defer r.mu.Unlock()
	if known := r.inputs[key]; known != nil {
		return known, nil
	}
	text, err := r.files.Read(ctx, use.file)
	input := &inputFile{name: key.name, text: text, role: key.role}
	if err == nil {
		r.inputs[key] = input
	}
	return input, err
}
