package compose

import (
	"bytes"
	"context"
	"errors"
	"path"
	"regexp"
	"slices"
	"strings"
	"sync"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// IsFileName reports whether a path has one of the names that make its directory a project.
func IsFileName(name string) bool { return slices.Contains(project.FileNames, path.Base(name)) }

// isVariantName reports whether a path is named like a Compose file, such as docker-compose.override.yml.
func isVariantName(name string) bool { return strings.Contains(path.Base(name), "compose") }

// content is what a YAML or JSON file seems to hold.
type content uint8

const (
	noContent       content = iota // nothing, or too much to read
	otherContent                   // the file of another program
	composeContent                 // services
	partialContent                 // metadata or spec, as in a manifest that has lost its first lines
	versionContent                 // apiVersion without kind
	manifestContent                // kind
)

// manifestKey finds apiVersion and kind in a file that cannot be parsed.
var manifestKey = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`(?m)^((--- +)?\{\s*)?(apiVersion|kind) *:|^[{ ]*"(apiVersion|kind)" *:`)
})

// contentOf takes a file of a Listing.
func contentOf(ctx context.Context, r *source.Repository, file filetree.Entry) (content, error) {
	file.Path = path.Join(r.Subdir(), file.Path)
	text, err := readThroughLinks(ctx, r.Fork(), file)
	if _, isUnreadable := errors.AsType[*source.PathError](err); isUnreadable {
		return noContent, nil
	}
	if err != nil {
		return noContent, err
	}
	has := func(word string) bool { return bytes.Contains(text, []byte(word)) }
	if has("\nservices:") && has("image:") && !has("apiVersion") && !has("kind") { // the usual case needs no parser
		return composeContent, nil
	}
	var problems yamltree.Problems
	found := noContent
	for _, v := range yamltree.ParseCompose(bytes.TrimPrefix(text, yamltree.ByteOrderMark), &problems) {
		found = max(found, contentOfDocument(v))
	}
	switch {
	case len(problems.List) == 0 || found == manifestContent:
		return found, nil
	case manifestKey().Match(text):
		return manifestContent, nil
	}
	return otherContent, nil
}

func contentOfDocument(v *yamltree.Value) content {
	isService := func(s *yamltree.Value) bool { return s.Get("image") != nil || s.Get("build") != nil }
	switch version := v.Get("apiVersion"); {
	case v.Get("kind") != nil:
		return manifestContent
	case version != nil && version.Type != yamltree.Number: // Grafana's is a number
		return versionContent
	case v.Get("metadata") != nil || v.Get("spec") != nil:
		return partialContent
	case slices.ContainsFunc(yamltree.ListField(v, "services"), isService):
		return composeContent
	case v.IsEmptyObject():
		return noContent
	}
	return otherContent
}

// readThroughLinks returns the content of a file, or of the file that a link leads to.
func readThroughLinks(ctx context.Context, r *source.Repository, file filetree.Entry) ([]byte, error) {
	if file.Mode != filetree.ModeSymlink {
		return r.Read(ctx, file)
	}
	file, err := r.Follow(ctx, file.Path)
	if err != nil || file.Mode != filetree.ModeFile {
		return nil, err
	}
	return r.Read(ctx, file)
}

// Files tells which files of a tree belong to its projects, and so are not manifests.
type Files struct {
	repository *source.Repository
	inputs     map[string]*Project // the files and directories that projects read or mount
	dirs       map[string]*Project
	contexts   map[string]*Project // the directories that projects build from
	chosen     map[string]bool     // the directories whose Compose files mainstay.yaml chooses

	Used  []filetree.Entry // those that projects have read
	Notes []source.Note
}

// filesOf returns the Files of projects.
func filesOf(scope *source.Scope, projects []*Project) *Files {
	f := &Files{
		repository: scope.Repository,
		inputs:     map[string]*Project{},
		dirs:       map[string]*Project{},
		contexts:   map[string]*Project{},
		chosen:     map[string]bool{},
	}
	for _, choice := range scope.Cluster.Compose {
		f.chosen[path.Dir(project.MainFile(scope.Repository, choice))] = true
	}
	for _, p := range projects {
		f.Used = append(f.Used, p.used...)
		for _, e := range p.used {
			f.inputs[e.Path] = p
		}
		if p.application.IsFollowed() { // by naming a directory, it could keep the manifests there from being deployed
			continue
		}
		for _, dir := range p.contexts {
			f.contexts[dir] = p
		}
		for _, name := range p.mounted {
			f.inputs[name] = p
		}
		for _, name := range append([]string{p.file}, p.included...) {
			f.dirs[path.Dir(name)] = p
		}
	}
	return f
}

// owner returns the project of a path in a Listing, or of its closest ancestor. It returns nil if there is none.
func (f *Files) owner(of map[string]*Project, name string) *Project {
	if name == source.ClusterFile {
		return nil
	}
	for name = path.Join(f.repository.Subdir(), name); of[name] == nil && name != path.Dir(name); {
		name = path.Dir(name)
	}
	return of[name]
}

// Takes reports whether a file of a Listing is not a manifest, and adds a note if that may be a surprise. objects and
// problems count what the file has if it is read as a manifest.
func (f *Files) Takes(ctx context.Context, file filetree.Entry, objects, problems int) (bool, error) {
	note := func(text string) {
		at := source.Place{Path: f.repository.DisplayPath(path.Join(f.repository.Subdir(), file.Path))}
		f.Notes = append(f.Notes, source.Note{Problem: at.Problem(object.CodeSkipped, "%s", text), Cause: text})
	}
	if p := f.owner(f.inputs, file.Path); p != nil {
		if problems == 0 && objects > 0 {
			note("is not deployed as a manifest, because " + p.root + " mounts it: to deploy it, move it elsewhere")
		}
		return true, nil
	}
	if problems == 0 || file.Path == source.ClusterFile {
		return false, nil
	}
	const remedy = ": to silence this note, list it in .mainstayignore"
	p := f.owner(f.dirs, file.Path)
	isSource := f.owner(f.contexts, file.Path) != nil
	isPassedOver := f.chosen[path.Join(f.repository.Subdir(), path.Dir(file.Path))]
	switch c, err := contentOf(ctx, f.repository, file); {
	case p != nil && !p.isRead: // it may mount the file
		return c != manifestContent, err
	case isSource && (c == otherContent || c == composeContent): // the application's own files need no note
	case isPassedOver && (c == composeContent || c == otherContent && isVariantName(file.Path)):
	case p != nil && c != noContent && c < versionContent:
		note("is skipped, because it is not a manifest and its Compose project does not use it" + remedy)
	case c == composeContent && objects == 0:
		note("is skipped, because no project uses this Compose file: name it compose.yaml in a directory of its own, " +
			"or include it from such a file" + remedy)
	case c == otherContent && objects == 0:
		note("is skipped, because it is neither a manifest nor a Compose file" + remedy)
	default:
		return false, err
	}
	return true, nil
}

// Clean removes what a listing says about the files of projects: links in a mounted directory, and names such as
// config.yml.example.
func (f *Files) Clean(listing *source.Listing) {
	isInput := func(name string) bool { return f.owner(f.inputs, name) != nil }
	listing.Skipped = slices.DeleteFunc(listing.Skipped, isInput)
	used := map[string]bool{}
	for name := range f.inputs {
		used[f.repository.DisplayPath(name)] = true
	}
	listing.Problems = slices.DeleteFunc(listing.Problems, func(p object.Problem) bool {
		return p.Code == object.CodeInvalidFile && used[p.Path]
	})
}
