package project

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"sync"

	"github.com/compose-spec/compose-go/v2/consts"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"
	"github.com/sirupsen/logrus"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/limits"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// FileNames are the names of a project's main file. If a directory has several, the first counts.
var FileNames = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}

// overrideNames are like FileNames for the file that overrides the main file.
var overrideNames = []string{
	"compose.override.yml", "compose.override.yaml", "docker-compose.override.yml", "docker-compose.override.yaml",
}

const (
	// DefaultName is the name of a project at the repository's root, unless it has one of its own.
	DefaultName = "default"

	// maxWork limits how many values are read and merged for a project. Large real ones need 10,000.
	maxWork = 250_000
	// bytesPerValue is how much text counts as one value.
	bytesPerValue = 64
)

// silenceLog discards the warnings of compose-go, which can only log to the global logger. Nothing else uses that.
var silenceLog = sync.OnceFunc(func() { logrus.SetOutput(io.Discard) })

// reader is the state of one call of Read.
type reader struct {
	*Project
	choice    Choice
	draft     *Draft    // nil unless ReadDraft is reading
	variables variables // those of the project itself
	included  variables // those that only its includes have
	documents map[string][]*yamltree.Value
	work      int

	lacksEnvFile bool // that is the only problem then, rather than each variable
	problems     []object.Problem
	unset        map[string][]object.Problem // unset variables by service, or "". A disabled service may have some.
	err          error                       // the repository could not be read
}

// Read reads the project whose main file has this path in the repository. The error may be source.Problems. The project
// then has only its Name, Dir, Root, Files, Included and VariableFiles, as far as they are known.
func Read(ctx context.Context, repository *source.Repository, file string) (*Project, error) {
	return ReadChosen(ctx, repository, Choice{File: file})
}

// ReadChosen is like Read, for a project that mainstay.yaml may have an entry for.
func ReadChosen(ctx context.Context, repository *source.Repository, choice Choice) (*Project, error) {
	return newReader(repository, choice).read(ctx)
}

func (r *reader) read(ctx context.Context) (*Project, error) {
	silenceLog()
	r.setPreviewAddress()
	s := r.newScope(ctx, r.Dir, r.variables)
	r.keepPreviewVariables()
	files := r.mainFiles(ctx, r.choice.File, s)
	for _, file := range files {
		r.MainFiles = append(r.MainFiles, file.name)
	}
	r.readSettingsEnvFiles(ctx, files, s)
	r.noteIgnoredEnvFile(s)
	r.setName(ctx, files, s)
	r.setHome()
	r.root = r.readFiles(ctx, files, s)
	r.finish(ctx)
	if err := cmp.Or(r.err, context.Cause(ctx)); err != nil || len(r.problems) == 0 {
		return r.Project, err
	}
	slices.SortStableFunc(r.problems, func(a, b object.Problem) int {
		return cmp.Or(strings.Compare(a.Path, b.Path), a.Line-b.Line, a.Column-b.Column)
	})
	return r.Project, source.Problems(r.problems)
}

func newReader(repository *source.Repository, choice Choice) *reader {
	file := choice.File
	p := &Project{Project: &types.Project{}, Root: repository.DisplayPath(file), Repository: repository}
	p.Placeholders, p.root = encrypted.Placeholders{}, &node{}
	p.defined, p.links = map[source.Place]Variable{}, map[string]string{}
	p.slashed, p.submodule = map[string]bool{}, choice.Submodule
	p.foreign = map[string]source.Place{}
	p.Dir, _ = source.Join(file, "..")
	r := &reader{Project: p, choice: choice, variables: variables{}, included: variables{}}
	r.documents, r.unset = map[string][]*yamltree.Value{}, map[string][]object.Problem{}
	return r
}

// scope is what the files of a project or of an include have in common.
type scope struct {
	dir       string // relative paths start here
	variables variables
	envFile   string   // the path of .env or of the file that replaces it, as problems show it
	isIgnored bool     // Git ignores .env
	stack     []string // the files that are being included
}

// reference is the path of a file, and the value that names it.
type reference struct {
	name string
	key  Key
	at   *node
}

func addMissing(to, from variables) {
	for name, v := range from {
		if _, ok := to[name]; !ok {
			to[name] = v
		}
	}
}

