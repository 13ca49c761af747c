package flux

import (
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

type generatorSpec struct {
	Sources []struct {
		Alias     string `json:"alias"`
		Kind      string `json:"kind"`
		Name      string `json:"name"`
		Namespace string `json:"namespace"`
	} `json:"sources"`
	Artifacts []struct {
		Name           string `json:"name"`
		Revision       unused `json:"revision"`
		OriginRevision unused `json:"originRevision"`
		Copy           []struct {
			From     string   `json:"from"`
			To       string   `json:"to"`
			Exclude  []string `json:"exclude"`
			Strategy string   `json:"strategy"`
		} `json:"copy"`
	} `json:"artifacts"`
	PathPattern    unused `json:"pathPattern"`
	CommonMetadata unused `json:"commonMetadata"`
}

// generatedInput returns the ExternalArtifact that an ArtifactGenerator creates.
func (e *expansion) generatedInput(ctx context.Context, u use, id source.ID) input {
	advice := "is not created by an ArtifactGenerator of the repository: add one, or use another source"
	for _, o := range e.scope.All("source.extensions.fluxcd.io", "ArtifactGenerator") {
		if o.Namespace != id.Namespace {
			continue
		}
		if o.Value.Get("spec").Get("pathPattern") != nil {
			advice = "is not listed by an ArtifactGenerator, and pathPattern is not supported: list each artifact"
			continue
		}
		for i, a := range yamltree.ListField(o.Value.Get("spec"), "artifacts") {
			if textAt(a, "name") == id.Name {
				return e.generate(ctx, o, i, u.depth+1)
			}
		}
	}
	undeclared(u.Report, u.field, id, advice)
	return input{}
}

func (e *expansion) generate(ctx context.Context, o *source.Object, index, depth int) input {
	var spec generatorSpec
	r := e.read(o, &spec)
	if r.Err() != nil {
		return input{}
	}
	inputs := map[string]input{}
	for i, s := range spec.Sources {
		u := use{Report: r, field: fmt.Sprintf("spec.sources[%d]", i), depth: depth}
		inputs["@"+s.Alias] = e.input(ctx, u, reference{Kind: s.Kind, Name: s.Name, Namespace: s.Namespace})
	}
	var copies []copyStep
	for i, c := range spec.Artifacts[index].Copy {
		field := fmt.Sprintf("spec.artifacts[%d].copy[%d]", index, i)
		if c.Strategy != "Overwrite" {
			r.Unsupported("files are only copied: use valuesFiles, or commit the result", field+".strategy")
		}
		alias, from, _ := strings.Cut(c.From, "/")
		in, known := inputs[alias]
		if !known {
			r.Addf(object.CodeInvalidValue, field+".from", "must begin with @ and the alias of a source")
		}
		to, ok := strings.CutPrefix(c.To, "@artifact/")
		if !ok {
			r.Addf(object.CodeInvalidValue, field+".to", "must begin with @artifact/")
		}
		copies = append(copies, copyStep{input: in, field: field, from: from, to: to, exclude: c.Exclude})
	}
	return input{open: func(ctx context.Context) (artifact, error) { return assemble(ctx, e.scope, o, copies) }}
}

// copyStep copies files from a source, like `cp -r`.
type copyStep struct {
	input
	field    string
	from, to string // from may be a glob
	exclude  []string
	isPath   bool // from is not a glob, and to takes its place
}

// copied is a file of another artifact.
type copied struct {
	repository *source.Repository
	entry      filetree.Entry
}

// assemble returns the artifact that the steps build. o declares them.
func assemble(ctx context.Context, scope *source.Scope, o *source.Object, steps []copyStep) (artifact, error) {
	files := map[string]copied{}
	for _, step := range steps {
		if err := step.run(ctx, files); err != nil {
			return artifact{}, o.AtField(step.field, err)
		}
	}
	if a, ok := inPlace(files); ok {
		return a, nil
	}
	tree := copiedTree{files: files, dirs: map[string]map[string]filetree.Mode{}, prefix: o.Kind + "/" + o.Name}
	for name := range files {
		for mode := filetree.ModeFile; name != ""; name, mode = filetree.Parent(name), filetree.ModeDir {
			if tree.dirs[filetree.Parent(name)] == nil {
				tree.dirs[filetree.Parent(name)] = map[string]filetree.Mode{}
			}
			tree.dirs[filetree.Parent(name)][name] = mode
		}
	}
	return artifact{Repository: source.NewRepository(tree, scope.Dirs)}, nil
}

func (c copyStep) run(ctx context.Context, into map[string]copied) error {
	a, err := c.open(ctx)
	if err != nil {
		return err
	}
	base, pattern := c.from, ""
	if c.isPath {
		pattern = "**"
	} else if i := strings.IndexAny(c.from, "*?[{"); i >= 0 {
		base = filetree.Parent(c.from[:i])
		pattern = strings.TrimPrefix(c.from[len(base):], "/")
	}
	top, err := a.find(ctx, base)
	if err != nil {
		return err
	}
	to, err := source.Join("", c.to)
	if err != nil {
		return err
	}
	keepsName := top.Mode == filetree.ModeDir || to == "" || strings.HasSuffix(c.to, "/")
	if pattern == "" && top.Path != a.root && keepsName {
		to = path.Join(to, path.Base(top.Path))
	}
	files, err := a.files(ctx, top)
	wanted, excluded := globs(pattern), globs(c.exclude...)
	for _, file := range files {
		name := relative(top.Path, file.Path)
		isExcluded := slices.ContainsFunc([]string{name, path.Base(name), relative(a.root, file.Path)}, excluded)
		if file.Mode == filetree.ModeFile && (pattern == "" || wanted(name)) && !isExcluded {
			into[path.Join(to, name)] = copied{a.Repository, file}
		}
	}
	if len(into) > limits.Entries {
		return &source.PathError{Message: fmt.Sprintf("yields a source of more than %d files", limits.Entries)}
	}
	return err
}

func relative(dir, name string) string { return strings.TrimPrefix(name[len(dir):], "/") }

var globToRegexp = strings.NewReplacer(
	`\*\*/`, `(?:.*/)?`, `\*\*`, `.*`, `\*`, `[^/]*`, `\?`, `[^/]`, `\[!`, `[^`, `\[`, `[`, `\]`, `]`)

var alternatives = regexp.MustCompile(`\\\{[^{}]*\\\}`)

// globs returns a function that reports whether a path matches one of the patterns. A malformed one matches nothing.
func globs(patterns ...string) func(string) bool {
	var all []*regexp.Regexp
	for _, pattern := range patterns {
		text := globToRegexp.Replace(regexp.QuoteMeta(pattern))
		text = alternatives.ReplaceAllStringFunc(text, func(s string) string {
			return "(?:" + strings.ReplaceAll(s[2:len(s)-2], ",", "|") + ")"
		})
		if re, err := regexp.Compile("^" + text + "$"); err == nil {
			all = append(all, re)
		}
	}
	return func(name string) bool {
		return slices.ContainsFunc(all, func(re *regexp.Regexp) bool { return re.MatchString(name) })
	}
}

// inPlace returns the original files if they are all below one directory, in the same layout. Problems and blame then
// name the files that a user edits.
func inPlace(files map[string]copied) (artifact, bool) {
	a := artifact{only: map[string]bool{"": true}}
	for name, file := range files {
		root, ok := strings.CutSuffix("/"+file.entry.Path, "/"+name)
		root = strings.TrimPrefix(root, "/")
		if !ok || a.Repository != nil && (a.Repository != file.repository || a.root != root) {
			return artifact{}, false
		}
		a.Repository, a.root = file.repository, root
		for name := file.entry.Path; !a.only[name]; name = filetree.Parent(name) {
			a.only[name] = true
		}
	}
	return a, a.Repository != nil
}

// copiedTree is a filetree.Tree of files from other trees. Its entries have no ID, so that each use reads the original,
// and is recorded there.
type copiedTree struct {
	files  map[string]copied
	dirs   map[string]map[string]filetree.Mode // the entries of each directory, by path
	prefix string
}

func (t copiedTree) Prefix() string                 { return t.prefix }
func (t copiedTree) Whole() (filetree.Tree, string) { return t, "" }

func (t copiedTree) List(_ context.Context, dir filetree.Entry) (entries []filetree.Entry, _ error) {
	for _, name := range slices.Sorted(maps.Keys(t.dirs[dir.Path])) {
		entries = append(entries, filetree.Entry{Path: name, Mode: t.dirs[dir.Path][name]})
	}
	return entries, nil
}

func (t copiedTree) Read(ctx context.Context, file filetree.Entry, _ int64) ([]byte, error) {
	original := t.files[file.Path]
	return original.repository.Read(ctx, original.entry)
}
