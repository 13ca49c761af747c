// Package buildcontext decides which files of a repository a build reads, hashes them, and writes them as an archive.
// A COPY gets the same files from that archive as from Docker's own client in a fresh clone. It runs nothing, decrypts
// nothing and uses no network. Start at Select.
package buildcontext

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/moby/patternmatcher"
	"github.com/moby/patternmatcher/ignorefile"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

const (
	defaultDockerfile = "Dockerfile"
	ignoreFile        = ".dockerignore"
)

// Summary is all that a load needs to know about the files of a build. A plan uploads it instead of them.
type Summary struct {
	object.BuildContext
	// Images are those that the build starts or copies from, as far as they are known.
	Images       []string       `json:"images,omitempty"`
	ImageLines   map[string]int `json:"imageLines,omitempty"` // where the Dockerfile names each of them
	Destinations []Destination  `json:"destinations,omitempty"`
	// EncryptedEnvFiles are the encrypted files of variables that the build gets.
	EncryptedEnvFiles []CopiedFile `json:"encryptedEnvFiles,omitempty"`
	// Download is set if the engine itself may download something, which no firewall for the build's steps restricts.
	// That is a mistake only in a preview or a followed repository.
	Download *Error `json:"download,omitempty"`
	// Unmatched is set if a COPY seems to lack its files. The engine accepts that, so it is only a note.
	Unmatched *Error `json:"-"`
	// Mistake is set instead of the other fields if the files cannot be selected.
	Mistake *Error `json:"mistake,omitempty"`
}

// Selection holds the names of the files that a build reads, but not their content.
type Selection struct {
	Summary
	IgnoreFile string // the path of the one that applies, which need not exist
	repository *source.Repository
	dir        string // the context's path in the repository, without links
	dockerfile []byte
	cache      *Cache
	files      []file // each directory before its entries
}

// file is a file, a link or a directory of a context. It is smaller than a filetree.Entry, because there may be many.
type file struct {
	name       string // relative to the context
	blob       blob   // zero for a directory
	mode       filetree.Mode
	executable bool
	isInGit    bool // the ID of its entry is that of its blob; other trees read a file by its path
}

// entryOf returns the entry with which a file or a link is read.
func (s *Selection) entryOf(f file) filetree.Entry {
	e := filetree.Entry{Path: path.Join(s.dir, f.name), Mode: f.mode, Executable: f.executable}
	if f.isInGit {
		e.ID = f.blob.hash.String()
	}
	return e
}

// Error is a mistake in the repository.
type Error struct {
	Code    object.ProblemCode
	Field   string // of the ImageBuild
	Message string
	// Path and Line are set if the mistake is in a Dockerfile that is not inline. Path is as problems show it.
	Path string
	Line int
}

func (e *Error) Error() string { return e.Message }

const (
	contextField    = "spec.context"
	dockerfileField = "spec.dockerfile"
)

func errorf(code object.ProblemCode, field, format string, args ...any) error {
	return &Error{Code: code, Field: field, Message: fmt.Sprintf(format, args...)}
}

// Select returns the files that a build reads from dir, which is its context's path in r. The error may be an *Error.
func Select(
	ctx context.Context, r *source.Repository, dir string, spec *object.ImageBuildSpec, cache *Cache,
) (*Selection, error) {
	s := &Selection{repository: r.Fork()} // the files of a build are not among the inputs that a plan uploads
	s.cache = cache
	root, err := s.find(ctx, contextField, "", dir)
	if err != nil {
		return nil, err
	}
	if root.Mode != filetree.ModeDir {
		return nil, errorf(object.CodeInvalidFile, contextField, "%s is a file: name its directory", s.show(root.Path))
	}
	s.dir = root.Real().Path
	dockerfile, err := s.readDockerfile(ctx, root.Path, spec)
	if err != nil {
		return nil, err
	}
	ignored, err := s.readIgnoreFile(ctx, dockerfile)
	if err != nil {
		return nil, err
	}
	needs, err := s.analyze(spec)
	if err != nil {
		return nil, err
	}
	wanted, err := s.walk(ctx, root.Real(), ignored, needs, cache)
	if err != nil {
		return nil, err
	}
	if err := s.checkSources(ctx, needs); err != nil {
		return nil, err
	}
	s.Images, s.Narrowed = needs.images, !wanted.all
	s.ImageLines, s.Destinations = needs.imageLines, needs.destinations
	s.Download, s.Unmatched = needs.download, s.findUnmatched(needs)
	s.Digest = s.digest()
	s.chooseLayout(wanted)
	return s, s.findEncryptedEnvFiles(ctx, needs)
}

