package kustomize

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Overlay is a kustomization that no file holds, such as the one that a Flux Kustomization stands for.
type Overlay struct {
	At source.Place // where it is declared
	// Repository and Dir are the directory that it applies to. Paths in Fields are relative to Dir. Repository is nil
	// if it applies to Input.
	Repository *source.Repository
	Dir        string
	// Fields holds fields of a kustomization: namespace, patches, images, components and so on. If Dir has a
	// kustomization, they are edited into it, as Flux and Argo CD do: lists are appended to, maps are merged, images
	// and replicas are replaced by name, and other fields are replaced. Its Value may be nil.
	Fields source.Fragment
	// MergeImages makes an entry of images keep the newName, or the newTag and digest, of the entry that it replaces,
	// if it has none itself. Flux does that. Argo CD keeps only the fields that are "*".
	MergeImages bool
	// Resources are the files, and the directories with a kustomization, to build if Dir has no kustomization. They are
	// paths in Repository.
	Resources []string
	// Input is a unit whose output is the only resource, as for a chart's post-renderer.
	Input source.Unit
}

// Overlay returns the unit that builds an overlay. Like Flux, and unlike `kustomize build`, it lets a kustomization use
// any file of its repository. The error may be source.Problems.
func (s *Source) Overlay(ctx context.Context, scope *source.Scope, overlay Overlay) (source.Unit, error) {
	files := overlay.Repository
	if files == nil {
		files = source.NewRepository(filetree.Files(nil, ""), new(filetree.DirCache))
	}
	r := s.newRepository(scope, files)
	r.fetches, r.unrestricted = true, true
	root, err := r.overlayLayer(ctx, overlay)
	if problem, _ := splitError(err); problem != "" {
		dir := display.Printable(filetree.OrDot(overlay.Dir))
		return nil, source.Problems{overlay.At.Problem(object.CodeInvalidKustomization, "%s: %s", dir, problem)}
	}
	if err != nil {
		return nil, err
	}
	return r.newUnit(ctx, root)
}

// overlayLayer returns the outermost layer of an overlay. The error may be a *source.PathError about its directory.
func (r *repository) overlayLayer(ctx context.Context, overlay Overlay) (*layer, error) {
	dir, err := r.find(ctx, "", overlay.Dir)
	if err != nil {
		return nil, err
	}
	if dir.Mode != filetree.ModeDir {
		return nil, &source.PathError{Message: "is a file: name the directory that holds it"}
	}
	l, err := r.openLayer(ctx, dir)
	if err != nil || l != nil && len(l.problems) > 0 {
		return l, err
	}
	info := &overlayInfo{at: overlay.At, placeholders: overlay.Fields.Placeholders}
	info.madeOf = append(slices.Clone(overlay.Fields.MadeOf), overlay.At.Path)
	if l == nil {
		if l, err = r.generateLayer(dir.Path, overlay, info); err != nil {
			return nil, err
		}
	}
	l.overlay = info
	r.editLayer(l, overlay)
	if overlay.Input != nil {
		r.addUnit(l, "resources", overlay.Input)
	}
	r.layers[dir.Path] = l
	return l, r.resolveLayer(ctx, l)
}

// generateLayer returns the layer of a directory without a kustomization.
func (r *repository) generateLayer(dir string, overlay Overlay, info *overlayInfo) (*layer, error) {
	file := filetree.Entry{Path: path.Join(dir, "kustomization.yaml")}
	at := info.position(overlay.At)
	resources := &yamltree.Value{Type: yamltree.List, Position: at}
	for _, name := range overlay.Resources {
		if source.IsKustomization(name) && filetree.Parent(name) == dir {
			return nil, &source.PathError{Message: "has a " + path.Base(name) + " that is no kustomization: rename it"}
		}
		relative := relativePath(dir, name)
		if rest, ok := strings.CutPrefix(name, dir+"/"); ok {
			relative = "./" + rest
		}
		if !r.isClusterFile(name) {
			resources.Items = append(resources.Items, yamltree.NewString(relative, at))
		}
	}
	value := &yamltree.Value{Type: yamltree.Object, Position: at}
	value.Set("resources", resources)
	r.virtual[file.Path] = virtualFile{displayPath: overlay.At.Path, id: "generated"}
	return r.newLayer(file, &kustomization{value: value}), nil
}

