package kustomize

import (
	"sync"
	"time"
	"weak"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// build holds the inputs and the state for building one kustomization. The built objects keep a reference to their
// build, to look up the positions of their fields.
type build struct {
	cacheKey     string // the cache key; "" if the result must not be cached
	root         *layer
	layers       []*layer       // see layersOf
	files        []resolvedUse  // the input files, without duplicates; the first is the kustomization itself
	displayPaths []string       // the path of each file, as shown in problems
	indexes      map[string]int // maps a path to its index in files
	texts        map[string][]byte
	inputs       map[string]*inputFile
	rendered     map[int]*rendered // the outputs of other units, by index in files
	hasOwnSchema bool
	cost         time.Duration // see library.Task
	deadline     time.Time     // zero if there is no deadline
	program      string        // see Loader.Program
	problems     []object.Problem
	encrypted    []source.EncryptedFile
	placeholders encrypted.Placeholders // those of all encrypted files

	mu            sync.Mutex
	cachedOrigins weak.Pointer[origins] // guarded by mu
}

// In a built object, Position.Line encodes both the source file and the line. The low fileShift bits hold the line,
// and the high bits hold the file's index.
const fileShift = 40

// Locate unpacks the position of a value in a built object into a file and a position in that file.
func (b *build) Locate(pos yamltree.Position) source.Place {
	file := pos.Line >> fileShift
	pos.Line &= 1<<fileShift - 1
	if file == 0 {
		return b.root.place(pos)
	}
	if r := b.rendered[file]; r != nil {
		return r.documentAt(pos).renderer.Locate(r.positions[pos.Line-1])
	}
	return source.Place{Path: b.displayPaths[file], Position: pos}
}

func (b *build) index(file string) int { return b.indexes[file] }

// documents returns the documents in a YAML file.
func (b *build) documents(file string) []*yamltree.Value {
	if s := b.inputs[file]; s != nil {
		return s.parse().documents
	}
	return nil
}

// addProblem adds a problem with a file.
func (b *build) addProblem(code object.ProblemCode, file string, pos yamltree.Position, format string, args ...any) {
	b.problems = append(b.problems, b.Locate(variant{file: b.index(file)}.at(pos)).Problem(code, format, args...))
}

// Root returns the path of the outermost kustomization file.
func (b *build) Root() string { return b.displayPaths[0] }

// slowMessage is the message for a kustomization that takes too long to build.
const slowMessage = "takes more than %s to build, since kustomize compares each object with all others: " +
	"split it into several directories that no single kustomization includes"

// missesDeadline reports whether the build would miss its deadline if it ran for the given additional time.
func (b *build) missesDeadline(extra time.Duration) bool {
	return !b.deadline.IsZero() && time.Now().Add(extra).After(b.deadline)
}

// parseInputs parses all files that the build uses, and reports their parse errors. The parsed documents stay in
// memory for as long as the caller holds the result.
func (b *build) parseInputs() (kept []*parsedInput) {
	var aliasBytes int64
	for i, use := range b.files {
		s := b.inputs[use.file.Path]
		if s == nil {
			continue // the file was not read; a problem has already been reported
		}
		parsed := s.parse()
		kept = append(kept, parsed)
		for _, p := range parsed.problems {
			p.Path = b.displayPaths[i]
			b.problems = append(b.problems, p)
		}
		aliasBytes += parsed.aliasBytes
		if aliasBytes > limits.FileAliasBytes { // kustomize expands them all before anything is charged
			const text = "its files grow by more than %d bytes when their aliases are expanded"
			if len(parsed.problems) == 0 {
				b.reject(object.CodeLimitExceeded, text, limits.FileAliasBytes)
			}
			return kept
		}
		b.usePlaceholders(i, parsed)
		if use.As == library.Resource && use.Field != "" {
			b.checkObjects(use.file.Path, parsed.documents)
		}
	}
	b.checkRoles()
	return kept
}

// checkObjects reports documents that kustomize would reject because they are not objects or have no name.
func (b *build) checkObjects(file string, documents []*yamltree.Value) {
	for _, v := range documents {
		kind, name := yamltree.StringOf(v.Get("kind")), yamltree.StringOf(v.Get("metadata").Get("name"))
		_, isList := source.ListKind(v)
		switch {
		case v.Type != yamltree.Object || kind == "":
			const text = "has no kind: files listed in resources must contain Kubernetes objects; " +
				"use a generator or a patch for other content"
			b.addProblem(object.CodeInvalidManifest, file, v.Position, text)
		case name == "" && !isList:
			b.addProblem(object.CodeInvalidManifest, file, v.Position, "has no metadata.name")
		}
	}
}

// origins returns the origins of the build's objects. Like parsed input files, they are cached behind a weak pointer.
func (b *build) origins() *origins {
	if known := b.cachedOrigins.Value(); known != nil {
		return known
	}
	origins := originsOf(b)
	b.cachedOrigins = weak.Make(origins)
	return origins
}