// show returns a path of the repository for a message.
func (s *Selection) show(name string) string {
	return display.Printable(filetree.OrDot(s.repository.DisplayPath(name)))
}

// find returns the entry of a name that is relative to dir. It follows links.
func (s *Selection) find(ctx context.Context, field, dir, name string) (filetree.Entry, error) {
	joined, err := source.Join(dir, name)
	if err != nil {
		return filetree.Entry{}, errorf(object.CodeInvalidFile, field, "%s", err)
	}
	entry, err := s.repository.Follow(ctx, joined)
	return entry, s.explain(field, joined, err)
}

// explain turns an error about a path into an *Error, unless the repository could not be read.
func (s *Selection) explain(field, name string, err error) error {
	mistake, ok := errors.AsType[*source.PathError](err)
	switch {
	case !ok:
		return err
	case mistake.IsUnknown:
		return errorf(object.CodeInvalidFile, field, "%s is not in Git: commit it, or correct the path", s.show(name))
	}
	return errorf(object.CodeInvalidFile, field, "%s: %s", s.show(name), mistake.Message)
}

// readDockerfile sets s.dockerfile, and returns its path in the repository, or "" if it is inline.
func (s *Selection) readDockerfile(ctx context.Context, dir string, spec *object.ImageBuildSpec) (string, error) {
	if spec.DockerfileInline != "" {
		s.dockerfile = []byte(spec.DockerfileInline)
		return "", nil
	}
	name := cmp.Or(spec.Dockerfile, defaultDockerfile)
	entry, err := s.find(ctx, dockerfileField, dir, name)
	if err != nil && path.Base(name) == defaultDockerfile { // as in Docker
		if lower, lowerErr := s.find(ctx, dockerfileField, dir, path.Dir(name)+"/dockerfile"); lowerErr == nil {
			entry, err = lower, nil
		}
	}
	if err != nil {
		return "", err
	}
	s.DockerfilePath = entry.Real().Path
	s.dockerfile, err = s.readText(ctx, dockerfileField, entry)
	return entry.Path, err
}

func (s *Selection) readText(ctx context.Context, field string, e filetree.Entry) ([]byte, error) {
	if e.Mode != filetree.ModeFile {
		return nil, errorf(object.CodeInvalidFile, field, "%s is a directory: name a file", s.show(e.Path))
	}
	text, err := s.repository.Read(ctx, e)
	if len(text) > limits.DockerfileBytes {
		const format = "%s has more than %d KiB: shorten it"
		return nil, errorf(object.CodeLimitExceeded, field, format, s.show(e.Path), limits.DockerfileBytes>>10)
	}
	return text, s.explain(field, e.Path, err)
}

// readIgnoreFile returns the patterns of DOCKERFILE.dockerignore, or else of the context's .dockerignore.
func (s *Selection) readIgnoreFile(ctx context.Context, dockerfile string) (*patternmatcher.PatternMatcher, error) {
	names := []string{path.Join(s.dir, ignoreFile)}
	if dockerfile != "" {
		names = slices.Insert(names, 0, dockerfile+ignoreFile)
	}
	for _, name := range names {
		s.IgnoreFile = name
		entry, err := s.repository.Follow(ctx, name)
		if missing, ok := errors.AsType[*source.PathError](err); ok && missing.NotExist {
			continue
		}
		if err != nil {
			return nil, s.explain(contextField, name, err)
		}
		text, err := s.readText(ctx, contextField, entry)
		if err != nil {
			return nil, err
		}
		if bytes.Count(text, []byte("\n")) > limits.IgnorePatterns {
			const format = "%s has more than %d lines: shorten it"
			return nil, errorf(object.CodeLimitExceeded, contextField, format, s.show(name), limits.IgnorePatterns)
		}
		matcher, err := parseIgnoreFile(text)
		if err != nil {
			const format = "%s has an invalid pattern: %s"
			return nil, errorf(object.CodeSyntaxError, contextField, format, s.show(name), display.OneLine(err.Error()))
		}
		return matcher, nil
	}
	return patternmatcher.New(nil)
}