// editLayer edits the fields of an overlay into a layer.
func (r *repository) editLayer(l *layer, overlay Overlay) {
	edited := yamltree.CloneOf(l.value)
	if overlay.Fields.Value != nil {
		editFields(edited, l.overlay.adopt(overlay.Fields.Value, overlay.Fields.Locate), overlay)
	}
	if len(edited.Keys) == 0 {
		edited.Set("resources", &yamltree.Value{Type: yamltree.List, Position: edited.Position})
	}
	text := edited.AppendYAML(nil, isPlainText)
	id := filetree.ContentID(text)
	parsed := r.parsed.parse(id, text)
	if parsed == nil { // it has metadata, and no apiVersion
		l.addProblem("", "is not a kustomization")
		return
	}
	k := *parsed
	k.text, k.value = l.text, edited
	if k.Kustomization != nil {
		k.value = withPositions(parsed.value, edited)
	}
	l.kustomization = &k
	for _, p := range k.problems {
		l.problems = append(l.problems, l.problem(p.Code, k.positionOf(p.Field), p.Field, p.Message))
	}
	info := l.overlay
	info.digest = encrypted.Digest(fmt.Sprint(id, info.at, info.paths, info.positions, info.madeOf, info.placeholders))
}

// withPositions returns a copy of v with the positions of another value of the same shape.
func withPositions(v, other *yamltree.Value) *yamltree.Value {
	c := yamltree.CloneOf(v)
	c.Position = other.Position
	for i, item := range v.Items {
		if v.Type == yamltree.Object {
			c.Keys[i].Position = other.Keys[i].Position
		}
		c.Items[i] = withPositions(item, other.Items[i])
	}
	return c
}

// overlayInfo is what a layer keeps of an Overlay.
type overlayInfo struct {
	at           source.Place
	paths        []string            // the files in which its fields are written
	positions    []yamltree.Position // all positions in those files, for digest
	madeOf       []string
	placeholders encrypted.Placeholders
	digest       string // identifies the edited kustomization and its positions
}

// A value of an overlay is foreign: it is not in the kustomization's file. The bits of its line above lineBits hold
// the number of its file in overlayInfo.paths, from 1. No file has that many lines.
const lineBits = 24

func isForeign(pos yamltree.Position) bool { return pos.Line>>lineBits > 0 }

// position returns the foreign position of a place.
func (o *overlayInfo) position(place source.Place) yamltree.Position {
	o.paths = lists.AppendNew(o.paths, place.Path)
	place.Line |= (slices.Index(o.paths, place.Path) + 1) << lineBits
	o.positions = append(o.positions, place.Position)
	return place.Position
}

func (o *overlayInfo) place(pos yamltree.Position) source.Place {
	if !isForeign(pos) {
		return o.at
	}
	path := o.paths[pos.Line>>lineBits-1]
	pos.Line &= 1<<lineBits - 1
	return source.Place{Path: path, Position: pos}
}

// adopt returns a deep copy of a value with foreign positions. A value without a position gets that of the overlay.
func (o *overlayInfo) adopt(v *yamltree.Value, locate func(yamltree.Position) source.Place) *yamltree.Value {
	c := withPositions(v, v)
	c.VisitPositions(func(pos *yamltree.Position) {
		var place source.Place
		if locate != nil && pos.Line > 0 {
			place = locate(*pos)
		}
		*pos = o.position(cmp.Or(place, o.at))
	})
	return c
}

// addUnit makes the output of a unit a resource of a layer. field is where the unit is declared.
func (r *repository) addUnit(l *layer, field string, unit source.Unit) {
	file := filetree.Entry{Path: mountPath(l.file+" "+field) + ".yaml", Mode: filetree.ModeFile}
	r.virtual[file.Path] = virtualFile{displayPath: l.placeOf(field).Path, id: unit.CacheKey(), unit: unit}
	l.uses = append(l.uses, resolvedUse{Use: library.Use{Field: field, As: library.Resource}, file: file})
	l.edits.Resources = append(l.edits.Resources, relativePath(l.dir, file.Path))
}
