package server

import (
	"context"
	"maps"
	"path"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/api"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/gitsync/load"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/server/duties"
	"github.com/mainstay-cluster/mainstay/simulate"
)

// plan returns what the uploaded manifests would do to this cluster. It runs the same code as a commit, but on a fork
// of the store.
func (s *server) plan(ctx context.Context, req api.PlanRequest) (any, error) {
	if err := s.ready(); err != nil {
		return nil, apierrors.NewServiceUnavailable(err.Error())
	}
	dir := req.Path
	if dir == "" {
		dir = s.cfg.Git.Path
	}
	// Each request gets its own Loader. A shared one caches the repository's files, so its timing would reveal a
	// correct guess of a Secret's value.
	loader := load.Loader{Program: s.cfg.Program}
	set, problems, err := loader.Load(ctx, uploaded(req, dir))
	if err != nil {
		return nil, err
	}
	if len(problems) > 0 {
		return plan.Report{Problems: problems}, nil
	}
	desired := gitsync.Desired(set)
	for i := range desired {
		desired[i].NotCompared = desired[i].Kind.Redact != nil // a comparison would tell the caller secret values
	}
	commit := simulate.Commit{Deletes: req.Deletes, Unrelated: req.Unrelated}
	return simulate.Run(ctx, s.store.View(), duties.Simulated(), desired, commit)
}

// uploaded returns the file tree of a request. Paths in reported problems start with prefix.
func uploaded(req api.PlanRequest, prefix string) load.Tree {
	if len(req.Sources) == 0 {
		return load.Files(req.Files, prefix)
	}
	files := maps.Clone(req.Sources)
	for name, text := range req.Files {
		files[path.Join(req.Below, name)] = text
	}
	return load.FilesBelow(files, req.Below, prefix)
}
