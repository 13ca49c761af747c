// Package clusterbackup saves snapshots of the cluster itself to the target in spec.backups, prunes them, and verifies
// them. Only the leader runs it. Each store has a history of its own, so a rebuilt cluster never prunes the snapshots
// of its predecessor. Start at Operator.
package clusterbackup

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/cluster/volumes"
	controller "github.com/mainstay-cluster/mainstay/controllers/backup"
	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/agekey"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/internal/restic"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// retryInterval is how soon a run that cannot start is tried again.
	retryInterval = 5 * time.Second
	// runTimeout ends a run whose target hangs. A snapshot has a few megabytes.
	runTimeout = time.Hour
	// cacheDir, in the data directory, has restic's cache.
	cacheDir = "backup-cache"
)

// Config is what the Operator needs from its server.
type Config struct {
	Server   string      // the server's name
	Version  string      // of Mainstay
	DataDir  string      // holds restic's cache, and a snapshot while it is verified
	Key      *agekey.Key // encrypts the snapshots, as for `mainstay snapshot save`
	ExportCA func() (cert, key []byte, err error)
	Password func(cluster *object.Cluster, path string) (string, error)

	Simulator restic.Simulator // nil, except in tests
}

// Operator returns the controller that follows the schedules.
func Operator(store *state.Store, cfg Config, log *slog.Logger) engine.Operator {
	task := engine.Task{Do: func(ctx context.Context) (time.Duration, error) { return runIfDue(ctx, store, cfg, log) }}
	return engine.Operator{
		Name: "clusterbackup",
		Triggers: []engine.Trigger{
			engine.Each(engine.FixedKey[*object.Cluster](controller.ClusterKey)),
			engine.Each(func(b *object.Backup) (state.Key, bool) { // it has the requests of users
				return controller.ClusterKey, state.KeyOf(b) == controller.ClusterKey
			}),
		},
		Next: func(state.Reader, state.Key, time.Time) engine.Task { return task },
	}
}

// runIfDue performs at most one run, and returns when to call it again. The error is that of a write to the store.
func runIfDue(ctx context.Context, store *state.Store, cfg Config, log *slog.Logger) (wait time.Duration, err error) {
	var due *run
	err = store.Mutate(ctx, func(tx *state.Txn) { due, wait = cfg.nextRun(tx, time.Now()) })
	if err != nil || due == nil {
		return wait, err
	}
	errTimeout := errors.New("no result after an hour: check the target")
	bounded, cancel := context.WithTimeoutCause(ctx, runTimeout, errTimeout)
	defer cancel()
	failure := due.perform(bounded, store.View())
	if ctx.Err() != nil {
		return 0, nil // the next leader repeats the run
	}
	message := ""
	if failure != nil {
		password := []byte(due.repository.Password.Reveal())
		secrets := slices.AppendSeq([][]byte{password}, maps.Values(due.repository.Credentials))
		message = display.OneLine(redact.Values(failure.Error(), secrets...))
		log.Warn("the backup of the cluster's state has failed", "type", due.taskType, "err", message)
	}
	err = store.Mutate(ctx, func(tx *state.Txn) { due.record(tx, message, time.Now()) })
	return engine.Soon, err
}

// nextRun updates the Backup, and returns the run that is due, or else how long to wait: 0 means until
// something changes.
func (cfg Config) nextRun(tx *state.Txn, now time.Time) (due *run, wait time.Duration) {
	editor := controller.Edit(tx, controller.ClusterKey, now)
	if tables.Backups(tx) == nil || tables.Level(tx) < object.BackupsLevel {
		if editor.UID != "" {
			editor.Skip("mainstay.yaml has no spec.backups")
			editor.Save()
		}
		return nil, 0
	}
	defer editor.Save()
	cluster := tables.Cluster(tx)
	repository, err := cfg.repository(tx, cluster)
	if err = errors.Join(editor.Schedule(cluster.Status.Store, ""), err); err != nil {
		editor.SetBlocked(display.OneLine(err.Error()))
		return nil, retryInterval
	}
	editor.SetBlocked("")
	editor.StartFirstBackup(time.Time{})
	taskType, wait := editor.Due()
	if taskType == "" {
		return nil, wait
	}
	editor.Start(taskType)
	return &run{
		Config:     cfg,
		taskType:   taskType,
		repository: repository,
		location:   editor.Status.Repository,
		keep:       restic.Retention(cluster.Spec.Backups.Retention()),
	}, 0
}

func (cfg Config) repository(r state.Reader, cluster *object.Cluster) (c restic.Config, err error) {
	c.Simulator = cfg.Simulator
	if c.Simulator == nil && !restic.Available() {
		return c, errors.New("restic is not installed on server " + cfg.Server + ": install it on every server")
	}
	c.Target, c.Store = cluster.Spec.Backups.Repository, cluster.Status.Store
	if cfg.DataDir != "" { // the cache also keeps runs from piling up on a target that hangs
		c.CacheDir = filepath.Join(cfg.DataDir, cacheDir)
	}
	c.Path = object.RepositoryPath(cluster.Name, object.ClusterBackupNamespace, object.ClusterBackupName)
	password, err := cfg.Password(cluster, c.Path)
	if err != nil {
		return c, err
	}
	c.Password = redact.NewSecret(password)
	c.Credentials, err = tables.BackupCredentials(r, cluster.Spec.Backups)
	return c, err
}

// record writes the result of a run, unless the repository has changed meanwhile. failure is "" after a success.
func (r *run) record(tx *state.Txn, failure string, now time.Time) {
	editor := controller.Edit(tx, controller.ClusterKey, now)
	if tables.Backups(tx) == nil || editor.Status.Repository != r.location ||
		editor.Schedule(r.repository.Store, "") != nil {
		return
	}
	switch {
	case failure != "":
		editor.Fail(r.taskType, failure)
	case r.skipped != "":
		editor.SkipPruning(r.skipped)
	default:
		editor.Succeed(r.taskType, r.result)
	}
	if r.listed {
		var listed []object.BackupSnapshot
		backups := restic.Backups(r.snapshots, r.repository.Store)
		for _, s := range backups[:min(len(backups), object.MaxListedSnapshots)] {
			listed = append(listed, *s.Describe())
		}
		volumes.SetSnapshots(tx, controller.ClusterKey, &editor.Status, listed, now)
	}
	editor.Save()
}
