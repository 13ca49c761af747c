// Package raftlog replicates the store's log: it implements state.Log with hashicorp/raft on bbolt, and handles leader
// election, membership and snapshots. It never looks into an entry and decides nothing about the cluster. If the disk
// cannot be trusted, it stops for good (see Done). If the disk is full, it waits for space. Start at Open, then
// Log.Lead. DESIGN.md explains what it relies on in raft, and why it wraps so much of it.
package raftlog

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/mainstay-cluster/mainstay/state"
)

// Config says where a server keeps its log and how it reaches the others.
type Config struct {
	Dir   string       // used by this package alone; created with mode 0700 if it is missing
	ID    string       // the server's name in the cluster, which never changes
	Store *state.Store // must be empty; Open restores the snapshot into it, then raft replays the log
	Log   *slog.Logger // nil discards all messages

	// Bootstrap starts a cluster of this one server if Dir holds no log yet. Without it, an empty server waits until it
	// is added to a cluster.
	Bootstrap bool
	// Streams connect to the other servers. Nil means that there will never be any.
	Streams *Streams
	// Registry receives the metrics. Nil means none.
	Registry prometheus.Registerer
	// SnapshotBytes is how many bytes are appended between two snapshots. 0 means 256 MiB.
	SnapshotBytes int64
	// Patience is how long the leader may be silent before the other servers start an election. 0 means 300 ms. Set
	// more on hosts that are often busy for longer than that. It should be the same on all servers.
	Patience time.Duration
	// Look opens the log for inspection only. Then a damaged log is an error and is not set aside, and a server that
	// has lost its log does not ask the others for it.
	Look bool

	failpoints failpoints // for tests
	trailing   uint64     // for tests: how many entries a snapshot leaves in the log; 0 means trailingLogs
}

func withDefaults(cfg Config) Config {
	cfg.Log = cmp.Or(cfg.Log, slog.New(slog.DiscardHandler))
	cfg.SnapshotBytes = cmp.Or(cfg.SnapshotBytes, snapshotBytes)
	cfg.Patience = cmp.Or(cfg.Patience, patience)
	return cfg
}

// Log is this server's member of the replicated log. It implements state.Log and is safe for concurrent use.
type Log struct {
	id      string
	member  raft.ServerID // this server's name in raft
	log     *slog.Logger
	raft    *raft.Raft
	peers   raft.Transport
	disk    *disk
	logs    raft.LogStore // disk behind a cache
	fsm     *fsm
	metrics *metrics
	failure *failure
	streams *Streams // nil if there are no other servers
	asker   *asker
	news    *news
	opened  time.Time

	stop      context.CancelFunc
	owned     sync.WaitGroup // the goroutines that Log.begin started
	closeOnce sync.Once
	closeErr  error

	changing chan struct{} // capacity 1: full while a change of members is under way

	mu        sync.Mutex
	confirmed uint64 // the last term in which this server led and had applied all earlier entries; guarded by mu
}

var _ state.Log = (*Log)(nil)

// Open starts this server's member of the log. It restores the newest good snapshot into cfg.Store and starts to replay
// the log; Lead and Append wait until that is done. The caller must keep other processes out of cfg.Dir.
//
// If the log is damaged and other servers have its content, Open sets the log aside and starts with an empty one. Such
// a server has no vote until the leader has made it a member again. Otherwise the error says what to do with the
// directory.
func Open(cfg Config) (*Log, error) {
	cfg = withDefaults(cfg)
	var empty bytes.Buffer
	if err := cfg.Store.View().Persist(&empty); err != nil {
		return nil, fmt.Errorf("look at the store: %w", err)
	}
	if cfg.failpoints == nil {
		enableFailpoints(&cfg)
	}
	peers := transport(cfg)
	l, err := open(cfg, peers)
	if isDamage(err) {
		why := err
		if err = setAside(cfg, why); err != nil {
			err = fmt.Errorf("%w: %w: %s", why, err, remedy(cfg.Dir))
		} else if err = cfg.Store.Restore(&empty); err == nil {
			l, err = open(cfg, peers)
		}
	}
	if err != nil {
		return nil, errors.Join(err, closeTransport(peers))
	}
	l.begin(cfg)
	return l, nil
}

// open starts raft on the content of cfg.Dir.
func open(cfg Config, peers raft.Transport) (*Log, error) {
	failure := newFailure()
	d, err := openDisk(cfg, failure)
	if err != nil {
		return nil, err
	}
	l := &Log{
		id:       cfg.ID,
		member:   raft.ServerID(d.identity.now().Member),
		log:      cfg.Log,
		peers:    peers,
		disk:     d,
		failure:  failure,
		streams:  cfg.Streams,
		asker:    &asker{streams: cfg.Streams, idle: map[string][]net.Conn{}},
		news:     newNews(),
		changing: make(chan struct{}, 1),
		opened:   time.Now(),
	}
	l.fsm = newFSM(cfg.Store, failure, cfg.SnapshotBytes)
	l.fsm.failpoints = cfg.failpoints
	if l.fsm.replay, err = d.LastIndex(); err == nil {
		err = onOwnGoroutine(failure, func() error { return l.start(cfg) })
	}
	if err != nil {
		return nil, errors.Join(err, d.close())
	}
	return l, nil
}

