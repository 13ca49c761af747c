package source

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Listing is the result of Walk. A source such as kustomize moves its input files from Files to Inputs.
type Listing struct {
	Files      []filetree.Entry // manifests, sorted by path
	FileLinks  []filetree.Entry // symbolic links with the names of manifests, which are broken or repeat one of Files
	Linked     []filetree.Entry // the links that were followed and the files behind them, by path in the repository
	Problems   []object.Problem
	entries    int      // how many files and directories were seen
	Incomplete bool     // a part of the tree was not read
	Skipped    []string // skipped files whose names suggest that they are manifests

	Kustomizations []filetree.Entry // kustomization files, sorted by path; also in Files if IsManifest is true
	Inputs         []filetree.Entry // the files that units are rendered from, anywhere in the repository
	IgnoreFiles    []filetree.Entry
	Charts         []filetree.Entry // the ChartFile of each chart; see TakeCharts
	UnusedCharts   []filetree.Entry // those of Charts that no unit uses
}

func (l *Listing) addProblem(code object.ProblemCode, name, format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	l.Problems = append(l.Problems, object.Problem{Code: code, Path: display.Printable(name), Message: message})
}

// Walk finds the manifests of a tree. It does not use go-git's walker, which has no limits.
func Walk(ctx context.Context, tree filetree.Tree, dirs *filetree.DirCache) (*Listing, error) {
	w := walker{tree: tree, dirs: dirs, listing: &Listing{}}
	w.repository, w.visited = NewRepository(tree, dirs), map[string]bool{}
	settings, err := ReadFollowSettings(ctx, w.repository)
	if err != nil {
		return nil, err
	}
	w.repository = w.repository.Without(settings.Follow)
	if err := w.walkDir(ctx, filetree.Entry{Mode: filetree.ModeDir}, nil, 0); err != nil {
		return nil, err
	}
	if err := w.followLinks(ctx); err != nil {
		return nil, err
	}
	for i := range w.listing.Problems {
		w.listing.Problems[i].Path = filetree.OrDot(path.Join(tree.Prefix(), w.listing.Problems[i].Path))
	}
	return w.listing, nil
}

// walker is the state of one walk.
type walker struct {
	tree    filetree.Tree
	dirs    *filetree.DirCache
	listing *Listing

	repository *Repository     // reads what is behind links
	links      []pendingLink   // they are followed last, so that a file keeps its own path if it has one
	visited    map[string]bool // the manifests and directories so far, by their own paths in the repository
}

// walkDir walks a directory. rules holds the ignore rules of its ancestors, and depth is the number of ancestors.
func (w *walker) walkDir(ctx context.Context, dir filetree.Entry, rules IgnoreRules, depth int) error {
	if err := ctx.Err(); err != nil {
		return context.Cause(ctx)
	}
	w.visited[w.realPath(dir)] = true
	if depth > limits.DirDepth {
		w.listing.Incomplete = true
		w.listing.addProblem(object.CodeLimitExceeded, dir.Path,
			"directories are nested more than %d deep", limits.DirDepth)
		return nil
	}
	entries, err := w.list(ctx, dir)
	if _, tooLarge := errors.AsType[*filetree.TooLargeError](err); tooLarge {
		w.listing.Incomplete = true
		w.listing.addProblem(object.CodeLimitExceeded, dir.Path,
			"the directory has too many entries: at most %d are read", limits.Entries)
		return nil
	}
	if err != nil {
		return fmt.Errorf("list %s: %w", filetree.OrDot(path.Join(w.tree.Prefix(), dir.Path)), err)
	}
	if rules, err = w.readIgnoreFile(ctx, dir, entries, rules); err != nil {
		return err
	}
	previous := ""
	for _, e := range entries {
		w.listing.entries++
		if w.listing.entries > limits.Entries {
			return w.reportTooManyEntries()
		}
		name := path.Base(e.Path)
		if name == previous {
			w.listing.addProblem(object.CodeInvalidFile, e.Path,
				"is listed twice in its directory: the Git tree is corrupt")
		}
		previous = name
		if err := w.visit(ctx, e, rules, depth); err != nil {
			return err
		}
	}
	return nil
}

