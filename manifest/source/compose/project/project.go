// Package project reads the files of a Compose project from a repository. It merges and interpolates them as Compose
// does, and remembers where each value is written. It never reads the host's files or environment. Start at Read.
package project

import (
	"context"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/manifest/clusterkey"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Project is a Compose project after overrides, includes, extends, profiles and interpolation.
//
// Services has only the enabled services. Their Environment includes env_file, and their Labels include label_file.
// A path is absolute if it names a file of the node. Any other path is clean, and relative to the repository's root.
// Only the path of a mount may begin with ~, or with .. if it leaves the repository.
// An encrypted value is a placeholder.
type Project struct {
	*types.Project
	Dir  string // the project's directory, relative to the repository's root
	Root string // the main Compose file, as problems show it
	// Tree holds the merged document, with the keys that are written and no defaults. The Text of an object is the
	// short syntax that it was written in, if any.
	Tree *yamltree.Value
	// Repository holds the files that services mount. Whatever is looked up there becomes part of the cache key.
	Repository *source.Repository

	Preview *Preview // nil unless the project is a preview

	Home      string   // the variable HOME, if it is an absolute path in plain text
	IsUnnamed bool     // its Name is DefaultName for want of another
	Files     []string // its Compose files, relative to the repository's root; the main file is first
	MainFiles []string // those that Compose would get with --file
	// Included are those of Files that belong to the project as a whole, rather than through extends.
	Included []string
	// VariableFiles are the paths of the env files that it refers to, even if they are missing or ignored by Git.
	VariableFiles []string
	// IgnoredEnvFiles are the files that it requires in an env_file, and that .gitignore keeps out of Git.
	IgnoredEnvFiles []string
	// EmptyVariables are those of its envFile that have no value.
	EmptyVariables []string
	Notes          []source.Note
	// Encrypted are the SOPS files that have been read, and Placeholders stand for their values.
	Encrypted    []source.EncryptedFile
	Placeholders encrypted.Placeholders

	submodule string // see Choice
	root      *node
	namePlace source.Place
	defined   map[source.Place]Variable
	links     map[string]string       // see RealPath
	slashed   map[string]bool         // see IsWrittenAsDirectory
	foreign   map[string]source.Place // see KeyInFile
}

// Variable is a line of .env or of an env file. Its value is secret.
type Variable struct {
	Name, Value string
	PlainFile   string // the path of its file, or "" if that is a SOPS file
}

// Key is the path of a value in a Project, such as services, web, ports, 0. A list that Compose turns into a map, such
// as environment, is addressed by name. The index of any other list is that of the Project.
type Key []string

// Child returns the key of a value below k.
func (k Key) Child(steps ...any) Key {
	child := slices.Clone(k)
	for _, step := range steps {
		child = append(child, fmt.Sprint(step))
	}
	return child
}

// String returns the key as messages show it, such as services.web.ports[0].
func (k Key) String() string {
	if k.isInFile() {
		return display.Printable(k[1])
	}
	var text strings.Builder
	for i, step := range k {
		_, err := strconv.ParseUint(step, 10, 32)
		switch {
		case err == nil && i > 0 && (i > 1 || !slices.Contains(sections, k[0])):
			text.WriteString("[" + step + "]")
		case i > 0:
			text.WriteString("." + step)
		default:
			text.WriteString(step)
		}
	}
	return display.Printable(text.String())
}

// fileMark begins the keys of KeyInFile. No key of a Compose file has it.
const fileMark = "\x00"

func (k Key) isInFile() bool { return len(k) == 2 && strings.HasPrefix(k[0], fileMark) }

// matches reports whether k has the steps of a pattern, in which * stands for any step.
func (k Key) matches(pattern string) bool {
	for _, step := range k {
		first, rest, _ := strings.Cut(pattern, ".")
		if pattern == "" || first != "*" && first != step {
			return false
		}
		pattern = rest
	}
	return pattern == ""
}

// Place returns where a key is written, or else its closest ancestor.
func (p *Project) Place(key Key) source.Place {
	if key.isInFile() {
		return p.foreign[key[0]]
	}
	if key.matches("name") && p.namePlace.Path != "" {
		return p.namePlace
	}
	if n, _ := p.root.find(key); n != p.root {
		return n.place
	}
	return source.Place{Path: p.Root, Position: yamltree.Start()}
}

// IsFromFollowed reports whether a key is written in a followed repository, rather than in the cluster's.
func (p *Project) IsFromFollowed(key Key) bool {
	return p.submodule != "" && strings.HasPrefix(p.Place(key).Path, p.Repository.DisplayPath(p.submodule)+"/")
}

// KeyInFile returns a key for a value in a mounted file, so that problems can point there.
func (p *Project) KeyInFile(name string, at source.Place) Key {
	id := fmt.Sprint(fileMark, at)
	p.foreign[id] = at
	return Key{id, name}
}

// IsSecret reports whether a value, or any value below it, comes in whole or in part from .env or an env_file.
func (p *Project) IsSecret(key Key) bool {
	n, isComplete := p.root.find(key)
	return (isComplete || len(n.fields)+len(n.items) == 0) && len(n.allVariables()) > 0
}

// VariablesOf returns the variables that a value uses, also through other variables.
func (p *Project) VariablesOf(key Key) (used []Variable) {
	if n, _ := p.root.find(key); p.IsSecret(key) {
		for _, place := range n.allVariables() {
			used = append(used, p.defined[place])
		}
	}
	return used
}

// PlainSource returns where a secret value at or below a key is written in a file that is not encrypted at all.
func (p *Project) PlainSource(key Key) (source.Place, bool) {
	n, _ := p.root.find(key)
	places := n.allVariables()
	if len(key) >= 2 && key[0] == "secrets" && p.Secrets[key[1]].File != "" {
		places = []source.Place{{Path: p.displayPath(p.Secrets[key[1]].File), Position: yamltree.Start()}}
	}
	for _, place := range places {
		if !slices.ContainsFunc(p.Encrypted, func(f source.EncryptedFile) bool { return f.Path == place.Path }) {
			return place, true
		}
	}
	return source.Place{}, false
}

// Leaves calls visit for each value of the project that has none below it, with the lines that define its variables.
func (p *Project) Leaves(visit func(key Key, place source.Place, variables []source.Place)) {
	p.root.walk(nil, func(key Key, n *node) {
		if len(n.fields)+len(n.items) == 0 && !n.isImplied {
			visit(key, n.place, n.variables)
		}
	})
}

// ReadFile returns the content of a file of the repository. If it is a SOPS file, isEncrypted is set, and the content
// is a placeholder. The error may be a *source.PathError.
func (p *Project) ReadFile(ctx context.Context, name string) (content []byte, isEncrypted bool, err error) {
	content, file, err := p.readAs(ctx, name, encrypted.Whole)
	p.addEncrypted(name, file)
	return content, file != nil, err
}

// readAs returns the content of a file with placeholders. The File is nil unless it is a SOPS file.
func (p *Project) readAs(ctx context.Context, name string, role encrypted.Role) ([]byte, *encrypted.File, error) {
	text, err := p.readText(ctx, name)
	if err != nil {
		return nil, nil, err
	}
	var problems yamltree.Problems
	text, file := encrypted.Read(p.RealPath(name), text, role, &problems)
	if len(problems.List) > 0 {
		first := problems.List[0]
		message := fmt.Sprintf("%s:%d: %s", p.displayPath(name), first.Line, first.Message)
		return nil, nil, &source.PathError{Message: message}
	}
	return text, file, nil
}

func (p *Project) readText(ctx context.Context, name string) ([]byte, error) {
	const remedy = "copy the file into the repository, and give its relative path"
	switch {
	case isHostPath(name):
		return nil, &source.PathError{Message: "is a file of the host, but only files in Git are read: " + remedy}
	case strings.HasPrefix(name+"/", "../"):
		return nil, &source.PathError{Message: "points outside the repository: " + remedy}
	}
	file, err := p.Find(ctx, name)
	if strings.HasSuffix("/"+p.RealPath(name), "/"+clusterkey.Path) {
		return nil, &source.PathError{Message: "is the cluster key, which no service may read"}
	}
	if err != nil {
		return nil, err
	}
	if file.Mode == filetree.ModeDir {
		return nil, &source.PathError{Message: "is a directory: name a file"}
	}
	return p.Repository.Read(ctx, file)
}

func (p *Project) addEncrypted(name string, file *encrypted.File) {
	if file != nil && !slices.ContainsFunc(p.Encrypted, func(f source.EncryptedFile) bool { return f.ID == file.ID }) {
		p.Encrypted = append(p.Encrypted, source.EncryptedFile{File: file, Path: p.displayPath(name)})
		maps.Copy(p.Placeholders, file.Placeholders)
	}
}

// BuildContexts returns the directories in the repository that services are built from, sorted. The root is ".".
func (p *Project) BuildContexts() (dirs []string) {
	for _, service := range p.Services {
		if service.Build != nil && fs.ValidPath(filetree.OrDot(service.Build.Context)) {
			dirs = append(dirs, filetree.OrDot(service.Build.Context))
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(dirs)))
}