// begin starts the goroutines that run beside raft.
func (l *Log) begin(cfg Config) {
	l.metrics = newMetrics(cfg.Registry, l)
	ctx, stop := context.WithCancel(context.Background())
	l.stop = stop
	l.owned.Go(func() { l.snapshotWhenDue(ctx) })
	l.owned.Go(func() { l.news.follow(ctx, l.raft) })
	l.owned.Go(func() { l.followMembers(ctx) })
	if l.streams == nil {
		return
	}
	l.owned.Go(func() { l.answerAll(ctx) })
	others, self := l.peers.(*peerTransport), self(l)
	others.self.Store(&self)
	l.owned.Go(func() {
		others.forward(ctx, func() bool {
			_, member := l.suffrage()
			return member
		})
	})
	l.owned.Go(func() { l.watchPort(ctx, portCheckEvery*cfg.Patience) })
	if l.disk.identity.now().Lost && !cfg.Look {
		l.owned.Go(func() { l.rejoin(ctx) })
	}
}

// Done is closed when this server must stop: its disk has failed (being full does not count), it cannot read an entry,
// or raft refuses to write for good. Err returns the reason. No write is acknowledged any more, and the process should
// exit.
func (l *Log) Done() <-chan struct{} { return l.failure.done }

// Err returns why Done is closed, or nil before that.
func (l *Log) Err() error { return l.failure.err() }

// Leader returns the current leader as far as this server knows. Both values are "" if there is none.
func (l *Log) Leader() (id, address string) {
	addr, server := l.raft.LeaderWithID()
	if server == l.member && !l.leads() {
		return "", ""
	}
	return serverOf(server), string(addr)
}

// Close stops this server's member and releases the directory. Callers that wait in Append or Lead return. The log
// stays as it is.
func (l *Log) Close() error {
	l.closeOnce.Do(func() {
		l.stop()
		l.disk.stop()
		ended := l.raft.Shutdown()
		err := errors.Join(closeTransport(l.peers), ended.Error()) // in this order: raft waits for its pending requests
		l.owned.Wait()
		l.metrics.unregister()
		l.closeErr = errors.Join(err, l.disk.close())
	})
	return l.closeErr
}

// failure is the first reason why the server must stop. It is safe for concurrent use.
type failure struct {
	once  sync.Once
	cause error
	done  chan struct{}
}

func newFailure() *failure { return &failure{done: make(chan struct{})} }

func (f *failure) set(err error) {
	f.once.Do(func() {
		f.cause = err
		close(f.done)
	})
}

func (f *failure) err() error {
	select {
	case <-f.done:
		return f.cause
	default:
		return nil
	}
}

// onOwnGoroutine runs start on a new goroutine, because disk.mustWrite ends the goroutine that calls it if the disk has
// failed.
func onOwnGoroutine(f *failure, start func() error) error {
	done := make(chan error, 1)
	go func() {
		defer close(done)
		done <- start()
	}()
	if err, returned := <-done; returned {
		return err
	}
	return errors.Join(errors.New("start raft"), f.err())
}

// await waits for one of raft's futures, which do not support contexts.
func (l *Log) await(ctx context.Context, wait func() error) error {
	done := make(chan error, 1)
	go func() { done <- wait() }()
	select {
	case err := <-done:
		return err
	case <-l.failure.done:
		return l.failure.cause
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// enqueueTimeout limits how long an entry waits until raft accepts it. It is longer than a healthy disk takes to write
// the entry before it.
const enqueueTimeout = 10 * time.Second

// Append implements state.Log.
func (l *Log) Append(ctx context.Context, entry []byte) ([]error, error) {
	start := time.Now()
	var results []error
	err := l.await(ctx, func() error {
		future := l.raft.Apply(entry, enqueueTimeout)
		if err := future.Error(); err != nil {
			return err
		}
		applied, ok := future.Response().(applied)
		if !ok {
			return errors.New("the entry was not applied here")
		}
		results = applied.results
		return nil
	})
	if err != nil {
		return nil, outcome(err)
	}
	l.metrics.appended(len(entry), time.Since(start))
	return results, nil
}

// outcome maps raft's errors to state.ErrNotLeader and state.ErrUnknown.
func outcome(err error) error {
	switch {
	case errors.Is(err, raft.ErrNotLeader),
		errors.Is(err, raft.ErrEnqueueTimeout),
		errors.Is(err, raft.ErrLeadershipTransferInProgress):
		return fmt.Errorf("%w: %w", state.ErrNotLeader, err)
	default:
		return fmt.Errorf("%w: %w", state.ErrUnknown, err)
	}
}
