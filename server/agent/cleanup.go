package agent

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/mainstay-cluster/mainstay/node/announce"
	"github.com/mainstay-cluster/mainstay/node/dns"
	"github.com/mainstay-cluster/mainstay/node/docker"
	"github.com/mainstay-cluster/mainstay/node/policy"
	"github.com/mainstay-cluster/mainstay/node/proxy"
	"github.com/mainstay-cluster/mainstay/server/datadir"
)

// Leftovers identifies the resources that a cluster created on this machine.
type Leftovers struct {
	Cluster    string // the cluster's id
	DataDir    string
	DockerHost string // as in Config
	Log        *slog.Logger
	// DeleteVolumes makes Remove delete persistent volumes, too.
	DeleteVolumes bool
}

// Remove removes the cluster's containers, networks and firewall rules from this machine, and nothing else. It logs the
// persistent volumes, and keeps them unless DeleteVolumes is set. The caller must hold the data directory's lock.
func (l Leftovers) Remove(ctx context.Context) error {
	rt, err := docker.New(docker.Config{
		Cluster: l.Cluster,
		Host:    l.DockerHost,
		DataDir: filepath.Join(l.DataDir, "node"),
		Log:     l.Log,
	})
	if err != nil {
		return fmt.Errorf("reach the Docker Engine: %w", err)
	}
	defer rt.Close()
	err = errors.Join(
		rt.Cleanup(ctx),
		l.volumes(ctx, rt),
		proxy.Cleanup(ctx, l.Cluster),
		announce.Cleanup(l.Cluster),
		policy.New(policy.Config{Cluster: l.Cluster, Log: l.Log}).Cleanup(ctx),
		dns.NewStandby(l.Cluster, "", l.Log).Cleanup(ctx),
	)
	if err != nil {
		return fmt.Errorf("clean up after cluster %s: %w", l.Cluster, err)
	}
	l.Log.Info("removed all that the cluster made on this machine", "cluster", l.Cluster)
	return nil
}

// volumes deletes the cluster's volumes, or says which ones stay and where.
func (l Leftovers) volumes(ctx context.Context, rt *docker.Runtime) error {
	volumes, err := rt.Volumes(ctx)
	errs := []error{err}
	for i := range volumes {
		v := &volumes[i]
		claim := "none"
		if ref := v.Spec.ClaimRef; ref != nil {
			claim = ref.Namespace + "/" + ref.Name
		}
		attrs := []any{"claim", claim, "capacity", v.Spec.Capacity.Storage().String(), "volume", v.Name}
		if !l.DeleteVolumes {
			l.Log.Warn("a volume stays, with its data", attrs...)
		} else if err := rt.EraseVolume(ctx, v.Name); err != nil {
			errs = append(errs, err)
		} else {
			l.Log.Info("deleted a volume and its data", attrs...)
		}
	}
	if len(volumes) > 0 && !l.DeleteVolumes {
		l.Log.Warn("the cluster adopts these volumes again when this machine joins it with the same data directory; "+
			"if you need none of them, delete the directory", "directory", rt.VolumesDir())
	}
	_ = os.Remove(rt.VolumesDir()) // both calls fail, as intended, if a volume remains
	_ = os.Remove(filepath.Dir(rt.VolumesDir()))
	return errors.Join(errs...)
}

// Cleanup removes the cluster's resources and the node's identity from this machine. The machine may then join any
// cluster, under any name. Persistent volumes are kept unless cfg.DeleteVolumes is set.
func Cleanup(ctx context.Context, cfg Config) error {
	if _, err := os.Stat(filepath.Join(cfg.DataDir, identityDir)); err != nil {
		return fmt.Errorf("no agent has joined a cluster with the data directory %s: "+
			"give another --data-dir, or, on a machine where the cluster was started, use mainstay up --cleanup",
			cfg.DataDir)
	}
	release, err := datadir.Lock(cfg.DataDir)
	if err != nil {
		return fmt.Errorf("clean up: %w", err)
	}
	defer release()
	id := Cluster(cfg.DataDir)
	if id == "" {
		return fmt.Errorf("there is no cluster in %s: give another --data-dir", cfg.DataDir)
	}
	left := Leftovers{
		Cluster:    id,
		DataDir:    cfg.DataDir,
		DockerHost: cfg.DockerHost,
		Log:        cfg.Log,

		DeleteVolumes: cfg.DeleteVolumes,
	}
	if err := left.Remove(ctx); err != nil {
		return err
	}
	if err := removeExcept(filepath.Join(cfg.DataDir, "node"), docker.VolumesDir); err != nil {
		return fmt.Errorf("remove what the agent kept: %w", err)
	}
	// Remove the identity last: an interrupted cleanup cannot be retried without it.
	for _, name := range []string{nodeFile, serversFile, clusterFile, "lock", identityDir} {
		if err := os.RemoveAll(filepath.Join(cfg.DataDir, name)); err != nil {
			return fmt.Errorf("remove what the agent kept: %w", err)
		}
	}
	_ = os.Remove(cfg.DataDir) // fails, as intended, if the directory is not empty
	return nil
}

// removeExcept removes every entry of dir except kept, and then dir itself if it is empty.
func removeExcept(dir, kept string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if entry.Name() == kept {
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, entry.Name())); err != nil {
			return err
		}
	}
	_ = os.Remove(dir) // fails, as intended, if something was kept
	return nil
}
