package raftlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
)

const (
	// defaultSnapshotBytes limits how much log a restart replays. This much takes a few seconds.
	defaultSnapshotBytes = 256 << 20
	// snapshotChangesPerObject limits the replay to this many changes per object. minSnapshotChanges keeps small
	// clusters from taking snapshots all the time: replaying that many changes takes a fraction of a second.
	snapshotChangesPerObject, minSnapshotChanges = 4, 4096
	// snapshotEntries limits the replay of entries that change nothing.
	snapshotEntries = 16 << 10
	// snapshotRetry is the delay after a failed snapshot. Retrying immediately would not help on a full disk.
	snapshotRetry = 5 * time.Second
	// trailingLogs is how many entries a snapshot leaves in the log, so that a server that was down for a moment can
	// catch up without a snapshot. At 512 KiB each, they take at most 512 MiB.
	trailingLogs = 1024
	// cachedLogs is the number of entries cached for followers that are slightly behind. Entries can be large.
	cachedLogs = 64
	// maxAppendEntries limits a message to a follower to 8 MiB.
	maxAppendEntries = 16
	// defaultElectionTimeout is less than a third of raft's default, so that a dead leader is replaced within a second.
	// A quorum of servers must time out first, and each takes one to three times this long. A shorter time causes
	// needless elections on two busy cores.
	defaultElectionTimeout = 300 * time.Millisecond
)

func raftConfig(cfg Config, member raft.ServerID) *raft.Config {
	conf := raft.DefaultConfig()
	conf.LocalID = member
	conf.HeartbeatTimeout = cfg.ElectionTimeout
	conf.ElectionTimeout = cfg.ElectionTimeout
	conf.LeaderLeaseTimeout = leaseTimeout(cfg)
	conf.MaxAppendEntries = maxAppendEntries
	conf.SnapshotThreshold = snapshotEntries
	conf.TrailingLogs = cmp.Or(cfg.trailingLogs, trailingLogs)
	conf.SnapshotInterval = time.Minute
	conf.NoLegacyTelemetry = true
	conf.Logger = raftLogger(cfg.Log)
	return conf
}

// leaseTimeout returns how long a leader stays leader without hearing from a quorum. The lease is shorter than the
// election timeout, so that a partitioned leader steps down before another server is elected.
func leaseTimeout(cfg Config) time.Duration { return cfg.ElectionTimeout * 5 / 6 }

// start starts raft on an open disk.
func (l *Log) start(cfg Config) error {
	conf := raftConfig(cfg, l.member)
	logs, err := raft.NewLogCache(cachedLogs, l.disk)
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	l.logs = logs
	if cfg.Bootstrap && !l.disk.identity.get().Lost {
		if err := bootstrap(conf, l.disk, l.transport); err != nil {
			return err
		}
	}
	if l.raft, err = newRaft(conf, l, logs, l.transport); err != nil {
		return fmt.Errorf("start from %s: %w", cfg.Dir, l.classifyStartError(err))
	}
	if l.isOnlyVoter() {
		return l.electNow(leaseTimeout(cfg))
	}
	return nil
}

// newRaft is like raft.NewRaft, but returns an error instead of panicking. raft.NewRaft panics on a log with a gap, for
// example.
func newRaft(conf *raft.Config, l *Log, logs raft.LogStore, transport raft.Transport) (r *raft.Raft, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the log has a gap or the newest snapshot is corrupt: %v", p)
		}
	}()
	return raft.NewRaft(conf, l.fsm, logs, l.disk, l.disk.snapshots, transport)
}

// classifyStartError returns why raft did not start, marked as corruption if appropriate. A snapshot that is intact but
// temporarily unreadable is not corruption. In that case raft tries the next older snapshot and may report a gap in the
// log. That gap is not corruption either.
func (l *Log) classifyStartError(err error) error {
	if failed := l.failure.err(); failed != nil {
		return failed
	}
	if readErr := cmp.Or(l.fsm.restoreErr, l.disk.snapshots.openFailure.err()); readErr != nil {
		return errors.Join(err, readErr)
	}
	return asCorruption(err)
}

