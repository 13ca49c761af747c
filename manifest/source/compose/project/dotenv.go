package project

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/lists"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
)

// DotEnv is the name of the file that Compose takes variables from.
const DotEnv = ".env"

// envFileRemedy never advises committing an ignored file: it has passwords, and Git would overwrite colleagues' copies.
const envFileRemedy = "leave it to the developers, and give the project an envFile under spec.compose in " +
	source.ClusterFile + "; `mainstay init` creates that file"

// chosenEnvFile returns the path in the repository of the project's envFile, or "".
func (r *reader) chosenEnvFile() string {
	if r.choice.EnvFile == "" {
		return ""
	}
	return path.Join(r.Repository.Subdir(), r.choice.EnvFile)
}

func (r *reader) isOwnDotEnv(name string) bool { return name == path.Join(r.Dir, DotEnv) }

// replaceDotEnv returns the project's envFile if name is its .env, and otherwise name.
func (r *reader) replaceDotEnv(name string) string {
	if !r.isOwnDotEnv(name) {
		return name
	}
	r.draft.addDotEnv(name)
	return cmp.Or(r.chosenEnvFile(), name)
}

// replaceMissingDotEnv is like replaceDotEnv for the .env of another directory, which is replaced only if Git lacks it.
func (r *reader) replaceMissingDotEnv(ctx context.Context, name string) string {
	if path.Base(name) != DotEnv || !fs.ValidPath(name) {
		return name
	}
	if _, err := r.Find(ctx, name); !isNotExist(err) {
		return name
	}
	r.draft.addDotEnv(name)
	return cmp.Or(r.chosenEnvFile(), name)
}

// replaceIgnored returns the project's envFile in place of a required env_file that .gitignore keeps out of Git. A file
// that is merely missing is not replaced: a typo or a deletion must not hand a service all secrets (P11).
func (r *reader) replaceIgnored(ctx context.Context, name string, at *node) string {
	if !fs.ValidPath(name) || name == r.chosenEnvFile() {
		return name
	}
	if _, err := r.Find(ctx, name); !isNotExist(err) {
		return name
	}
	isIgnored, err := r.Repository.IsGitIgnored(ctx, name)
	if !isIgnored {
		r.err = cmp.Or(r.err, err)
		return name
	}
	r.draft.addDotEnv(name)
	r.IgnoredEnvFiles = lists.AppendNew(r.IgnoredEnvFiles, name)
	if r.choice.EnvFile == "" {
		return name
	}
	const text = "env_file: Git ignores %s, so all variables of the project's envFile are used instead"
	r.note(object.CodeSubstituted, at.place, fmt.Sprintf(text, shown(at, r.displayPath(name))))
	return r.chosenEnvFile()
}

// newScope adds the variables of a directory's .env to those that are not set yet.
func (r *reader) newScope(ctx context.Context, dir string, vars variables) scope {
	name := path.Join(dir, DotEnv)
	if r.choice.EnvFile != "" && r.isOwnDotEnv(name) {
		return r.newChosenScope(ctx, vars)
	}
	entry, err := r.Find(ctx, name)
	s := scope{dir: dir, variables: vars, envFile: r.displayPath(name)}
	switch {
	case !isNotExist(err) && entry.Mode != filetree.ModeDir && entry.Mode != filetree.ModeIgnored:
		own, at := variables{}, &node{place: source.StartOf(s.envFile)}
		r.checkFile(r.readEnvFile(ctx, envFile{name: name, into: own, outer: vars}), nil, at, name)
		addMissing(vars, own)
	case r.choice.EnvFile != "": // an included project inherits those variables
		s.envFile = r.displayPath(r.chosenEnvFile())
	case entry.Mode == filetree.ModeIgnored:
		s.isIgnored = true
		r.VariableFiles = append(r.VariableFiles, name)
	}
	return s
}

// newChosenScope is newScope for a project with an envFile. It never falls back to .env.
func (r *reader) newChosenScope(ctx context.Context, vars variables) scope {
	name, own := r.chosenEnvFile(), variables{}
	err := r.readEnvFile(ctx, envFile{name: name, into: own, outer: vars})
	if isNotExist(err) {
		const text = "is not in Git: commit it, encrypted, or create it with `mainstay init`"
		err = &source.PathError{Message: text, NotExist: true}
		r.lacksEnvFile = true
	}
	r.checkFile(err, Key{"spec", "compose", "envFile"}, r.chosenAt(r.choice.EnvFile), name)
	r.noteEmptyVariables(own)
	addMissing(vars, own)
	return scope{dir: r.Dir, variables: vars, envFile: r.displayPath(name)}
}

// noteEmptyVariables names the variables of an envFile that nobody has filled in.
func (r *reader) noteEmptyVariables(all variables) {
	r.EmptyVariables = slices.DeleteFunc(slices.Sorted(maps.Keys(all)), func(name string) bool {
		return all[name].value != ""
	})
	if len(r.EmptyVariables) == 0 {
		return
	}
	const text = "has no value for %s: run `mainstay secret edit %s`, and set each, or delete its line"
	at := all[r.EmptyVariables[0]].places[0]
	r.note(object.CodeSuspiciousValue, at, fmt.Sprintf(text, display.FirstFew(r.EmptyVariables), at.Path))
}

// noteIgnoredEnvFile notes a .env that Git ignores, unless the project has its variables from another file.
func (r *reader) noteIgnoredEnvFile(s scope) {
	if s.isIgnored && (s.dir != r.Dir || len(s.variables) == 0) {
		const text = "is ignored by Git, so its variables do not count: " + envFileRemedy
		r.note(object.CodeSkipped, source.StartOf(s.envFile), text)
	}
}

// placeForVariables says where to set a variable: in file, unless that is in a followed repository, which can keep no
// secret.
func (r *reader) placeForVariables(file string) string {
	if r.choice.Submodule == "" || r.choice.EnvFile != "" {
		return file
	}
	return "an envFile that you add under spec.compose in the cluster's " + source.ClusterFile
}