// mainFiles returns the files that mainstay.yaml or COMPOSE_FILE lists, or else file and its override.
func (r *reader) mainFiles(ctx context.Context, file string, s scope) (files []reference) {
	for _, name := range r.choice.Files {
		inRepository := path.Join(r.Repository.Subdir(), name)
		files = append(files, reference{inRepository, Key{"spec", "compose"}, r.chosenAt(name)})
	}
	if len(files) > 0 {
		return files
	}
	if list := r.setting(consts.ComposeFilePath); list.text() != "" {
		separator := cmp.Or(r.setting(consts.ComposePathSeparator).text(), ":")
		for name := range strings.SplitSeq(list.text(), separator) {
			files = append(files, reference{resolve(s.dir, name), Key{consts.ComposeFilePath}, list})
		}
		return files
	}
	files = []reference{{name: file, at: &node{place: r.Place(nil)}}}
	for _, name := range overrideNames {
		name = path.Join(s.dir, name)
		if _, err := r.Repository.Find(ctx, name); !isNotExist(err) {
			at := source.Place{Path: r.Repository.DisplayPath(name), Position: yamltree.Start()}
			return append(files, reference{name: name, at: &node{place: at}})
		}
	}
	return files
}

// setting returns one of Compose's own variables, or nil.
func (r *reader) setting(name string) *node {
	v := r.variables[name]
	if v.value == "" {
		return nil
	}
	n := &node{scalar: v.value, place: v.places[0]}
	if encrypted.HasPlaceholder(v.value) {
		r.refuse(object.CodeInvalidValue, Key{name}, n, "%s", r.encryptedMessage())
		return nil
	}
	return n
}

// last returns the last value that the files give a field of the project, before interpolation.
func (r *reader) last(ctx context.Context, files []reference, field string) (*yamltree.Value, source.Place) {
	for _, file := range slices.Backward(files) {
		for _, document := range slices.Backward(r.parse(ctx, file)) {
			if v, pos, ok := document.Lookup(field); ok {
				return v, source.Place{Path: r.displayPath(file.name), Position: pos}
			}
		}
	}
	return &yamltree.Value{}, r.Place(nil)
}

// readSettingsEnvFiles reads the files in x-mainstay.env_file. Each takes precedence over the earlier ones.
func (r *reader) readSettingsEnvFiles(ctx context.Context, files []reference, s scope) {
	list, at := r.last(ctx, files, ExtensionKey+".env_file")
	for i, item := range list.Items {
		at.Position = item.Position
		name := r.replaceDotEnv(resolve(s.dir, item.Text))
		err := r.readEnvFile(ctx, envFile{name: name, into: s.variables})
		r.checkFile(err, Key{ExtensionKey, "env_file"}.Child(i), &node{place: at}, name)
	}
}

// setName names the project after its entry in mainstay.yaml, COMPOSE_PROJECT_NAME, its key name, or its directory.
func (r *reader) setName(ctx context.Context, files []reference, s scope) {
	written, at := r.last(ctx, files, "name")
	n := &node{scalar: written.Text, place: at}
	if r.interpolate(n, Key{"name"}, s, "") == nil {
		n.scalar = ""
	}
	if fromEnv := r.setting(consts.ComposeProjectName); fromEnv != nil {
		n = fromEnv
		if loader.NormalizeProjectName(n.text()) != n.text() {
			const text = "must have only lower-case letters, digits, - and _, and begin with a letter or a digit"
			r.refuse(object.CodeInvalidValue, Key{consts.ComposeProjectName}, n, text)
		}
	}
	if r.choice.Name != "" {
		n = r.chosenAt(r.choice.Name)
	}
	r.namePlace = n.place
	r.Name = cmp.Or(loader.NormalizeProjectName(n.text()), loader.NormalizeProjectName(path.Base(r.Dir)))
	if r.Name == "" && r.Dir != "" {
		r.refuse(object.CodeMissingField, Key{"name"}, n, "is required, because the directory's name is not usable")
	}
	if r.Name == "" {
		r.Name, r.IsUnnamed = DefaultName, true
		r.note(object.CodeRecommendation, r.Place(nil), "the project is named default, because a repository's root "+
			"has no name: add `name:` before the first deployment, as a later rename creates new volumes")
	}
	r.variables[consts.ComposeProjectName] = variable{value: r.Name}
}

