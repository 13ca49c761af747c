package raftlog

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

const (
	// snapshotBytes limits how much log a restart replays. This much takes a few seconds.
	snapshotBytes = 256 << 20
	// snapshotShare limits the replay to this many changes per object. snapshotChanges keeps small clusters from taking
	// snapshots all the time: replaying that many changes takes a fraction of a second.
	snapshotShare, snapshotChanges = 4, 4096
	// snapshotEntries limits the replay of entries that change nothing.
	snapshotEntries = 16 << 10
	// snapshotRetry is the pause after a failed snapshot. Trying at once would not help on a full disk.
	snapshotRetry = 5 * time.Second
	// trailingLogs is how many entries a snapshot leaves in the log, so that a server that was away for a moment can
	// catch up without a snapshot. At 512 KiB each, they take at most 512 MiB.
	trailingLogs = 1024
	// cachedLogs is the number of entries cached for followers that are slightly behind. Entries can be large.
	cachedLogs = 64
	// maxAppendEntries limits a message to a follower to 8 MiB.
	maxAppendEntries = 16
	// patience is less than a third of raft's default, so that a dead leader is replaced within a second. A majority of
	// servers must time out first, and each takes one to three times this long. A shorter time causes needless
	// elections on two busy cores.
	patience = 300 * time.Millisecond
)

func raftConfig(cfg Config, member raft.ServerID) *raft.Config {
	conf := raft.DefaultConfig()
	conf.LocalID = member
	conf.HeartbeatTimeout = cfg.Patience
	conf.ElectionTimeout = cfg.Patience
	conf.LeaderLeaseTimeout = lease(cfg)
	conf.MaxAppendEntries = maxAppendEntries
	conf.SnapshotThreshold = snapshotEntries
	conf.TrailingLogs = cmp.Or(cfg.trailing, trailingLogs)
	conf.SnapshotInterval = time.Minute
	conf.NoLegacyTelemetry = true
	conf.Logger = raftLogger(cfg.Log)
	return conf
}

// lease returns how long a leader leads without hearing from a majority. It is shorter than the others' patience, so
// that a leader that is cut off stops before another one starts.
func lease(cfg Config) time.Duration { return cfg.Patience * 5 / 6 }

// start starts raft on an open disk.
func (l *Log) start(cfg Config) error {
	conf := raftConfig(cfg, l.member)
	logs, err := raft.NewLogCache(cachedLogs, l.disk)
	if err != nil {
		return fmt.Errorf("start raft: %w", err)
	}
	l.logs = logs
	if cfg.Bootstrap && !l.disk.identity.now().Lost {
		if err := bootstrap(conf, l.disk, l.peers); err != nil {
			return err
		}
	}
	if l.raft, err = newRaft(conf, l, logs, l.peers); err != nil {
		return fmt.Errorf("start from %s: %w", cfg.Dir, l.judgeStart(err))
	}
	if l.alone() {
		return l.electNow(lease(cfg))
	}
	return nil
}

// newRaft is like raft.NewRaft, but returns an error where that panics, as it does on a log with a gap.
func newRaft(conf *raft.Config, l *Log, logs raft.LogStore, transport raft.Transport) (r *raft.Raft, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("the log has a hole or the newest snapshot is damaged: %v", p)
		}
	}()
	return raft.NewRaft(conf, l.fsm, logs, l.disk, l.disk.snapshots, transport)
}

// judgeStart returns why raft did not start, and whether that is damage. A snapshot that is intact but cannot be read
// now is not damage. Then raft may report a gap in the log, because it tried the next older snapshot; that is not
// damage either.
func (l *Log) judgeStart(err error) error {
	if failed := l.failure.err(); failed != nil {
		return failed
	}
	if unread := cmp.Or(l.fsm.restore, l.disk.snapshots.refused.err()); unread != nil {
		return errors.Join(err, unread)
	}
	return asDamage(err)
}

// closeTransport closes a transport if raft does not, because it never started.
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
// believes that the cluster exists, but it has no members and would never have a leader.
func finishBootstrap(d *disk, members raft.Configuration) error {
	last, err := d.LastIndex()
	if err != nil {
		return err
	}
	taken, err := d.snapshots.List()
	if err != nil || last > 0 || len(taken) > 0 {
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

// alone reports whether this server is the only voter.
func (l *Log) alone() bool {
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

// electNow makes a single server start its election at once instead of waiting for a leader's heartbeat: raft checks
// its timeout again when the timeout gets shorter.
func (l *Log) electNow(shorter time.Duration) error {
	usual := l.raft.ReloadableConfig()
	short := usual
	short.HeartbeatTimeout = shorter
	return errors.Join(l.raft.ReloadConfig(short), l.raft.ReloadConfig(usual))
}

// snapshotWhenDue takes a snapshot whenever one is due, until ctx ends. Raft itself counts only entries, not bytes or
// changes.
func (l *Log) snapshotWhenDue(ctx context.Context) {
	for {
		select {
		case <-l.fsm.full:
		case id := <-l.disk.snapshots.damagedIDs:
			l.replaceSnapshot(id)
		case <-ctx.Done():
			return
		}
		if !l.fsm.due() {
			continue // the last snapshot has covered it in the meantime
		}
		start := time.Now()
		err := l.await(ctx, func() error { return l.raft.Snapshot().Error() })
		switch {
		case err == nil:
			l.log.Info("snapshot taken", "took", time.Since(start))
		case ctx.Err() == nil && !errors.Is(err, raft.ErrNothingNewToSnapshot):
			l.log.Warn("snapshot not taken; the log grows until one is", "err", err, "again", snapshotRetry)
			select {
			case <-time.After(snapshotRetry):
				l.fsm.since.Add(l.fsm.every) // makes it due, even if the failed one was written in part
				token(l.fsm.full)
			case <-ctx.Done():
			}
		}
	}
}
