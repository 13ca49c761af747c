package server

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/node/daemon"
)

// Cleanup removes everything that the cluster in cfg.DataDir created on this host, and nothing else.
func Cleanup(ctx context.Context, cfg Config) error {
	if datadir.IsDrill(cfg.DataDir) {
		return CleanupDrill(ctx, cfg)
	}
	if _, err := os.Stat(cfg.DataDir); err == nil {
		release, err := datadir.Lock(cfg.DataDir)
		if err != nil {
			return fmt.Errorf("clean up: %w", err)
		}
		defer release()
	}
	id, err := clusterID(ctx, cfg)
	if err != nil {
		return err
	}
	return daemon.Leftovers{
		Cluster:    id,
		DataDir:    cfg.DataDir,
		DockerHost: cfg.DockerHost,
		Log:        cfg.Log,

		DeleteVolumes: cfg.DeleteVolumes,
	}.Remove(ctx)
}

// clusterID returns the id of the cluster in the data directory, or else the id that the repository declares.
func clusterID(ctx context.Context, cfg Config) (string, error) {
	if id := daemon.Cluster(cfg.DataDir); id != "" {
		return id, nil
	}
	if cfg.Git.Repo == "" {
		return "", fmt.Errorf("there is no cluster in %s: use a different --data-dir, "+
			"or pass the cluster's --repo if its data directory is lost", cfg.DataDir)
	}
	declared, err := gitsync.ReadCluster(ctx, cfg.Git)
	var empty *gitsync.EmptyError
	if err != nil && !errors.As(err, &empty) {
		return "", err
	}
	derivedID := gitsync.DerivedClusterID(cfg.Git)
	if declared == nil {
		return derivedID, nil
	}
	declared.Status.DerivedID = derivedID
	host := daemon.Config{DockerHost: cfg.DockerHost, Log: cfg.Log}
	return daemon.ChooseCluster(ctx, host, declared.ID(), declared.AlternativeID()), nil
}
