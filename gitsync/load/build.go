package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"
	"weak"

	"github.com/mainstay-cluster/mainstay/gitsync/load/child"
	"github.com/mainstay-cluster/mainstay/gitsync/load/kustomize"
	"github.com/mainstay-cluster/mainstay/object"
)

// build holds the inputs and the state for building one kustomization. The built objects keep a reference to it, to
// look up the positions of their fields.
type build struct {
	id        string // the cache key; "" if the result must not be cached
	root      *layer
	files     []used         // each file once; the first one is the kustomization itself
	shown     []string       // the path of each file, as shown in problems
	indexes   map[string]int // index into files, by path
	texts     map[string][]byte
	sources   map[string]*source
	ownSchema bool
	until     time.Time // the deadline; zero for none
	program   string    // see Loader.Program
	problems  []object.Problem

	mu            sync.Mutex
	cachedOrigins weak.Pointer[origins] // guarded by mu
}

// source is a file that kustomizations use. Its parsed documents stay in memory while a build is using them.
type source struct {
	name string
	text []byte
	data bool // the text goes into a ConfigMap or a Secret unparsed

	mu     sync.Mutex
	parsed weak.Pointer[parsedSource] // guarded by mu
}

type parsedSource struct {
	documents []*value
	problems  []object.Problem // without a Path
}

func (s *source) parse() *parsedSource {
	s.mu.Lock()
	defer s.mu.Unlock()
	if known := s.parsed.Value(); known != nil {
		return known
	}
	parsed := &parsedSource{}
	var p problems
	if s.data {
		if bytes.HasPrefix(s.text, []byte("version https://git-lfs.github.com/")) {
			p.at(position{1, 1}, "is a Git LFS pointer: keep what a kustomization uses in Git itself")
		}
	} else if text, ok := checkText(s.text, &p); ok {
		parsed.documents = parseYAML(text, &p)
		p.name(parsed.documents)
		explain(text, p.list)
	}
	parsed.problems = p.done()
	s.parsed = weak.Make(parsed)
	return parsed
}

// fileShift packs two numbers into the line number of a built object's value. The high bits hold the index of the file,
// and the low fileShift bits hold the line in that file.
const fileShift = 32

// place unpacks the position of a value in a built object into a file and a position in that file.
func (b *build) place(at position) (path string, in position) {
	return b.shown[at.line>>fileShift], position{line: at.line & (1<<fileShift - 1), col: at.col}
}

func (b *build) index(file string) int { return b.indexes[file] }

// values returns the documents in a YAML file.
func (b *build) values(file string) []*value {
	if s := b.sources[file]; s != nil {
		return s.parse().documents
	}
	return nil
}

// problem adds a problem with a file.
func (b *build) problem(file string, at position, format string, args ...any) {
	b.problems = append(b.problems, problemOf(b.shown[b.index(file)], at, fmt.Sprintf(format, args...)))
}

func problemOf(path string, at position, message string) object.Problem {
	return object.Problem{
		Path:    path,
		Line:    at.line,
		Column:  at.col,
		Message: message,
	}
}

const bug = "cannot be checked because of a bug in Mainstay, please report it with this file: %T"

// slow is the message for a kustomization that takes too long to build.
const slow = "takes more than %s to build, since kustomize compares each object with all others: " +
	"split it into several directories that no common kustomization names"

// refuse records a problem and returns the manifest for a rejected kustomization.
func (b *build) refuse(format string, args ...any) *manifest {
	b.problem(b.root.file, position{1, 1}, format, args...)
	return b.refused()
}

func (b *build) refused() *manifest {
	return &manifest{problems: b.problems, unread: unread{all: true}}
}

// late reports whether the build would miss its deadline if it ran for the given additional time.
func (b *build) late(more time.Duration) bool {
	return !b.until.IsZero() && time.Now().Add(more).After(b.until)
}

// render builds the kustomization and reads the resulting objects. It never panics. It returns ErrSlow if the build
// cannot finish before the context's deadline.
func (b *build) render(ctx context.Context) (m *manifest, err error) {
	defer func() {
		if reason := recover(); reason != nil {
			m, err = b.refuse(bug, reason), nil
		}
	}()
	kept := b.check()
	if len(b.problems) > 0 {
		return b.refused(), nil
	}
	origins := b.origins()
	tooBig := origins.tooBig || b.copied(origins) > maxTreeBytes
	switch {
	case b.late(0):
		return nil, ErrSlow
	case origins.tooSlow():
		return b.refuse(slow, kustomize.MaxTime), nil
	case tooBig:
		return b.refuse("builds more than %d objects, or more than %d bytes", maxObjects, maxTreeBytes), nil
	case len(b.problems) > 0: // origins found invalid patches
		return b.refused(), nil
	case origins.cost() > kustomize.MaxTime:
		return b.refuse(slow, kustomize.MaxTime), nil
	case b.late(origins.cost()):
		return nil, ErrSlow
	}
	objects, err := b.objects(ctx)
	switch {
	case err != nil && ctx.Err() != nil:
		return nil, context.Cause(ctx)
	case errors.Is(err, child.ErrUnavailable):
		return nil, err
	case errors.Is(err, child.ErrTooMuch) && b.late(0):
		return nil, ErrSlow
	case errors.Is(err, child.ErrTooMuch):
		return b.refuse("takes more than %s to build, or too much memory", kustomize.MaxTime), nil
	case err != nil:
		b.fail(origins, err)
		return b.refused(), nil
	}
	m, err = b.read(objects, origins)
	runtime.KeepAlive(kept)
	return m, err
}

