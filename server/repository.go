package server

import (
	"cmp"
	"fmt"
	"net/http"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/server/githost"
)

// keepRepository configures the cluster to host its own repository if ServeGit is set.
func (cfg *Config) keepRepository() error {
	if !cfg.ServeGit {
		return nil
	}
	if cfg.Git.Repo != "" && cfg.Git.Repo != gitsync.Own {
		location, err := cfg.Git.Location()
		return cmp.Or(err, fmt.Errorf("--serve-git: the cluster keeps the repository itself, so leave out --repo. "+
			"Once it runs, push to it what is in %s", location))
	}
	cfg.Git.Repo = gitsync.Own
	return nil
}

// gitHost returns the handler that serves the cluster's own repository.
func (s *server) gitHost(toPeers http.RoundTripper) *githost.Host {
	return githost.New(githost.Config{
		Origin:   s.cfg.Git.Origin,
		Log:      s.log,
		Branch:   s.cfg.Git.Branch,
		Holder:   s.gate.Holder,
		Current:  s.peers.ReadIndex,
		Leader:   s.peers.Leader,
		Peers:    toPeers,
		Judge:    s.duties.Judge,
		Foretell: s.duties.Foretell,
	})
}
