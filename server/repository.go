package server

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/server/githost"
	"github.com/mainstay-cluster/mainstay/state"
)

// configureHostedRepository configures the cluster to host its own repository if ServeGit is set.
func (cfg *Config) configureHostedRepository() error {
	if !cfg.ServeGit {
		return nil
	}
	if cfg.Git.Repo != "" && cfg.Git.Repo != gitsync.OwnRepository {
		location, err := cfg.Git.Location()
		return cmp.Or(err, fmt.Errorf("--serve-git: the cluster hosts the repository itself, so omit --repo. "+
			"Once the server is running, push the contents of %s to the cluster", location))
	}
	cfg.Git.Repo = gitsync.OwnRepository
	return nil
}

// gitHost returns the handler that serves the cluster's own repository.
func (s *server) gitHost(toPeers http.RoundTripper) *githost.Host {
	return githost.New(githost.Config{
		Origin:       s.cfg.Git.Origin,
		Log:          s.log,
		Branch:       s.cfg.Git.Branch,
		Authenticate: s.gate.AuthenticateGit,
		ReadIndex:    s.peers.ReadIndex,
		Leader:       s.peers.Leader,
		Peers:        toPeers,
		Validate:     s.runner.ValidatePush,
		Predict:      s.runner.PredictPush,
	})
}

func (s *server) writeBuildContext(ctx context.Context, w io.Writer, since string, b *object.Build) error {
	return gitsync.WriteBuildContext(ctx, s.cfg.Git, s.store.View(), w, since, b)
}

func (s *server) loadDisabledService(
	ctx context.Context, view state.Reader, service state.Key,
) ([]object.Object, []object.Problem, error) {
	return gitsync.LoadDisabledService(ctx, s.cfg.Git, view, service)
}