// smallBuild is the largest input, in bytes, that is built in this process. Whatever the content, such a build takes
// seconds at most. Nearly all kustomizations are smaller, and most build faster than a process starts.
const smallBuild = 64 << 10

// objects runs kustomize and returns each built object as JSON.
func (b *build) objects(ctx context.Context) ([][]byte, error) {
	task := kustomize.Task{Files: b.texts, Dir: b.root.dir, OwnSchema: b.ownSchema}
	size := 0
	for _, text := range b.texts {
		size += len(text)
	}
	if size <= smallBuild || b.program == "" {
		return kustomize.Build(task)
	}
	return kustomize.BuildApart(ctx, b.program, task)
}

// read decodes and validates the objects that kustomize built.
func (b *build) read(objects [][]byte, origins *origins) (*manifest, error) {
	m := &manifest{}
	var r reader
	for _, text := range objects {
		if b.late(0) {
			return nil, ErrSlow
		}
		m.size += len(text)
		r.built(b, text, origins)
	}
	m.declarations = r.found
	m.unread = r.problems.unread
	for _, p := range r.problems.done() {
		path, at := b.place(position{p.Line, p.Column})
		p.Path, p.Line = path, at.line
		m.problems = append(m.problems, p)
	}
	b.texts = nil
	return m, nil
}

// check parses all files that the build uses, and reports content that is invalid in any manifest. The parsed documents
// stay in memory until the caller drops the result.
func (b *build) check() (kept []*parsedSource) {
	for i, use := range b.files {
		s := b.sources[use.file.Path]
		if s == nil {
			continue // the file was not read, and that has been reported
		}
		parsed := s.parse()
		kept = append(kept, parsed)
		for _, p := range parsed.problems {
			p.Path = b.shown[i]
			b.problems = append(b.problems, p)
		}
		if use.As == kustomize.Resource && use.Field != "" {
			b.checkObjects(i, parsed.documents)
		}
	}
	return kept
}

// checkObjects reports documents that kustomize would reject because they are not objects or have no name.
func (b *build) checkObjects(file int, documents []*value) {
	for _, v := range documents {
		kind, name := textOf(v.get("kind")), textOf(v.get("metadata").get("name"))
		_, isList := listOf(v)
		switch {
		case v.form != formObject || kind == "":
			const text = "has no kind: kustomize builds objects; only generators and patches take other files"
			b.problems = append(b.problems, problemOf(b.shown[file], v.position, text))
		case name == "" && !isList:
			b.problems = append(b.problems, problemOf(b.shown[file], v.position, "has no metadata.name"))
		}
	}
}

// origins returns the origins of the build's objects. Like parsed sources, they are cached behind a weak pointer.
func (b *build) origins() *origins {
	if known := b.cachedOrigins.Value(); known != nil {
		return known
	}
	origins := originsOf(b)
	b.cachedOrigins = weak.Make(origins)
	return origins
}

// built decodes and validates one object that kustomize built.
func (r *reader) built(b *build, text []byte, origins *origins) {
	documents := parseJSON(text, &r.problems)
	if len(documents) != 1 {
		return
	}
	v := documents[0]
	from := origins.of(v)
	origins.trace(v, from)
	r.file = &fileText{text: text, build: b, parse: b.parser(from)}
	r.madeOf = origins.files(from)
	r.document(v)
}

// parser returns a function that re-parses a built object with the given origin. The function keeps no parsed documents
// in memory.
func (b *build) parser(from *origin) func([]byte, *problems) []*value {
	index := -1
	if from != nil {
		index = from.index
	}
	return func(text []byte, p *problems) []*value {
		b.mu.Lock()
		defer b.mu.Unlock()
		documents := parseJSON(text, p)
		origins := b.origins()
		if index < 0 {
			origins.trace(documents[0], nil)
		} else {
			origins.trace(documents[0], origins.list[index])
		}
		return documents
	}
}
