// Package preview loads one Compose project from a pull request. It puts the pull request into a tree of its own, as a
// followed submodule. So the project is confined like a followed one, and nothing else in the pull request counts.
// Start at ReadTemplate.
package preview

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/manifest/source"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// branchDir holds the files from the followed branch. It is hidden, so none of them is taken for a manifest.
const branchDir = ".branch/"

// Template is what all previews take from the followed branch.
type Template struct {
	Submodule    string            // the path of the followed submodule that has the project, or ""
	ComposeFiles []string          // paths in the cluster's repository
	EnvFile      string            // likewise
	Contents     map[string][]byte // of those files that do not come from the pull request, by path
	FindsFiles   bool              // see source.Preview
	Problems     []object.Problem
}

// ReadTemplate reads the files for an entry of spec.previews. main is the path of the project's first Compose file.
func ReadTemplate(
	ctx context.Context, branch load.Tree, cluster *object.ClusterSpec, spec object.PreviewsSpec,
	main, submodule string,
) (*Template, error) {
	repository := source.NewRepository(branch, new(filetree.DirCache))
	t := &Template{Submodule: submodule, Contents: map[string][]byte{}}
	for _, name := range filesOf(repository, cluster, spec.Project, main) {
		t.ComposeFiles = append(t.ComposeFiles, path.Join(repository.Subdir(), name))
	}
	if len(t.ComposeFiles) == 0 {
		t.ComposeFiles, t.FindsFiles = []string{main}, true
	}
	for _, name := range t.ComposeFiles {
		if submodule == "" || strings.HasPrefix(name, submodule+"/") {
			continue
		}
		if err := t.read(ctx, repository, name); err != nil {
			return nil, err
		}
	}
	t.EnvFile = path.Join(repository.Subdir(), cmp.Or(spec.EnvFile, "spec.previews.envFile"))
	if spec.EnvFile == "" {
		t.Contents[t.EnvFile] = nil
		return t, nil
	}
	return t, t.read(ctx, repository, t.EnvFile)
}

// filesOf returns the files of the project's entry in spec.compose, or nil.
func filesOf(repository *source.Repository, cluster *object.ClusterSpec, name, main string) (files []string) {
	for _, entry := range cluster.Compose {
		switch {
		case project.MainFile(repository, entry) != main:
		case entry.Name == "":
			files = entry.Files
		case composeview.ObjectName(entry.Name) == name:
			return entry.Files
		}
	}
	return files
}

func (t *Template) read(ctx context.Context, repository *source.Repository, name string) error {
	file, err := repository.Follow(ctx, name)
	if err == nil && file.Mode == filetree.ModeDir {
		err = &source.PathError{Message: "is a directory: name a file"}
	}
	if err == nil {
		t.Contents[name], err = repository.Read(ctx, file)
	}
	if failure, ok := errors.AsType[*source.PathError](err); ok {
		message := fmt.Sprintf("%s (previews read it from the cluster's branch)", failure.Message)
		t.Problems = append(t.Problems, object.Problem{Code: object.CodeInvalidFile, Path: name, Message: message})
		return nil
	}
	return err
}

// Load loads a pull request, given as the root of its repository. It decrypts only the previews' envFile. The paths in
// the Set need RepositoryPath.
func (t *Template) Load(
	ctx context.Context, loader *load.Loader, namespace string, pull load.Tree, settings source.Preview,
) (load.Set, []object.Problem, error) {
	if len(t.Problems) > 0 {
		return load.Set{}, t.Problems, nil
	}
	settings.FindsFiles = t.FindsFiles
	return loader.LoadWith(ctx, t.tree(namespace, pull), load.Options{Decrypt: true, Preview: &settings})
}

// RepositoryPath returns the path in the cluster's repository of a file that Load has read.
func (t *Template) RepositoryPath(namespace, name string) string {
	if inside, ok := strings.CutPrefix(name, namespace+"/"); ok {
		return path.Join(t.Submodule, inside)
	}
	return strings.TrimPrefix(name, branchDir)
}

// Describe returns a problem of Load with the paths that the pull request's author knows.
func Describe(namespace string, problem object.Problem) string {
	return strings.NewReplacer(namespace+"/", "", branchDir, "").Replace(problem.String())
}

// BuildTree returns the tree that has the files of a preview's builds.
func BuildTree(namespace string, pull load.Tree) load.Tree {
	return new(Template).tree(namespace, pull)
}

func (t *Template) tree(namespace string, pull load.Tree) load.Tree {
	entry := object.ComposeProjectSpec{EnvFile: branchDir + t.EnvFile}
	for _, name := range t.ComposeFiles {
		if _, isOfBranch := t.Contents[name]; isOfBranch {
			entry.Files = append(entry.Files, branchDir+name)
		} else {
			entry.Files = append(entry.Files, path.Join(namespace, strings.TrimPrefix(name, t.Submodule+"/")))
		}
	}
	settings, _ := json.Marshal(map[string]any{ // it has only texts
		"apiVersion": object.GroupVersion.String(),
		"kind":       "Cluster",
		"metadata":   map[string]string{"name": "preview"},
		"spec":       object.ClusterSpec{Follow: []string{namespace}, Compose: []object.ComposeProjectSpec{entry}},
	})
	files := map[string][]byte{source.ClusterFile: settings, namespace: nil}
	for name, content := range t.Contents {
		files[branchDir+name] = content
	}
	mount := func(context.Context, string) (load.Tree, error) { return pull, nil }
	return remote.WithMounts(withSubmodule{load.Files(files, ""), namespace}, mount)
}

// withSubmodule shows one file of a tree as a submodule.
type withSubmodule struct {
	load.Tree
	name string
}

// Whole implements load.Tree.
func (t withSubmodule) Whole() (load.Tree, string) { return t, "" }

// List implements load.Tree.
func (t withSubmodule) List(ctx context.Context, dir load.Entry) ([]load.Entry, error) {
	entries, err := t.Tree.List(ctx, dir)
	for i := range entries {
		if entries[i].Path == t.name {
			entries[i].Mode = load.ModeSubmodule
		}
	}
	return entries, err
}