func parseIgnoreFile(text []byte) (*patternmatcher.PatternMatcher, error) {
	patterns, err := ignorefile.ReadAll(bytes.NewReader(text))
	if err != nil {
		return nil, err
	}
	return patternmatcher.New(patterns)
}

// errorAt returns an *Error about a line of the Dockerfile.
func (s *Selection) errorAt(code object.ProblemCode, line int, format string, args ...any) *Error {
	message := fmt.Sprintf(format, args...)
	if s.DockerfilePath == "" {
		return &Error{Code: code, Field: "spec.dockerfileInline", Message: fmt.Sprintf("line %d: %s", line, message)}
	}
	return &Error{Code: code, Field: dockerfileField, Message: message, Path: s.show(s.DockerfilePath), Line: line}
}

const notInGit = "is not in Git, and a build gets only the files of its commit: commit it, or generate it in a stage"

// findUnmatched returns the first pattern that matches nothing, such as target/*.jar. One without a directory counts
// only if it is the only source of its line: `COPY package.json yarn.lock* ./` is how a file is made optional.
func (s *Selection) findUnmatched(needs *needs) *Error {
	const maxPatterns = 20 // each may be compared with all files
	perLine, patterns := map[int]int{}, 0
	for _, src := range needs.sources {
		perLine[src.line]++
	}
	for _, src := range needs.sources {
		if !src.isPattern || perLine[src.line] > 1 && !strings.Contains(src.path, "/") {
			continue
		}
		wanted := src.path
		if perLine[src.line] > 1 {
			wanted = path.Dir(wanted)
		}
		matches := func(f file) bool {
			ok, err := path.Match(wanted, f.name)
			return ok || err != nil
		}
		if patterns++; patterns <= maxPatterns && !slices.ContainsFunc(s.files, matches) {
			pattern := s.show(path.Join(s.dir, src.path))
			return s.errorAt(object.CodeSuspiciousValue, src.line, "%s %s", pattern, notInGit)
		}
	}
	return nil
}

// checkSources reports a source that the context lacks. Usually an earlier step of a pipeline has generated it.
func (s *Selection) checkSources(ctx context.Context, needs *needs) error {
	modes := map[string]filetree.Mode{"": filetree.ModeDir}
	for _, src := range needs.sources {
		for name := src.path; name != ""; name = filetree.Parent(name) {
			modes[name] = filetree.ModeOther
		}
	}
	for _, f := range s.files {
		if _, isNeeded := modes[f.name]; isNeeded {
			modes[f.name] = f.mode
		}
	}
	for _, src := range needs.sources {
		closest := src.path
		for modes[closest] == filetree.ModeOther {
			closest = filetree.Parent(closest)
		}
		if !src.mustExist || closest == src.path || modes[closest] == filetree.ModeSymlink {
			continue
		}
		why := "is excluded by " + ignoreFile + ": remove the pattern, or this source"
		_, err := s.repository.Find(ctx, path.Join(s.dir, src.path))
		if _, isMissing := errors.AsType[*source.PathError](err); isMissing {
			why = notInGit
			if path.Base(src.path) == ".env" { // committing it would publish a developer's passwords
				why = "is not in Git: remove it here, and pass its variables with env_file, or as a build secret"
			}
		} else if err != nil {
			return err
		}
		return s.errorAt(object.CodeUndeclaredReference, src.line, "%s %s", s.show(path.Join(s.dir, src.path)), why)
	}
	return nil
}
