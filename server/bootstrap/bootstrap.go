// Package bootstrap establishes this process's identity as a server. It resumes the server in the data directory, joins
// a cluster, or starts a new one. Start at Config.Bootstrap.
package bootstrap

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
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/pki"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/raftlog"
)

// Config holds a server's startup settings.
type Config struct {
	Git       gitsync.Config // its Repo may be "" if the cluster already has a repository
	DataDir   string
	Advertise string        // host:port at which others reach this server
	Version   string        // Mainstay's version
	Schema    *state.Schema // the kinds that this server can store
	Log       *slog.Logger
	Key       *agekey.Key // encrypts the data directory; may be nil

	Name  string        // "" means the host name with a random suffix
	Join  []string      // host:port of servers to join at the first start; if empty, a new cluster is started
	Token redact.Secret // the join token
}

func (cfg Config) pkiDir() pki.Dir {
	return pki.Dir{Path: filepath.Join(cfg.DataDir, "pki"), Key: cfg.Key}
}

// Server is this process's identity in the cluster.
type Server struct {
	datadir.Server
	CA       *pki.CA        // the cluster's CA
	Git      gitsync.Config // the repository that the cluster follows
	HadNodes bool           // nodes may have joined the cluster before this process started

	OldStoresErr error // why a store that was reset is not encrypted for the key
}

// Check rejects an obviously wrong --repo before anything is created. An existing cluster may start while its
// repository is missing, but a new one may not.
func (cfg Config) Check() error {
	self, err := datadir.ReadServer(cfg.DataDir)
	if cfg.Git.Repo == "" && errors.Is(err, fs.ErrNotExist) && len(cfg.Join) > 0 {
		return nil // the other servers will supply the repository
	}
	if cfg.Git.Repo == "" && self.Name != "" && !self.Joined && len(cfg.Join) > 0 {
		return fmt.Errorf("the data directory %s belongs to server %s, which cannot join another cluster: "+
			"use an empty --data-dir, or run `mainstay reset --identity`", cfg.DataDir, self.Name)
	}
	location, err := cfg.gitConfig(self).Location()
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

// Bootstrap establishes this process's identity. With a new data directory, it either starts a new cluster or joins
// one, waiting until one of its servers responds.
func (cfg Config) Bootstrap(ctx context.Context) (*Server, error) {
	if err := cfg.checkNewClusterRepo(); err != nil {
		return nil, err
	}
	_, pkiStatErr := os.Stat(cfg.pkiDir().Path)
	self, ca, err := cfg.loadOrCreateIdentity(ctx)
	if err != nil {
		return nil, err
	}
	gitConfig := cfg.gitConfig(self)
	if _, err := gitConfig.Location(); err != nil {
		return nil, err
	}
	if pkiStatErr != nil && !self.Joined { // the CA was created just now, so no node can have joined
		datadir.MarkUninitialized(cfg.DataDir)
	}
	if err := cfg.encryptDataDir(ca); err != nil {
		return nil, err
	}
	return &Server{
		Server:   self,
		CA:       ca,
		Git:      gitConfig,
		HadNodes: self.Joined || pkiStatErr == nil && !datadir.IsUninitialized(cfg.DataDir),

		OldStoresErr: cfg.encryptOldStores(),
	}, nil
}

// gitConfig returns the configured repository, or else the repository that was recorded when the server joined.
func (cfg Config) gitConfig(self datadir.Server) gitsync.Config {
	git := cfg.Git
	if git.Repo == "" {
		git.Repo = self.Repo
		git.Branch = cmp.Or(git.Branch, self.Branch)
		git.Path = cmp.Or(git.Path, self.Path)
	}
	return git
}

// checkNewClusterRepo rejects a new cluster whose --repo is a local directory that is not a repository.
func (cfg Config) checkNewClusterRepo() error {
	self, _ := datadir.ReadServer(cfg.DataDir) // loadOrCreateIdentity reports the error
	location, err := cfg.Git.Location()
	if self.Name != "" || len(cfg.Join) > 0 || err != nil || !filepath.IsAbs(location) {
		return nil
	}
	if err := gitsync.IsRepository(location); err != nil {
		return fmt.Errorf("--repo: %w", err)
	}
	return nil
}

// loadOrCreateIdentity loads the server's identity from the data directory. If the directory has no identity, it joins
// a cluster or creates the first server of a new cluster.
func (cfg Config) loadOrCreateIdentity(ctx context.Context) (datadir.Server, *pki.CA, error) {
	self, err := datadir.ReadServer(cfg.DataDir)
	switch {
	case errors.Is(err, fs.ErrNotExist) && len(cfg.Join) > 0:
		return cfg.joinServers(ctx, "")
	case errors.Is(err, fs.ErrNotExist):
		return cfg.createFirstServer()
	case err != nil:
		return self, nil, err
	case self.Restored, self.RestoredEncrypted:
		if self, err = cfg.nameRestored(self); err != nil {
			return self, nil, err
		}
	case cfg.Name != "" && cfg.Name != self.Name:
		return self, nil, fmt.Errorf("--name: the data directory %s belongs to server %s and cannot be used by %s: "+
			"omit --name, or use a different --data-dir", cfg.DataDir, self.Name, cfg.Name)
	}
	if self.Joined && !pki.Exists(cfg.pkiDir().Path) {
		return cfg.joinServers(ctx, self.Name) // joining was interrupted
	}
	ca, err := cfg.pkiDir().Open(time.Now)
	if err != nil {
		return self, nil, err
	}
	return self, ca, cfg.checkJoin(self, ca)
}

// createFirstServer sets up the first server of a new cluster.
func (cfg Config) createFirstServer() (datadir.Server, *pki.CA, error) {
	name, err := newName(cfg.Name)
	if err != nil {
		return datadir.Server{}, nil, err
	}
	ca, err := cfg.pkiDir().Open(time.Now)
	if err != nil {
		return datadir.Server{}, nil, err
	}
	self := datadir.Server{Name: name}
	return self, ca, self.Save(cfg.DataDir)
}

// nameRestored gives a name to the server of a restored data directory. After an interruption, it is called again at
// the next start.
func (cfg Config) nameRestored(restored datadir.Server) (datadir.Server, error) {
	self := datadir.Server{Name: datadir.UnnamedServer}
	if cfg.Name != "" {
		var err error
		if self.Name, err = newName(cfg.Name); err != nil {
			return self, err
		}
	}
	raftConfig := raftlog.Config{
		Dir:   filepath.Join(cfg.DataDir, "raft"),
		ID:    self.Name,
		Store: state.New(cfg.Schema, time.Now),
	}
	if restored.RestoredEncrypted { // A plain log must stay plain until the CA is encrypted; see encryptDataDir.
		raftConfig.Key = cfg.Key
	}
	if err := raftlog.Adopt(raftConfig, cfg.Advertise); err != nil {
		return self, err
	}
	return self, self.Save(cfg.DataDir)
}
