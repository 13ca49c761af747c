package project

import (
	"cmp"
	"io/fs"
	"path"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// Choice is all that decides a project, apart from the content of its files.
type Choice struct {
	File                      string // the main file, relative to the repository's root
	object.ComposeProjectSpec        // its entry in mainstay.yaml, if any

	EntryAt yamltree.Position // where that entry is
	// Enabled is a service that counts although its profile is off, as NAMESPACE/SERVICE.
	Enabled string
	// Submodule is the followed submodule that has File, or "".
	Submodule string
	Preview   *source.Preview `json:",omitempty"`
}

// ChoicesOf returns a Choice for each entry of spec.compose that starts with a main file, or else one without an entry.
func ChoicesOf(scope *source.Scope, file string) (choices []Choice) {
	plain := Choice{File: file, Enabled: scope.EnabledService, Preview: scope.Preview}
	for i, entry := range scope.Cluster.Compose {
		if MainFile(scope.Repository, entry) == file {
			chosen := plain
			chosen.ComposeProjectSpec, chosen.EntryAt = entry, scope.ComposeEntries[i]
			choices = append(choices, chosen)
		}
	}
	if len(choices) == 0 {
		choices = []Choice{plain}
	}
	if submodule := scope.Followed.Owner(file); submodule != "" {
		choices[0].Submodule, choices[0].Name = submodule, path.Base(submodule)
		if scope.Preview != nil && scope.Preview.FindsFiles {
			choices[0].Files = nil
		}
		return choices[:1]
	}
	return choices
}

// Visible returns the part of a repository that the project may read.
func (c Choice) Visible(repository *source.Repository) *source.Repository {
	if c.Submodule == "" {
		return repository.Fork()
	}
	var given []string
	for _, name := range append([]string{c.EnvFile}, c.Files...) {
		given = append(given, path.Join(repository.Subdir(), name))
	}
	return repository.Only(c.Submodule, given...)
}

// MainFile returns the path in the repository of a choice's first file, or "" if it has no valid one.
func MainFile(repository *source.Repository, choice object.ComposeProjectSpec) string {
	if len(choice.Files) == 0 || !fs.ValidPath(path.Clean(choice.Files[0])) {
		return ""
	}
	return path.Join(repository.Subdir(), choice.Files[0])
}

// chosenAt returns a value of the project's entry in mainstay.yaml.
func (r *reader) chosenAt(text string) *node {
	name := r.Repository.DisplayPath(path.Join(r.Repository.Subdir(), source.ClusterFile))
	return &node{scalar: text, place: source.Place{Path: name, Position: cmp.Or(r.choice.EntryAt, yamltree.Start())}}
}
