package daemon

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/mainstay-cluster/mainstay/internal/datadir"
	"github.com/mainstay-cluster/mainstay/internal/restic"
	"github.com/mainstay-cluster/mainstay/node"
	"github.com/mainstay-cluster/mainstay/node/docker"
	"github.com/mainstay-cluster/mainstay/node/logarchive"
	"github.com/mainstay-cluster/mainstay/node/network/announce"
	"github.com/mainstay-cluster/mainstay/node/network/dns"
	"github.com/mainstay-cluster/mainstay/node/network/hold"
	"github.com/mainstay-cluster/mainstay/node/network/ipv6ports"
	"github.com/mainstay-cluster/mainstay/node/network/podnet"
	"github.com/mainstay-cluster/mainstay/node/network/policy"
	"github.com/mainstay-cluster/mainstay/node/network/servicenat"
	"github.com/mainstay-cluster/mainstay/node/network/staleips"
	"github.com/mainstay-cluster/mainstay/node/network/wireguard"
)

// Leftovers identifies the resources that a cluster created on this host.
type Leftovers struct {
	Cluster    string // the cluster's id
	DataDir    string
	DockerHost string // as in Config
	Log        *slog.Logger
	// DeleteVolumes makes Remove delete persistent volumes, too.
	DeleteVolumes bool
	// IsDrill says that the Pods work on copies, and so need no time to save their data. Built images go too.
	IsDrill bool
}

// Remove removes the cluster's containers, networks, firewall rules and DNS server from this host, and nothing else. It
// logs the persistent volumes, and keeps them unless DeleteVolumes is set. The caller must hold the data directory's
// lock.
func (l Leftovers) Remove(ctx context.Context) error {
	rt, err := docker.New(docker.Config{
		Cluster: l.Cluster,
		Host:    l.DockerHost,
		DataDir: filepath.Join(l.DataDir, "node"),
		Log:     l.Log,
	})
	if err != nil {
		return fmt.Errorf("connect to the Docker Engine: %w", err)
	}
	defer rt.Close()
	restic.Cleanup()
	if err := l.stopPods(ctx, rt); err != nil {
		return fmt.Errorf("stop the Pods of cluster %s: %w", l.Cluster, err)
	}
	err = errors.Join(
		dns.StopFallback(ctx, l.Cluster), // only now, because Pods resolve names while they stop
		l.stopPods(ctx, rt),              // the fallback restarts a container that its hook has ended
		rt.Cleanup(ctx),
		l.cleanUpImages(ctx, rt),
		wireguard.Cleanup(podnet.WireGuardDevice(l.Cluster), wireGuardDir(filepath.Join(l.DataDir, "node"))),
		os.RemoveAll(filepath.Join(l.DataDir, "node", logarchive.Dir)),
		os.RemoveAll(filepath.Join(l.DataDir, "node", logarchive.BuildsDir)),
		l.cleanUpVolumes(ctx, rt),
		node.ForgetRanges(filepath.Join(l.DataDir, "node")),
		servicenat.Cleanup(ctx, l.Cluster),
		staleips.Cleanup(ctx, l.Cluster),
		hold.Cleanup(ctx, l.Cluster),
		announce.Cleanup(l.Cluster),
		ipv6ports.Cleanup(l.Cluster),
		policy.New(policy.Config{Cluster: l.Cluster, Log: l.Log}).Cleanup(ctx),
		dns.NewStandby(l.Cluster, "", l.Log).Cleanup(ctx),
	)
	if err != nil {
		return fmt.Errorf("clean up after cluster %s: %w", l.Cluster, err)
	}
	l.Log.Info("removed the cluster's resources from this host", "cluster", l.Cluster)
	return nil
}

// cleanUpImages removes what a drill has built. A real cluster's images stay, because this host may have the only copy.
func (l Leftovers) cleanUpImages(ctx context.Context, rt *docker.Runtime) error {
	if !l.IsDrill {
		return nil
	}
	return rt.RemoveBuiltImages(ctx)
}

func (l Leftovers) stopPods(ctx context.Context, rt *docker.Runtime) error {
	if l.IsDrill {
		return nil
	}
	return node.StopPodsWithoutAgent(ctx, rt, l.Log)
}

// cleanUpVolumes deletes the cluster's volumes, or logs which ones are kept and where.
func (l Leftovers) cleanUpVolumes(ctx context.Context, rt *docker.Runtime) error {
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
			l.Log.Warn("keeping a volume and its data", attrs...)
		} else if err := rt.EraseVolume(ctx, v.Name); err != nil {
			errs = append(errs, err)
		} else {
			l.Log.Info("deleted a volume and its data", attrs...)
		}
	}
	if len(volumes) > 0 && !l.DeleteVolumes {
		l.Log.Warn("the cluster adopts these volumes if this host rejoins with the same data directory; "+
			"deleting the directory deletes their data", "directory", rt.VolumesDir())
	}
	_ = os.Remove(rt.VolumesDir()) // both calls fail, as intended, if a volume remains
	_ = os.Remove(filepath.Dir(rt.VolumesDir()))
	return errors.Join(errs...)
}

// Cleanup removes the cluster's resources and the node's identity from this host. The host may then join any
// cluster, under any name. Persistent volumes are kept unless cfg.DeleteVolumes is set.
func Cleanup(ctx context.Context, cfg Config) error {
	if _, err := os.Stat(filepath.Join(cfg.DataDir, identityDir)); err != nil {
		return fmt.Errorf("no agent has joined a cluster with the data directory %s: "+
			"check --data-dir, or use `mainstay cleanup`, which is also for `mainstay up`",
			cfg.DataDir)
	}
	release, err := datadir.Lock(cfg.DataDir)
	if err != nil {
		return fmt.Errorf("clean up: %w", err)
	}
	defer release()
	id := Cluster(cfg.DataDir)
	if id == "" {
		return fmt.Errorf("there is no cluster in %s: check --data-dir", cfg.DataDir)
	}
	leftovers := Leftovers{
		Cluster:    id,
		DataDir:    cfg.DataDir,
		DockerHost: cfg.DockerHost,
		Log:        cfg.Log,

		DeleteVolumes: cfg.DeleteVolumes,
	}
	if err := leftovers.Remove(ctx); err != nil {
		return err
	}
	if err := removeExcept(filepath.Join(cfg.DataDir, "node"), docker.VolumesDir); err != nil {
		return fmt.Errorf("remove the agent's files: %w", err)
	}
	// Remove the identity last: it is needed to retry an interrupted cleanup.
	for _, name := range []string{nodeFile, serversFile, clusterFile, "lock", identityDir} {
		if err := os.RemoveAll(filepath.Join(cfg.DataDir, name)); err != nil {
			return fmt.Errorf("remove the agent's files: %w", err)
		}
	}
	_ = os.Remove(cfg.DataDir) // fails, as intended, if the directory is not empty
	return nil
}

// removeExcept removes every entry of dir except keep, and then dir itself if it is empty.
func removeExcept(dir, keep string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	for _, entry := range entries {
		if entry.Name() == keep {
			continue
		}
		if err := os.RemoveAll(filepath.Join(dir, entry.Name())); err != nil {
			return err
		}
	}
	_ = os.Remove(dir) // fails, as intended, if something was kept
	return nil
}
