// Package wal copies the write-ahead log (WAL) of each PostgreSQL database on a node to the backup target, and rolls
// restored backups forward with it. It only reads the files of a running database. DESIGN.md has the reasons. Start at
// Config.Feature and PlanReplay.
package wal

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/internal/restic"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime/keyedmutex"
)

// copyInterval is how much of a database's writes are lost with its node, apart from the time for an upload.
const copyInterval = time.Minute

// Servers is the part of nodeproto.Client that this package uses.
type Servers interface {
	WAL(context.Context, nodeproto.WALRequest) (nodeproto.WALResponse, error)
	ReportWAL(context.Context, nodeproto.WALReport) error
}

// Runtime is what this package needs of the engine. Package runtime describes the methods.
type Runtime interface {
	Volumes(ctx context.Context) ([]corev1.PersistentVolume, error)
	VolumeInUse(ctx context.Context, name string) (bool, error)
	OpenVolume(ctx context.Context, pv *corev1.PersistentVolume) (dir string, release func(), err error)
}

// Config configures the copies of one node.
type Config struct {
	Node      string
	Servers   Servers
	Runtime   Runtime
	CacheDir  string
	Simulator restic.Simulator // nil, except in tests
	Log       *slog.Logger
}

// Feature attaches the copies to an agent.
func (c Config) Feature() hook.Feature {
	f := &finder{Config: c, wake: wakeup.New()}
	f.quickLooks.Store(checksPerInterval)
	var known []nodeproto.TaskRef
	observe := func(resp *nodeproto.PodsResponse) {
		if f.isEnabled.Swap(resp.CopiesWAL) != resp.CopiesWAL {
			f.wake.Send()
		}
		for _, task := range resp.Tasks {
			if isTransfer(task) && task.Step == object.StepCopy && !slices.Contains(known, task) {
				f.tasks.transfers.Add(1)
			}
		}
		if !slices.Equal(known, resp.Tasks) {
			f.tasks.changes.Add(1)
		}
		if slices.ContainsFunc(known, isTransfer) && !slices.Equal(known, resp.Tasks) {
			f.quickLooks.Store(checksPerInterval)
			f.wake.Send()
		}
		known = resp.Tasks
	}
	return hook.Feature{Tasks: []hook.Task{f.run}, Servers: hook.Servers{Response: observe}}
}

func isTransfer(task nodeproto.TaskRef) bool {
	return strings.HasPrefix(task.Name, object.VolumeTaskName(object.TaskRestore, ""))
}

// taskCounts counts what has happened to the node's tasks, so that copiers can start early.
type taskCounts struct {
	transfers atomic.Int64 // those that have begun; a restore may wait for a copy
	changes   atomic.Int64 // any of them may be the end of the backup that a chain needs
}

// finder starts a copier for each database.
type finder struct {
	Config
	isEnabled atomic.Bool
	tasks     taskCounts
	// quickLooks counts down after the agent's start and after a restore, when a database is about to start.
	quickLooks atomic.Int64
	wake       wakeup.Signal
	busy       keyedmutex.Map // by volume
}

func (f *finder) run(ctx context.Context) error {
	var copiers sync.WaitGroup
	defer copiers.Wait()
	for {
		var next <-chan time.Time
		if f.isEnabled.Load() {
			next = time.After(copyInterval)
			if f.quickLooks.Add(-1) >= 0 {
				next = time.After(copyInterval / checksPerInterval)
			}
			volumes, _ := f.Runtime.Volumes(ctx) // those that can be read
			for i := range volumes {
				copiers.Go(func() { f.visit(ctx, &volumes[i]) })
			}
		}
		if !f.wake.WaitOr(ctx, next) {
			return nil
		}
	}
}

// visit copies a volume's WAL for as long as it has one and is in use.
func (f *finder) visit(ctx context.Context, volume *corev1.PersistentVolume) {
	unlock, isFree := f.busy.TryLock(volume.Name)
	if !isFree {
		return
	}
	defer unlock()
	c := &copier{Config: f.Config, volume: volume, interval: copyInterval}
	c.tasks = &f.tasks
	isLocal := volume.Spec.CSI != nil && volume.Spec.CSI.Driver == provision.LocalVolumes
	if !isLocal || !c.isInUse(ctx) {
		return
	}
	c.run(ctx)
}
