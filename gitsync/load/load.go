// Package load turns a tree of manifests into validated objects, or into a list of all problems. It reads a commit from
// the object database without checking it out, a directory, or an upload. It never follows links. Whatever the files
// hold, the result is a list of problems and not an error; an error means that the tree could not be read. Start at
// Loader.Load.
package load

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"

	"github.com/mainstay-cluster/mainstay/object"
)

// Set is what one tree declares. Everything in it is shared with later loads and must not be modified.
type Set struct {
	Objects []Object        // by kind (object.Kinds, then custom ones), namespace and name; includes the Cluster
	Cluster *object.Cluster // from mainstay.yaml, with defaults; nil if the tree has none
	Files   int             // how many manifests were read
	// Notes are hints that do not reject the tree, such as skipped files that look like manifests, or parameters that
	// have no effect. They are set even if there are problems.
	Notes []object.Problem
	// Sources are the files that kustomizations use, in the repository that Tree.Whole returns. Like Notes, they are
	// set even if there are problems.
	Sources []Entry
}

// Object is one declared object and its place.
type Object struct {
	*declaration
	Path string // of the file, from the repository's root
	Line int    // where the object begins, from 1
}

// fileText is the text of a file. It is kept so that Position can find a field when a plan has a problem with it.
type fileText struct {
	text  []byte
	parse func(text []byte, p *problems) []*value
	build *build // nil unless the text is an object that kustomize made

	mu sync.Mutex
	// parsed caches the documents weakly, because a plan often has problems with several objects of one file. Guarded
	// by mu.
	parsed weak.Pointer[[]*value]
}

// values parses the file again, unless the last result is still in memory.
func (s *fileText) values() []*value {
	s.mu.Lock()
	defer s.mu.Unlock()
	if parsed := s.parsed.Value(); parsed != nil {
		return *parsed
	}
	var p problems
	values := s.parse(s.text, &p)
	s.parsed = weak.Make(&values)
	return values
}

// Position returns the place of a field, such as spec.selector, in the manifest. If the manifest does not set the
// field, it is the place of the innermost object around it. Line and column count from 1. The file is not always that
// of the object: a patch may set the field.
func (o *Object) Position(field string) (path string, line, column int) {
	at := o.at
	for _, v := range o.file.values() {
		if v.position != o.at {
			v = itemAt(v, o.at)
		}
		if v != nil {
			_, at, _ = v.place(field)
			break
		}
	}
	if o.file.build != nil {
		path, at = o.file.build.place(at)
		return path, at.line, at.col
	}
	return o.Path, at.line + o.Line - o.at.line, at.col // in a large file, o.at counts from the beginning of a part
}

// itemAt returns the object of a list that begins at a position, nil if there is none.
func itemAt(v *value, at position) *value {
	items := v.get("items")
	if _, ok := listOf(v); !ok || items == nil {
		return nil
	}
	i := slices.IndexFunc(items.items, func(item *value) bool { return item.position == at })
	if i < 0 {
		return nil
	}
	return items.items[i]
}

// Loader loads trees and remembers the manifests that it has parsed, so that the next commit costs only what it
// changes. The zero value is ready to use. It is safe for concurrent use.
type Loader struct {
	// Program is the executable for child processes; see ServeChild. If it is "", large kustomizations are built in
	// this process and cannot be interrupted. CEL rules always get a child process, by default of this executable.
	Program string
	// Part says that the loaded trees hold only some of the repository's files. References to undeclared objects are
	// then not reported, because the missing files may declare them.
	Part bool

	ruleTime       time.Duration // replaces maxRuleTime in tests
	cache          cache
	dirs           dirCache
	kustomizations kustomizations
	parsed, reused atomic.Int64
}

// Stats counts what a Loader has done since it was made.
type Stats struct {
	Parsed int64 // files decoded
	Reused int64 // files whose content was known already
}

// Stats returns the counts so far.
func (l *Loader) Stats() Stats { return Stats{Parsed: l.parsed.Load(), Reused: l.reused.Load()} }

// HasManifests reports whether Load would find any manifest in tree, or a problem with a file name. It does not read
// the manifests.
func HasManifests(ctx context.Context, tree Tree) (bool, error) {
	found, err := new(Loader).walk(ctx, tree)
	if err != nil {
		return false, err
	}
	return len(found.files)+len(found.kustomizations)+len(found.problems) > 0, nil
}

// Load reads all of tree. An error means that the tree could not be read, so nothing is known about its content.
// Problems mean that it was read and must be rejected. They are complete, and sorted by path, line and column. In both
// cases, only the Notes and Sources of Set are valid. A tree without any object is a problem, too; a repository that is
// meant to be empty has to declare a Cluster in mainstay.yaml.
func (l *Loader) Load(ctx context.Context, tree Tree) (Set, []object.Problem, error) {
	found, err := l.walk(ctx, tree)
	if err != nil {
		return Set{}, nil, err
	}
	built, err := l.overlays(ctx, tree, found)
	if err != nil {
		return Set{}, nil, err
	}
	manifests, err := l.parseAll(ctx, tree, found.files)
	if err != nil {
		return Set{}, nil, err
	}
	found.lost = found.lost || l.Part
	set, problems, err := l.assemble(ctx, tree.Prefix(), found, manifests, built)
	if err != nil {
		return Set{}, nil, err
	}
	set.Notes = append(found.allNotes(tree.Prefix()), set.Notes...)
	set.Sources = found.sources
	return set, problems, nil
}
