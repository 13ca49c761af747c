// Package projecttest reads Compose projects from maps of files, for tests.
package projecttest

import (
	"maps"
	"path"
	"slices"
	"testing"

	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// Read returns the project in files, which are given by their paths, such as shop/compose.yaml. If there are several
// projects, it returns the one with the shortest path.
func Read(t testing.TB, files map[string]string) *project.Project {
	t.Helper()
	p, err := TryRead(t, files)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

// TryRead is like Read for a project that may be invalid.
func TryRead(t testing.TB, files map[string]string) (*project.Project, error) {
	main := ""
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if slices.Contains(project.FileNames, path.Base(name)) && (main == "" || len(name) < len(main)) {
			main = name
		}
	}
	return ReadFile(t, files, main)
}

// ReadFile is like TryRead for the project with this main file.
func ReadFile(t testing.TB, files map[string]string, main string) (*project.Project, error) {
	content := map[string][]byte{}
	for name, text := range files {
		content[name] = []byte(text)
	}
	repository := source.NewRepository(filetree.Files(content, ""), new(filetree.DirCache))
	return project.Read(t.Context(), repository, main)
}
