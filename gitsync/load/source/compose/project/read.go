package project

import (
	"context"
	"path"

	"github.com/compose-spec/compose-go/v2/dotenv"
	"github.com/compose-spec/compose-go/v2/loader"
	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/gitsync/load/source"
	"github.com/mainstay-cluster/mainstay/gitsync/load/yamltree"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// FileNames are the names of a project's main file. If a directory has several, the first counts.
var FileNames = []string{"compose.yaml", "compose.yml", "docker-compose.yml", "docker-compose.yaml"}

// Read reads the project whose main file has this path in the repository. The error may be source.Problems.
func Read(ctx context.Context, repository *source.Repository, file string) (*Project, error) {
	p := &Project{Root: repository.DisplayPath(file), Repository: repository}
	p.Dir, _ = source.Join(file, "..")
	text, _, err := p.ReadFile(ctx, file)
	if err != nil {
		return nil, err
	}
	env, _, _ := p.ReadFile(ctx, path.Join(p.Dir, ".env"))
	p.Variables, _ = dotenv.UnmarshalBytesWithLookup(env, nil)
	details := types.ConfigDetails{WorkingDir: path.Dir(file), Environment: p.Variables}
	details.ConfigFiles = []types.ConfigFile{{Filename: file, Content: text}}
	p.Project, err = loader.LoadWithContext(ctx, details, func(o *loader.Options) {
		o.SkipInclude, o.SkipExtends, o.SkipResolveEnvironment, o.SkipResolveLabels = true, true, true, true
		o.SetProjectName(path.Base(path.Join("default", p.Dir)), false)
	})
	if err != nil {
		return nil, source.Problems{p.Place(nil).Problem(object.CodeInvalidValue, "%s", err)}
	}
	p.Tree = yamltree.ParseYAML(text, new(yamltree.Problems))[0]
	return p, nil
}
