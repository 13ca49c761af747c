package server

import (
	"cmp"
	"context"
	"maps"
	"path"
	"slices"
	"strings"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/mainstay-cluster/mainstay/apiserver"
	"github.com/mainstay-cluster/mainstay/cluster/upgrade"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/manifest/filetree"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/manifest/remote"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/plan/effect"
	"github.com/mainstay-cluster/mainstay/plan/exposure"
	"github.com/mainstay-cluster/mainstay/plan/simulate"
	"github.com/mainstay-cluster/mainstay/server/leader"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// plan returns what the uploaded manifests would do to this cluster. It runs the same code as a commit, but on a fork
// of the store.
func (s *server) plan(ctx context.Context, req apiserver.PlanRequest) (any, error) {
	if err := s.ready(); err != nil {
		return nil, apierrors.NewServiceUnavailable(err.Error())
	}
	dir := cmp.Or(req.Path, s.cfg.Git.Path)
	// Each request gets its own Loader. A shared Loader would cache the repository's files, so its timing would reveal
	// a correct guess of a Secret's value.
	view := s.store.View()
	inputs := s.cfg.Git.ProposalInputs(view, gitsync.Anyone, s.cfg.minimum.Network())
	next := gitsync.Next{Tree: remote.WithFetcher(uploadedTree(req, dir), inputs), Accepted: req.AcceptUpgrade}
	next.Contexts, next.Omitted = req.Contexts, stillMissing(view, req)
	set, desired, problems, err := gitsync.LoadNext(ctx, s.cfg.newLoader(), next, view)
	if err != nil {
		return nil, err
	}
	if len(problems) > 0 {
		return effect.Report{Problems: problems}, nil
	}
	notes := exposure.Notes(desired, set.Deferrals, view)
	notes = append(notes, upgrade.Notes(set.Deferrals, tables.Cluster(view))...)
	plan.MaskSecrets(desired, req.ChangedSecrets, view)
	desired = plan.KeepUnrendered(desired, gitsync.PlanRules, view)
	plan.MaskEncrypted(desired, gitsync.PlanRules, view)
	commit := simulate.Commit{Deletes: req.Deletes, Transfers: req.Transfers, Unrelated: req.Unrelated}
	commit.Intent = req.Intent
	report, err := simulate.Run(ctx, view, leader.MeasuredSimulation(&s.usage), desired, commit)
	// A client cannot compute the notes of the server's policies.
	report.Notes = slices.Concat(report.Notes, notes, gitsync.Violations(set.Notes))
	return report, err
}

// stillMissing returns the missing projects of which a request has no file.
func stillMissing(view state.Reader, req apiserver.PlanRequest) []string {
	running, names := &tables.LatestRevision(view).Spec, slices.Collect(maps.Keys(req.Sources))
	for name := range req.Files {
		names = append(names, path.Join(req.Below, name))
	}
	return slices.DeleteFunc(running.MissingProjects(), func(project string) bool {
		dir := running.Pin(project).Path + "/"
		return slices.ContainsFunc(names, func(name string) bool { return strings.HasPrefix(name, dir) })
	})
}

// uploadedTree returns the file tree of a request. Paths in reported problems start with prefix.
func uploadedTree(req apiserver.PlanRequest, prefix string) load.Tree {
	if len(req.Sources) == 0 {
		return load.Files(req.Files, prefix)
	}
	files := maps.Clone(req.Sources)
	for name, text := range req.Files {
		files[path.Join(req.Below, name)] = text
	}
	return filetree.WithModes(files, filetree.Modes{Executables: req.Executables, Links: req.Links}, req.Below, prefix)
}
