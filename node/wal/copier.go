package wal

import (
	"context"
	"errors"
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
)

// copier copies the WAL of one volume. It keeps no state that matters: the repository says where to continue.
type copier struct {
	Config
	volume   *corev1.PersistentVolume
	interval time.Duration
	// transfers counts those that have begun on the node. Each starts a copy early, since a restore may wait for it.
	transfers func() int64

	// These are set while the volume is open.
	dir     string
	release func()
	data    *pgdata.Dir

	settings  nodeproto.WALResponse
	isCurrent bool  // the servers have confirmed the settings for this copy
	copied    int64 // the LSN of the last record on the target; 0 after a failure
	isLast    bool  // the volume is no longer in use
	prunedAt  time.Time
	lastError string
}

// run returns after a last copy once the volume is unused, or if there is nothing to copy.
func (c *copier) run(ctx context.Context) {
	defer c.close()
	c.prunedAt = time.Now()
	for ctx.Err() == nil {
		due, transfers := time.Now().Add(c.interval), c.transfers()
		c.isLast = !c.isInUse(ctx)
		if !c.attempt(ctx) || c.isLast {
			return
		}
		isUrgent := func() bool { return c.transfers() > transfers || !c.isInUse(ctx) || c.isFallingBehind(ctx) }
		for time.Now().Before(due) && !isUrgent() {
			if !backoff.Sleep(ctx, min(time.Until(due), c.interval/checksPerInterval)) {
				return
			}
		}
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
			return errors.Join(pgdata.ErrNotFound, err) // the volume's backups report the cause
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
	err := c.open(ctx)
	if errors.Is(err, pgdata.ErrNotFound) && c.settings.Repository == nil {
		return false
	}
	c.copied = 0
	report := nodeproto.WALReport{WALRequest: nodeproto.WALRequest{Node: c.Node, Volume: c.volume.Name}}
	if err == nil {
		c.fetchSettings(ctx, report.WALRequest)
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
	c.send(ctx, report)
	return isWanted
}

// fetchSettings keeps the last ones if no server responds, because the database keeps running too.
// They also serve for the last copy of a volume that a restore has replaced.
func (c *copier) fetchSettings(ctx context.Context, request nodeproto.WALRequest) {
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	settings, err := c.Servers.WAL(ctx, request)
	isReplaced := c.isLast && settings.Repository == nil
	c.isCurrent = err == nil && !isReplaced
	if c.isCurrent {
		c.settings = settings
	}
}

func (c *copier) send(ctx context.Context, report nodeproto.WALReport) {
	if ctx.Err() != nil {
		return
	}
	if report.Error != "" && report.Error != c.lastError {
		c.Log.Warn("cannot copy the WAL of a database", "volume", c.volume.Name, "err", report.Error)
	}
	c.lastError = report.Error
	ctx, cancel := context.WithTimeout(ctx, serverTimeout)
	defer cancel()
	if err := c.Servers.ReportWAL(ctx, report); err != nil {
		c.Log.Debug("cannot report a copy of the WAL", "volume", c.volume.Name, "err", err) // another follows
	}
}
