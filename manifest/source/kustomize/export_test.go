package kustomize

import (
	"testing"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/kustomize/library"
)

const SmallBuild = smallBuild

// BuildDir returns what the library builds from the files that the kustomization in a directory uses.
func BuildDir(t *testing.T, files map[string][]byte, name string) ([][]byte, error) {
	tree := source.NewRepository(filetree.Files(files, ""), new(filetree.DirCache))
	r := new(Source).newRepository(&source.Scope{Repository: tree}, tree)
	dir, err := r.find(t.Context(), "", name)
	if err != nil {
		t.Fatal(err)
	}
	app, err := r.layer(t.Context(), dir, "")
	if err != nil {
		t.Fatal(err)
	}
	b := r.newBuild(app)
	if err := r.readAll(t.Context(), b); err != nil || len(b.problems) > 0 {
		t.Fatal(b.problems, err)
	}
	return library.Build(library.Task{Files: b.texts, Dir: name, OwnSchema: b.hasOwnSchema})
}

// ParseProblems returns the problems of a kustomization file.
func ParseProblems(data []byte) []object.Problem {
	if k := parseKustomization(data); k != nil {
		return k.problems
	}
	return nil
}
