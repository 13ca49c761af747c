package wal

import (
	"context"
	"errors"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/node/wal/pgdata"
)

const (
	// checksPerInterval is how often a copier checks whether the next copy should begin early.
	checksPerInterval = 20
	// maxPending is how much new WAL starts a copy early. With the default max_wal_size, a segment outlives twice that.
	maxPending = 256 << 20
	// serverTimeout keeps lost servers from delaying a copy.
	serverTimeout = 5 * time.Second
	// maxLastAttempts limits the attempts at the last copy of a volume, which may never be used again.
	maxLastAttempts = 5
)

var errCannotOpen = errors.New("open the volume")

// copier copies the WAL of one volume. It keeps no state that matters: the repository says where to continue.
type copier struct {
	Config
	volume   *corev1.PersistentVolume
	interval time.Duration
	tasks    *taskCounts

	// These are set while the volume is open.
	dir     string
	release func()
	data    *pgdata.Dir

	settings  nodeproto.WALResponse
	isCurrent bool      // the servers have confirmed the settings for this copy
	copied    int64     // the LSN of the last record on the target; 0 after a failure
	isLast    bool      // the volume is no longer in use
	usedUntil time.Time // when isLast was set
	lastError string
	unsent    *nodeproto.WALReport // the last report, until a server has it
	begunAt   time.Time            // of the last attempt

	needsBackup bool // no backup leads to the last copy

	prunedAt   time.Time
	pruneError string
}

// run returns after a last copy once the volume is unused, or if there is nothing to copy.
func (c *copier) run(ctx context.Context) {
	defer c.close()
	c.prunedAt = time.Now()
	for lastAttempts := 0; ctx.Err() == nil && lastAttempts < maxLastAttempts; {
		due := time.Now().Add(c.interval)
		transfers, changes := c.tasks.transfers.Load(), c.tasks.changes.Load()
		if !c.isLast {
			c.usedUntil = time.Now()
		}
		c.isLast = !c.isInUse(ctx)
		if !c.attempt(ctx) || c.isLast && c.lastError == "" {
			return
		}
		if c.isLast {
			lastAttempts++
			c.close()
		} else {
			lastAttempts = 0
		}
		c.pause(ctx, due, func() bool {
			return c.tasks.transfers.Load() > transfers || c.needsBackup && c.tasks.changes.Load() > changes
		})
	}
}

// pause returns when the next copy should begin.
func (c *copier) pause(ctx context.Context, due time.Time, isAwaited func() bool) {
	for time.Now().Before(due) {
		hasOtherUse := c.isInUse(ctx) == c.isLast
		if hasOtherUse || isAwaited() || c.isFallingBehind(ctx) {
			return
		}
		if !backoff.Sleep(ctx, min(time.Until(due), c.interval/checksPerInterval)) {
			return
		}
		c.send(ctx)
	}
}

func (c *copier) isInUse(ctx context.Context) bool {
	isInUse, err := c.Runtime.VolumeInUse(ctx, c.volume.Name)
	return isInUse || err != nil
}

func (c *copier) isFallingBehind(ctx context.Context) bool {
	defer c.closeIfSized()
	if c.copied == 0 || c.data == nil && c.open(ctx) != nil {
		return false
	}
	return c.data.HasReached(c.copied + maxPending)
}

// open finds the data directory afresh, since it may have been replaced.
func (c *copier) open(ctx context.Context) (err error) {
	if c.release == nil {
		if c.dir, c.release, err = c.Runtime.OpenVolume(ctx, c.volume); err != nil {
			return fmt.Errorf("%w: %w", errCannotOpen, err)
		}
	}
	data, err := pgdata.Open(c.dir)
	if err == nil {
		data.Inherit(c.data)
		c.data = data
	}
	return err
}

func (c *copier) close() {
	c.data.Close()
	if c.release != nil {
		c.release()
	}
	c.data, c.release = nil, nil
}

// closeIfSized lets go of a volume that has a file system of its own. It must be unmounted to be repaired or enlarged.
func (c *copier) closeIfSized() {
	if c.volume.Spec.CSI.VolumeAttributes[dockeropts.SizeAttribute] != dockeropts.OpenSize {
		c.close()
	}
}

// attempt makes one copy, and tells the servers. It reports whether another should follow.
func (c *copier) attempt(ctx context.Context) bool {
	defer c.closeIfSized()
	c.begunAt = time.Now()
	err := c.open(ctx)
	isUnknown := errors.Is(err, pgdata.ErrNotFound) || errors.Is(err, errCannotOpen)
	if isUnknown && c.settings.Repository == nil { // the servers notice if they expect copies
		return false
	}
	c.copied, c.needsBackup = 0, false
	report := nodeproto.WALReport{WALRequest: nodeproto.WALRequest{Node: c.Node, Volume: c.volume.Name}}
	if err == nil {
		err = c.fetchSettings(ctx, report.WALRequest)
	}
	isWanted := err == nil && c.settings.Repository != nil
	if isWanted {
		err = c.useRepository(ctx, &report)
	}
	if why, ok := errors.AsType[pgdata.Unsupported](err); ok {
		report.Skipped = why.Error()
	} else if err != nil && !errors.Is(err, pgdata.ErrNotFound) {
		report.Error = err.Error()
	}
	if ctx.Err() != nil {
		return false
	}
	if report.Error != "" && report.Error != c.lastError {
		c.Log.Warn("cannot copy the WAL of a database", "volume", c.volume.Name, "err", report.Error)
	}
	c.lastError, c.unsent = report.Error, &report
	c.send(ctx)
	return isWanted
}

// fetchSettings keeps the last ones if no server responds, because the database keeps running too.
// They also serve for the last copy of a volume that a restore has replaced.
func (c *copier) fetchSettings(ctx context.Context, request nodeproto.WALRequest) error {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	settings, err := c.Servers.WAL(ctx, request)
	isReplaced := c.isLast && settings.Repository == nil
	c.isCurrent = err == nil && !isReplaced
	if c.isCurrent {
		c.settings = settings
	}
	if c.settings.Repository == nil {
		return err
	}
	return nil
}

// send delivers the last report, if no server has it yet. The servers judge the copies by its age.
func (c *copier) send(ctx context.Context) {
	if c.unsent == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	c.unsent.AgeSeconds = int64(time.Since(c.begunAt).Seconds())
	if err := c.Servers.ReportWAL(ctx, *c.unsent); err != nil {
		c.Log.Debug("cannot report a copy of the WAL", "volume", c.volume.Name, "err", err)
		return
	}
	c.unsent = nil
}