// reportTooManyEntries ends the walk of a directory. It is called again for each parent directory, but reports a
// problem only on the first call.
func (w *walker) reportTooManyEntries() error {
	if !w.listing.Incomplete || w.listing.entries == limits.Entries+1 {
		w.listing.Incomplete = true
		const text = "the tree has more than %d files and directories: " +
			"keep manifests in a directory of their own and select it with --path"
		w.listing.addProblem(object.CodeLimitExceeded, "", text, limits.Entries)
	}
	return nil
}

func (w *walker) list(ctx context.Context, dir filetree.Entry) ([]filetree.Entry, error) {
	isIgnored := func(e filetree.Entry) bool { return e.Mode == filetree.ModeIgnored }
	if dir.Target != "" {
		entries, err := w.repository.List(ctx, dir)
		return slices.DeleteFunc(entries, isIgnored), err
	}
	if entries, ok := w.dirs.Get(dir); ok {
		return entries, nil
	}
	entries, err := w.tree.List(ctx, dir)
	entries = slices.DeleteFunc(entries, isIgnored)
	if err == nil {
		w.dirs.Put(dir, entries)
	}
	return entries, err
}

func (w *walker) visit(ctx context.Context, e filetree.Entry, rules IgnoreRules, depth int) error {
	name := path.Base(e.Path)
	if reason := unsafeName(name, e.Path); reason != "" {
		w.listing.addProblem(object.CodeInvalidFile, e.Path, "%s", reason)
		return nil
	}
	if strings.HasPrefix(name, ".") || rules.Matches(e) {
		return nil
	}
	if slices.Contains(w.repository.boundary.hidden, w.realPath(e)) {
		return nil
	}
	if e.Target != "" && w.visited[e.Real().Path] {
		return nil
	}
	switch e.Mode {
	case filetree.ModeDir:
		return w.walkDir(ctx, e, rules, depth+1)
	case filetree.ModeSubmodule:
		w.listing.addProblem(object.CodeInvalidFile, e.Path, "is a submodule")
	case filetree.ModeSymlink:
		w.links = append(w.links, pendingLink{e, rules, depth})
	case filetree.ModeFile:
		w.addFile(e)
	default:
		if IsManifest(name) {
			w.listing.addProblem(object.CodeInvalidFile, e.Path, "is neither a file nor a directory")
		}
	}
	return nil
}

func (w *walker) addFile(e filetree.Entry) {
	name := path.Base(e.Path)
	if IsKustomization(name) {
		w.listing.Kustomizations = append(w.listing.Kustomizations, e)
	}
	if !IsManifest(name) {
		w.listing.recordSkipped(e.Path)
		return
	}
	w.listing.Files = append(w.listing.Files, e)
	if !IsKustomization(name) { // through a link, a kustomization builds another directory
		w.visited[w.realPath(e)] = true
	}
}

// UnsafeName returns why a file must not have a name, "" if it may.
func UnsafeName(name string) string { return unsafeName(name, name) }

// unsafeName returns why a name is rejected, "" if it is fine. Git itself never writes most of these names. An attacker
// may use such a name to mislead a program that writes it to a disk or a terminal.
func unsafeName(name, full string) string {
	lower := strings.ToLower(name)
	switch {
	case name == ".git": // a nested clone, found when reading a directory on disk
		return "is a repository of its own, and Git does not store nested repositories: lint it separately"
	case slices.Contains([]string{"", ".", "..", ".git", "git~1"}, lower) || strings.HasSuffix(full, "/.."):
		return "is a name that Git forbids: the tree was not created by Git"
	case len(name) > limits.NameBytes:
		return fmt.Sprintf("has a name of more than %d bytes", limits.NameBytes)
	case strings.ContainsAny(name, "\\/"):
		return `has a name with a slash or a backslash`
	case !utf8.ValidString(name):
		return "has a name that is not UTF-8"
	case strings.ContainsFunc(name, func(r rune) bool { return r < ' ' || r == 0x7f || yamltree.IsBidiControl(r) }):
		return "has a name with control characters"
	}
	return ""
}
