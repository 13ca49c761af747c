package buildcontext

import (
	"context"
	"errors"
	"path"
	"slices"
	"strings"

	"github.com/moby/patternmatcher"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
)

// wanted says which entries of a directory the sources of a Dockerfile may match. If in doubt, it includes more.
type wanted struct {
	all      bool
	anyDepth bool       // a pattern may match any entry below
	patterns [][]string // each has one element for each level
	isSource bool       // a pattern may name the entry itself, and not just a directory above it
}

func (w *wanted) add(pattern []string) {
	if len(pattern) == 0 || strings.Contains(pattern[0], "**") || strings.Contains(pattern[0], "[") {
		w.all = true // these may match a slash
		w.anyDepth = w.anyDepth || len(pattern) > 0
		return
	}
	w.patterns = append(w.patterns, pattern)
}

// below returns what is wanted of an entry, and whether that is anything.
func (w wanted) below(name string) (inner wanted, ok bool) {
	inner = wanted{all: w.all, anyDepth: w.anyDepth, isSource: w.anyDepth}
	for _, pattern := range w.patterns {
		if matches, _ := path.Match(pattern[0], name); matches { // without [ and a backslash, every pattern is valid
			inner.add(pattern[1:])
			inner.isSource = true
		}
	}
	return inner, inner.all || len(inner.patterns) > 0
}

// errLinkInSource ends a walk that is narrowed. The engine follows such a link, which may lead anywhere in the context.
var errLinkInSource = errors.New("a source is a symbolic link")

// walk sets s.files and the totals, and returns what it has looked for.
func (s *Selection) walk(
	ctx context.Context, root filetree.Entry, ignored *patternmatcher.PatternMatcher, needs *needs, c *Cache,
) (wanted, error) {
	want := wanted{all: needs.everything}
	for _, src := range needs.sources {
		want.add(strings.FieldsFunc(src.path, func(r rune) bool { return r == '/' }))
	}
	if want.all {
		want = wanted{all: true} // the context has the target of any link
	}
	err := (&walker{Selection: s, ignored: ignored, cache: c}).walkDir(ctx, directory{entry: root, wanted: want})
	if errors.Is(err, errLinkInSource) {
		s.files, want = nil, wanted{all: true}
		s.Files, s.Bytes = 0, 0
		err = (&walker{Selection: s, ignored: ignored, cache: c}).walkDir(ctx, directory{entry: root, wanted: want})
	}
	return want, err
}

// maxCachedEntries bounds the memory for the listings of one context, at about 300 bytes for each entry.
const maxCachedEntries = 5000

// walker is the state of one walk.
type walker struct {
	*Selection
	ignored *patternmatcher.PatternMatcher
	cache   *Cache
	seen    int
}

// directory is one that is being walked.
type directory struct {
	name    string // relative to the context
	entry   filetree.Entry
	wanted  wanted
	matches patternmatcher.MatchInfo
}

// list returns the entries of a directory that a commit has, or would have.
func (w *walker) list(ctx context.Context, dir filetree.Entry) ([]filetree.Entry, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	list := w.repository.List
	if w.seen > maxCachedEntries {
		list = w.repository.ListUncached
	}
	entries, err := list(ctx, dir)
	if err != nil {
		return nil, w.explain(contextField, dir.Path, err)
	}
	w.seen += len(entries)
	if w.seen > limits.ContextEntries || strings.Count(dir.Path, "/") > limits.DirDepth {
		const format = "has more than %d files and directories, or more than %d levels of them: exclude some in %s"
		return nil, errorf(object.CodeLimitExceeded, contextField, format,
			limits.ContextEntries, limits.DirDepth, ignoreFile)
	}
	isAbsent := func(e filetree.Entry) bool {
		return e.Mode == filetree.ModeIgnored || e.Mode == filetree.ModeOther || nameIn(dir, e) == ".git"
	}
	return slices.DeleteFunc(slices.Clone(entries), isAbsent), nil
}

// nameIn is like path.Base, but shows an invalid name as it is.
func nameIn(dir, e filetree.Entry) string {
	if dir.Path == "" {
		return e.Path
	}
	return strings.TrimPrefix(e.Path, dir.Path+"/")
}