// closeTransport closes a transport. Raft does not close it if raft never started.
func closeTransport(t raft.Transport) error {
	if closer, ok := t.(raft.WithClose); ok {
		return closer.Close()
	}
	return nil
}

// bootstrap starts a cluster of one server in a new directory. It does nothing if the directory already has a log.
func bootstrap(conf *raft.Config, d *disk, transport raft.Transport) error {
	members := raft.Configuration{Servers: []raft.Server{{
		Suffrage: raft.Voter,
		ID:       conf.LocalID,
		Address:  transport.LocalAddr(),
	}}}
	err := raft.BootstrapCluster(conf, d, d, d.snapshots, transport, members)
	if errors.Is(err, raft.ErrCantBootstrap) {
		err = finishBootstrap(d, members)
	}
	if err != nil {
		return fmt.Errorf("bootstrap %s: %w", d.dir, err)
	}
	return nil
}

// bootstrapTerm is the term that raft.BootstrapCluster saves before it writes the first entry of the log.
const bootstrapTerm = 1

// finishBootstrap writes the first entry of a log if the server was killed after it had saved the term. Raft then
// believes that the cluster exists, but the cluster has no members and would never have a leader.
func finishBootstrap(d *disk, members raft.Configuration) error {
	last, err := d.LastIndex()
	if err != nil {
		return err
	}
	snapshots, err := d.snapshots.List()
	if err != nil || last > 0 || len(snapshots) > 0 {
		return err
	}
	if term, err := d.GetUint64([]byte(termKey)); err != nil || term != bootstrapTerm {
		return err
	}
	return d.StoreLog(&raft.Log{
		Index: 1,
		Term:  bootstrapTerm,
		Type:  raft.LogConfiguration,
		Data:  raft.EncodeConfiguration(members),
	})
}

// isOnlyVoter reports whether this server is the only voter.
func (l *Log) isOnlyVoter() bool {
	future := l.raft.GetConfiguration()
	if future.Error() != nil {
		return false
	}
	for _, server := range future.Configuration().Servers {
		if server.ID != l.member && server.Suffrage == raft.Voter {
			return false
		}
	}
	return true
}

// electNow makes a single server start its election immediately instead of waiting for a leader's heartbeat. It briefly
// shortens the heartbeat timeout, which makes raft check the timeout again.
func (l *Log) electNow(shorter time.Duration) error {
	original := l.raft.ReloadableConfig()
	short := original
	short.HeartbeatTimeout = shorter
	return errors.Join(l.raft.ReloadConfig(short), l.raft.ReloadConfig(original))
}

// snapshotWhenDue takes a snapshot whenever one is due, until ctx is done. Raft itself counts only entries, not bytes
// or changes.
func (l *Log) snapshotWhenDue(ctx context.Context) {
	for {
		select {
		case <-l.fsm.snapshotWanted:
		case id := <-l.disk.snapshots.corruptIDs:
			l.replaceSnapshot(id)
		case <-ctx.Done():
			return
		}
		if !l.fsm.snapshotDue() {
			continue // the last snapshot has covered it in the meantime
		}
		start := time.Now()
		err := l.await(ctx, func() error { return l.raft.Snapshot().Error() })
		switch {
		case err == nil:
			l.log.Info("snapshot taken", "took", time.Since(start))
		case ctx.Err() == nil && !errors.Is(err, raft.ErrNothingNewToSnapshot):
			l.log.Warn("snapshot failed; the log cannot be compacted until one succeeds",
				"err", err, "again", snapshotRetry)
			if backoff.Sleep(ctx, snapshotRetry) {
				// Make a snapshot due, even if the failed one was partly written.
				l.fsm.bytesSinceSnapshot.Add(l.fsm.snapshotBytes)
				wakeup.Send(l.fsm.snapshotWanted)
			}
		}
	}
}
