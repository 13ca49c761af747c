// Package entry establishes this process's identity as a server. It resumes the server in the data directory, joins a
// cluster, or starts a new one. Start at Config.Enter.
package entry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"time"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/server/datadir"
	"github.com/mainstay-cluster/mainstay/server/pki"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// Config holds a server's startup settings.
type Config struct {
	Git       gitsync.Config // its Repo may be "" if the cluster follows one already
	DataDir   string
	Advertise string        // host:port at which others reach this server
	Version   string        // Mainstay's version
	Schema    *state.Schema // the kinds that this server can store
	Log       *slog.Logger

	Name  string   // "" means the host name with a random suffix
	Join  []string // host:port of servers to join at the first start; if empty, a new cluster is started
	Token string   // the join token
}

func (cfg Config) pki() string { return filepath.Join(cfg.DataDir, "pki") }

// Server is this process's identity in the cluster.
type Server struct {
	datadir.Server
	Authority *pki.Authority // the cluster's CA
	Git       gitsync.Config // the repository that the cluster follows
	HadNodes  bool           // nodes may have joined the cluster before this process started
}

// Check rejects an obviously wrong --repo before anything is created. An existing cluster may start while its
// repository is missing, but a new one may not.
func (cfg Config) Check() error {
	self, err := datadir.ReadServer(cfg.DataDir)
	if cfg.Git.Repo == "" && errors.Is(err, fs.ErrNotExist) && len(cfg.Join) > 0 {
		return nil // the other servers will name it
	}
	if cfg.Git.Repo == "" && self.Name != "" && !self.Joined && len(cfg.Join) > 0 {
		return fmt.Errorf("the data directory %s holds the data of server %s, so this machine joins no other: "+
			"give an empty --data-dir, or move that one away", cfg.DataDir, self.Name)
	}
	location, err := cfg.followed(self).Location()
	if err != nil {
		return err
	}
	if self.Name != "" || len(cfg.Join) > 0 || !filepath.IsAbs(location) {
		return nil
	}
	if _, err := os.Stat(location); err != nil {
		return fmt.Errorf("--repo: there is no repository at %s", location)
	}
	return nil
}

// Enter establishes this process's identity. With a new data directory, it either starts a new cluster or joins one,
// waiting until one of its servers answers.
func (cfg Config) Enter(ctx context.Context) (*Server, error) {
	if err := cfg.checkBeginning(); err != nil {
		return nil, err
	}
	_, missing := os.Stat(cfg.pki())
	self, authority, err := cfg.enter(ctx)
	if err != nil {
		return nil, err
	}
	followed := cfg.followed(self)
	if _, err := followed.Location(); err != nil {
		return nil, err
	}
	if missing != nil && !self.Joined { // the CA was made just now, so no node can have joined
		datadir.MarkUnbegun(cfg.DataDir)
	}
	return &Server{
		Server:    self,
		Authority: authority,
		Git:       followed,
		HadNodes:  self.Joined || missing == nil && !datadir.IsUnbegun(cfg.DataDir),
	}, nil
}

// followed returns the repository to follow: the configured one, or else the one recorded when the server joined.
func (cfg Config) followed(self datadir.Server) gitsync.Config {
	git := cfg.Git
	if git.Repo == "" {
		git.Repo = self.Repo
		git.Branch = cmp.Or(git.Branch, self.Branch)
		git.Path = cmp.Or(git.Path, self.Path)
	}
	return git
}

// checkBeginning refuses to begin a new cluster with a local directory that is not a repository.
func (cfg Config) checkBeginning() error {
	self, _ := datadir.ReadServer(cfg.DataDir) // enter reports the error
	location, err := cfg.Git.Location()
	if self.Name != "" || len(cfg.Join) > 0 || err != nil || !filepath.IsAbs(location) {
		return nil
	}
	if err := gitsync.IsRepository(location); err != nil {
		return fmt.Errorf("--repo: %w", err)
	}
	return nil
}

// enter returns the server of the data directory, or else one that joins a cluster, or else the first of a new one.
func (cfg Config) enter(ctx context.Context) (datadir.Server, *pki.Authority, error) {
	self, err := datadir.ReadServer(cfg.DataDir)
	switch {
	case errors.Is(err, fs.ErrNotExist) && len(cfg.Join) > 0:
		return cfg.joinServers(ctx, "")
	case errors.Is(err, fs.ErrNotExist):
		return cfg.first()
	case err != nil:
		return self, nil, err
	case self.Restored:
		if self, err = cfg.nameRestored(); err != nil {
			return self, nil, err
		}
	case cfg.Name != "" && cfg.Name != self.Name:
		return self, nil, fmt.Errorf("--name: the data directory %s is that of server %s and cannot be given to %s: "+
			"leave out --name, or give another --data-dir", cfg.DataDir, self.Name, cfg.Name)
	}
	if self.Joined && !pki.Kept(cfg.pki()) {
		return cfg.joinServers(ctx, self.Name) // joining was interrupted
	}
	authority, err := pki.Open(cfg.pki(), time.Now)
	if err != nil {
		return self, nil, err
	}
	return self, authority, cfg.checkJoin(self, authority)
}

// first sets up the first server of a new cluster.
func (cfg Config) first() (datadir.Server, *pki.Authority, error) {
	name, err := newName(cfg.Name)
	if err != nil {
		return datadir.Server{}, nil, err
	}
	authority, err := pki.Open(cfg.pki(), time.Now)
	if err != nil {
		return datadir.Server{}, nil, err
	}
	self := datadir.Server{Name: name}
	return self, authority, self.Save(cfg.DataDir)
}

// nameRestored gives a name to the server of a restored data directory. If it is interrupted, the next start repeats
// it.
func (cfg Config) nameRestored() (datadir.Server, error) {
	self := datadir.Server{Name: datadir.UnnamedServer}
	if cfg.Name != "" {
		var err error
		if self.Name, err = newName(cfg.Name); err != nil {
			return self, err
		}
	}
	log := raftlog.Config{
		Dir:   filepath.Join(cfg.DataDir, "raft"),
		ID:    self.Name,
		Store: state.New(cfg.Schema, time.Now),
	}
	if err := raftlog.Adopt(log, cfg.Advertise); err != nil {
		return self, err
	}
	return self, self.Save(cfg.DataDir)
}