func (w *walker) walkDir(ctx context.Context, dir directory) error {
	entries, err := w.list(ctx, dir.entry)
	if err != nil {
		return err
	}
	for i, e := range entries {
		name := nameIn(dir.entry, e)
		isRepeated := i > 0 && entries[i-1].Path == e.Path
		if isRepeated || name == "" || name == "." || name == ".." || strings.ContainsAny(name, "/\x00") {
			const format = "%s has an entry with a name that Git forbids: the tree was not created by Git"
			return errorf(object.CodeInvalidFile, contextField, format, w.show(dir.entry.Path))
		}
		if err := w.visit(ctx, dir, name, e); err != nil {
			return err
		}
	}
	return nil
}

func (w *walker) visit(ctx context.Context, parent directory, name string, e filetree.Entry) error {
	if ctx.Err() != nil { // each entry is compared with all patterns
		return context.Cause(ctx)
	}
	want, isWanted := parent.wanted.below(name)
	if !isWanted {
		return nil
	}
	name = path.Join(parent.name, name)
	isIgnored, matches, err := w.ignored.MatchesUsingParentResults(name, parent.matches)
	switch {
	case err != nil:
		const format = "%s has an invalid pattern: %s"
		return errorf(object.CodeSyntaxError, contextField, format, ignoreFile, display.OneLine(err.Error()))
	case e.Mode == filetree.ModeDir && isIgnored:
		return w.visitIgnoredDir(ctx, directory{name, e, want, matches})
	case e.Mode == filetree.ModeDir:
		return w.visitDir(ctx, directory{name, e, want, matches})
	case isIgnored:
	case e.Mode == filetree.ModeSubmodule:
		return errorf(object.CodeInvalidFile, contextField, "%s is a submodule that is not available", w.show(e.Path))
	case e.Mode == filetree.ModeSymlink && want.isSource:
		return errLinkInSource
	case e.Mode == filetree.ModeSymlink || want.all:
		return w.addFile(ctx, name, e)
	}
	return nil
}

// addDir adds a directory with its entries. It reports whether there are any.
func (w *walker) addDir(ctx context.Context, dir directory) (hasEntries bool, err error) {
	w.files = append(w.files, file{name: dir.name, mode: filetree.ModeDir})
	before := len(w.files)
	err = w.walkDir(ctx, dir)
	return len(w.files) > before, err
}

// visitDir keeps a directory even if all of its files are ignored, unless a commit would not have it.
func (w *walker) visitDir(ctx context.Context, dir directory) error {
	hasEntries, err := w.addDir(ctx, dir)
	if err != nil || hasEntries {
		return err
	}
	exists, err := w.hasFiles(ctx, dir.entry)
	if !exists {
		w.files = w.files[:len(w.files)-1]
	}
	return err
}

// visitIgnoredDir keeps a directory only for the sake of an exception below it.
func (w *walker) visitIgnoredDir(ctx context.Context, dir directory) error {
	mayMatchBelow := func(p *patternmatcher.Pattern) bool {
		isLiteral := !strings.ContainsAny(p.String(), `*?[^\`)
		return p.Exclusion() && (!isLiteral || strings.HasPrefix(p.String()+"/", dir.name+"/"))
	}
	if !slices.ContainsFunc(w.ignored.Patterns(), mayMatchBelow) {
		return nil
	}
	hasEntries, err := w.addDir(ctx, dir)
	if !hasEntries {
		w.files = w.files[:len(w.files)-1]
	}
	return err
}

// hasFiles reports whether a commit has a directory. Git does not store empty ones, but a working tree may have them.
func (w *walker) hasFiles(ctx context.Context, dir filetree.Entry) (bool, error) {
	if dir.Mode != filetree.ModeDir || dir.ID != "" || dir.Submodule != "" {
		return true, nil
	}
	entries, err := w.list(ctx, dir)
	for _, e := range entries {
		if found, err := w.hasFiles(ctx, e); found || err != nil {
			return found, err
		}
	}
	return false, err
}