// parse returns the documents of a Compose file.
func (r *reader) parse(ctx context.Context, file reference) []*yamltree.Value {
	if documents, ok := r.documents[file.name]; ok {
		return documents
	}
	r.documents[file.name] = nil
	text, err := r.readText(ctx, file.name)
	if !r.checkFile(err, file.key, file.at, file.name) || !r.spend(file.at.place, len(text)/bytesPerValue) {
		return nil
	}
	r.Files = append(r.Files, slices.Compact([]string{file.name, r.RealPath(file.name)})...)
	var problems yamltree.Problems
	if encrypted.IsEncrypted(text) {
		problems.Addf(object.CodeInvalidFile, yamltree.Start(), "a Compose file must stay readable: decrypt it, "+
			"move its secrets to .env, and run `mainstay secret encrypt` on that")
	} else if text, ok := yamltree.CheckText(text, &problems); ok {
		r.documents[file.name] = yamltree.ParseCompose(text, &problems)
		r.spend(file.at.place, int(problems.AliasBytes/bytesPerValue)) // even unused ones stay in memory
	}
	for _, problem := range problems.Finish() {
		problem.Path = r.displayPath(file.name)
		r.addProblem(problem)
	}
	return r.documents[file.name]
}

// spend counts work, and reports whether the project is still within its limit.
func (r *reader) spend(at source.Place, work int) bool {
	if r.work <= maxWork && r.work+work > maxWork {
		const text = "the project has more than %d values with its aliases, includes and extends: split it"
		r.addProblem(at.Problem(object.CodeLimitExceeded, text, maxWork))
	}
	r.work += work
	return r.work <= maxWork
}

// addProblem adds problems. Aliases and extends repeat a value, so only the first key counts for a place and a subject.
func (r *reader) addProblem(problems ...object.Problem) {
	for _, p := range problems {
		isSame := func(q object.Problem) bool {
			return q.Path == p.Path && q.Line == p.Line && q.Column == p.Column && q.Subject == p.Subject
		}
		if len(r.problems) < limits.FileProblems && !slices.ContainsFunc(r.problems, isSame) {
			r.problems = append(r.problems, p)
		}
	}
}

func problemAt(code object.ProblemCode, key Key, n *node, format string, args ...any) object.Problem {
	p := n.place.Problem(code, format, args...)
	if len(key) > 0 {
		p.Message, p.Prefixed = key.String()+": "+p.Message, true
	}
	return p
}

func (r *reader) refuse(code object.ProblemCode, key Key, n *node, format string, args ...any) {
	r.addProblem(problemAt(code, key, n, format, args...))
}

func (r *reader) note(code object.ProblemCode, at source.Place, text string) {
	r.Notes = append(r.Notes, source.Note{Problem: at.Problem(code, "%s", text), Cause: text})
}

// checkFile reports whether the file that a value names could be read.
func (r *reader) checkFile(err error, key Key, n *node, name string) bool {
	failure, ok := errors.AsType[*source.PathError](err)
	if !ok {
		r.err = cmp.Or(r.err, err)
		return err == nil
	}
	problem := problemAt(object.CodeInvalidFile, key, n, "%s", failure.Message)
	isReplaceable := slices.Contains(r.IgnoredEnvFiles, name)
	if failure.NotExist && len(n.allVariables()) == 0 {
		name = display.Printable(r.displayPath(name))
		problem = problemAt(object.CodeInvalidFile, key, n, "%s: %s", name, failure.Message)
		problem.Subject = "file " + name
	}
	switch {
	case failure.NotExist && (path.Base(name) == DotEnv || isReplaceable):
		problem.Message = fmt.Sprintf("%s: %s is not in Git: %s", key, shown(n, name), envFileRemedy)
	case failure.NotExist && slices.Contains(key, "env_file") && key[0] != ExtensionKey:
		const text = "%s: %s: there is no such file in Git: commit it, encrypted with `mainstay secret encrypt`; " +
			"or list it in .gitignore, so that the project's envFile replaces it"
		problem.Message = fmt.Sprintf(text, key, shown(n, name))
	case failure.IsUnknown:
		problem.Message += ": commit it, encrypted with `mainstay secret encrypt` if it has secrets"
	}
	r.addProblem(problem)
	return false
}
