package server

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"

	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/restic"
	"github.com/mainstay-cluster/mainstay/node/daemon"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/server/drill"
)

// Drill rehearses the recovery of a cluster on this host, and then deletes all that it has created. It returns a report
// once the drill has begun, even with an error or after ctx is done.
func Drill(ctx context.Context, cfg Config, progress io.Writer) (*drill.Report, error) {
	d := drill.New(progress)
	declared, err := checkDrill(ctx, cfg)
	if err != nil {
		return nil, err
	}
	release, err := datadir.Lock(cfg.DataDir)
	if err != nil {
		return nil, err
	}
	defer release()
	if err := datadir.MarkDrill(cfg.DataDir); err != nil {
		return nil, err
	}
	report, err := runDrill(ctx, cfg, d, declared)
	d.Printf("deleting the drill's containers and data")
	return report, errors.Join(err, deleteDrill(context.WithoutCancel(ctx), cfg))
}

// checkDrill checks that this host can run a drill. It returns the Cluster that the repository declares, or nil.
func checkDrill(ctx context.Context, cfg Config) (*object.Cluster, error) {
	if cfg.ServeGit || cfg.Git.Repo == "" {
		return nil, errors.New("a drill needs the repository or a clone of it: set --repo, and omit --serve-git")
	}
	if err := datadir.CheckUnused(cfg.DataDir); err != nil {
		return nil, err
	}
	other, err := engine.AnyCluster(ctx, cfg.DockerHost)
	if err != nil {
		return nil, err
	}
	if other != "" {
		const format = "the Docker Engine has containers of cluster %s: run the drill on a spare machine"
		return nil, fmt.Errorf(format, other)
	}
	declared, err := gitsync.ReadCluster(ctx, cfg.Git)
	switch {
	case err != nil || declared == nil || declared.Spec.Backups == nil:
		return declared, err
	case cfg.Key == nil:
		return nil, errors.New("the backups cannot be read without the cluster's key: set --key-file")
	case !restic.Available():
		return nil, errors.New("the backups cannot be read without restic: install it")
	}
	return declared, nil
}

// forDrill returns only the settings that a drill needs. So it is safe to start a drill with the real cluster's.
func (cfg Config) forDrill() Config {
	return Config{
		Git:            cfg.Git,
		DataDir:        cfg.DataDir,
		Listen:         "127.0.0.1:0", // no other host may join
		Version:        cfg.Version,
		Program:        cfg.Program,
		Log:            cfg.Log,
		Key:            cfg.Key,
		Minimum:        cfg.Minimum,
		DockerHost:     cfg.DockerHost,
		NodeName:       cfg.NodeName,
		RegistryConfig: cfg.RegistryConfig,
		Eviction:       cfg.Eviction,
		Limits:         cfg.Limits,
		isDrill:        true,
		hooks:          cfg.hooks,
	}
}

// runDrill runs a server and its node until the drill has its result.
func runDrill(
	ctx context.Context, cfg Config, d *drill.Drill, declared *object.Cluster,
) (report *drill.Report, err error) {
	cfg = cfg.forDrill()
	cfg.Git.Rewrite = d.Rewrite
	if declared != nil {
		declared = declared.DeepCopy()
		declared.Spec = drill.ClusterSpec(declared.Spec)
	}
	// With an id of its own, no real cluster adopts the drill's containers, and its cleanup touches no others.
	id := "drill-" + strings.ToLower(rand.Text()[:10])
	listener, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return nil, fmt.Errorf("serve the API: %w", err)
	}
	defer listener.Close()
	s, err := newServer(ctx, cfg, listener)
	if err != nil {
		return nil, err
	}
	defer s.raft.Close()
	s.lead = func(ctx context.Context) error { return s.runner.RunDrill(ctx, id, declared) }
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	watch := func(ctx context.Context) (err error) {
		defer stop()
		report, err = d.Watch(ctx, s.store, s.health)
		return err
	}
	err = s.run(ctx, listener, append(s.addLocalNode(), watch)...)
	return report, err
}

// deleteDrill deletes a drill's containers, volumes and files. The caller must hold the data directory's lock.
func deleteDrill(ctx context.Context, cfg Config) (err error) {
	leftovers := daemon.Leftovers{
		Cluster:       daemon.Cluster(cfg.DataDir),
		DataDir:       cfg.DataDir,
		DockerHost:    cfg.DockerHost,
		Log:           cfg.Log,
		DeleteVolumes: true,
		IsDrill:       true,
	}
	if leftovers.Cluster != "" { // otherwise the node has never started
		err = leftovers.Remove(ctx)
	}
	if err == nil {
		err = datadir.DeleteDrill(cfg.DataDir)
	}
	if err != nil {
		return fmt.Errorf("delete the drill: %w: retry with `mainstay cleanup --data-dir %s`", err, cfg.DataDir)
	}
	return nil
}

// CleanupDrill deletes what a killed drill has left. It never touches a real cluster.
func CleanupDrill(ctx context.Context, cfg Config) error {
	if !datadir.IsDrill(cfg.DataDir) {
		return fmt.Errorf("there is no drill in %s: check --data-dir", cfg.DataDir)
	}
	release, err := datadir.LockAny(cfg.DataDir)
	if err != nil {
		return fmt.Errorf("clean up: %w", err)
	}
	defer release()
	return deleteDrill(ctx, cfg)
}
