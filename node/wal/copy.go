package wal

import (
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/mainstay-cluster/mainstay/internal/lineage"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/redact"
	"github.com/mainstay-cluster/mainstay/internal/restic"
	"github.com/mainstay-cluster/mainstay/node/host"
	"github.com/mainstay-cluster/mainstay/node/wal/pgdata"
)

const (
	// walFile is the name of the log in its snapshot.
	walFile = "wal"
	// A new backup is due when a restore would need more WAL than both maxReplay and replayFactor times the backup.
	maxReplay    = 16 << 30
	replayFactor = 4
	// minReplay is what a full volume may collect. A restore gains as much by deleting the recycled segments.
	minReplay = 64 << 20
)

// errNoServers prevents a new chain. The volume may have moved, and that chain would hide its successor's.
var errNoServers = errors.New("the servers must confirm that the volume is still in use")

// useRepository copies the new records, and completes the report.
func (c *copier) useRepository(ctx context.Context, report *nodeproto.WALReport) error {
	repo, err := restic.Open(restic.Config{
		Target:      c.settings.Repository.Target,
		Path:        c.settings.Repository.Path + object.WALRepositorySuffix,
		Password:    redact.NewSecret(c.settings.Repository.Password),
		Credentials: c.settings.Repository.Credentials,
		CacheDir:    c.CacheDir,
		Store:       c.settings.Store,
		Simulator:   c.Simulator,
	})
	if err != nil {
		return err
	}
	defer repo.Close()
	listCtx, watchdog := startWatchdog(ctx, stallTimeout)
	snapshots, err := repo.Prepare(listCtx)
	watchdog.stop()
	if err != nil {
		return err
	}
	own := newArchive(snapshots).of(c.settings.Store, c.settings.History)
	tail, err := c.extend(ctx, repo, own)
	if err != nil {
		return err
	}
	if len(own) == 0 || tail.ID != own[0].last().ID {
		snapshots = slices.Insert(snapshots, 0, tail)
	}
	c.copied = tail.WAL.LSN
	c.data.Hold(c.copied)
	all := newArchive(snapshots)
	report.Listed, report.Spans = true, all.spans(c.settings.Backups, tail)
	c.needsBackup = !slices.ContainsFunc(report.Spans, func(s object.WALSpan) bool { return !s.Closed })
	report.Outdated = c.outdatedBackup(all, tail)
	report.FoundGap = len(own) > 0 && tail.WAL.From > own[0].last().WAL.LSN
	report.HasOtherFiles = c.data.HasOtherFiles
	report.Expired = c.pruneIfDue(ctx, repo, snapshots)
	report.PruneError = c.pruneError
	return nil
}

// extend copies the new records, and returns the last copy of their chain. It continues the newest chain if it can. It
// begins one at the newest backup if that needs it, or else at the end of the log.
func (c *copier) extend(ctx context.Context, repo *restic.Repo, own archive) (restic.Snapshot, error) {
	for _, previous := range c.startingPoints(own) {
		tail, err := c.copyAfter(ctx, repo, previous)
		if !errors.Is(err, pgdata.ErrGap) {
			return tail, err
		}
	}
	if !c.isCurrent {
		return restic.Snapshot{}, errNoServers
	}
	last, err := c.data.Last(ctx)
	if err != nil {
		return restic.Snapshot{}, err
	}
	return c.copyAfter(ctx, repo, newChain(last, time.Now()))
}

// startingPoints returns the copies that the next one may follow, the best first.
func (c *copier) startingPoints(own archive) (points []restic.Snapshot) {
	if len(own) > 0 {
		points = append(points, own[0].last())
	}
	base, _ := own.base(backupsOf(c.settings.History, c.settings.Backups))
	if !c.isCurrent || base.WAL.Store != c.settings.Store {
		return points
	}
	atBase := newChain(pgdata.Record{LSN: base.WAL.LSN, CRC: base.WAL.CRC}, base.Time.Time)
	if len(points) > 0 && beganAfter(points[0], base) { // the chain began while that backup was being uploaded
		return slices.Insert(points, 0, atBase)
	}
	return append(points, atBase)
}

// beganAfter reports whether the chain of a copy began too late for a backup to belong to it.
func beganAfter(s restic.Snapshot, backup object.BackupSnapshot) bool {
	return backup.WAL.LSN < s.WAL.From || backup.Time.Unix() < s.WAL.Since
}

// newChain returns the predecessor of a chain's first copy. It has no ID.
func newChain(first pgdata.Record, since time.Time) restic.Snapshot {
	return restic.Snapshot{WAL: restic.WAL{
		LSN:   first.LSN,
		CRC:   first.CRC,
		From:  first.LSN,
		Chain: time.Now().UnixNano(),
		Since: min(since.Unix(), time.Now().Unix()),
	}}
}

// copyAfter stores the records after those of a copy. If there are none, it returns that copy with the present time.
func (c *copier) copyAfter(ctx context.Context, repo *restic.Repo, previous restic.Snapshot) (restic.Snapshot, error) {
	previous.WAL.Until = time.Now().Unix() // before the log is read
	if c.isLast {                          // another volume may have had the claim's writes since
		previous.WAL.Until = c.usedUntil.Unix()
	}
	last, err := c.data.Follow(ctx, lastRecord(previous))
	isUnchanged := last.LSN == previous.WAL.LSN && previous.ID != ""
	if err != nil || isUnchanged {
		return previous, err
	}
	next := restic.Snapshot{Kind: restic.KindWAL, History: c.settings.History, File: walFile}
	next.Generation = lineage.BackupGeneration(c.volume)
	next.WAL = previous.WAL
	next.WAL.Start = c.data.SegmentStart(previous.WAL.LSN)
	next.WAL.LSN, next.WAL.CRC = last.LSN, last.CRC
	next.Bytes = last.End - next.WAL.Start
	ctx, watchdog := startWatchdog(ctx, stallTimeout+flushTime(last.End-previous.WAL.LSN))
	defer watchdog.stop()
	write := func(_ context.Context, w io.Writer) error {
		return c.data.CopyLog(io.MultiWriter(w, watchdog), next.WAL.Start, last.End)
	}
	return repo.BackupStream(ctx, write, next)
}

// outdatedBackup returns the ID of the newest backup, unless a restore could reach the tail with a bearable effort.
func (c *copier) outdatedBackup(a archive, tail restic.Snapshot) string {
	backups := backupsOf(c.settings.History, c.settings.Backups)
	if len(backups) == 0 || c.data.IsShutDown { // the first one needs no request, and a new one would be of no use
		return ""
	}
	base, copies := a.base(backups)
	limit := max(maxReplay, replayFactor*base.Bytes)
	if disk, err := host.DiskAt(c.dir); err == nil { // the restored volume must hold the WAL too
		limit = min(limit, max(int64(disk.Space.Free/2), minReplay))
	}
	if len(copies) > 0 && copies.last().ID == tail.ID && tail.WAL.LSN-base.WAL.LSN <= limit {
		return ""
	}
	return backups[0].ID
}
