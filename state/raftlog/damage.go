package raftlog

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"
	"time"

	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/mainstay-cluster/mainstay/durable"
)

// damage is an error that means the directory no longer holds what was written to it, so this server cannot continue
// from it.
type damage struct{ err error }

// Error implements error.
func (d *damage) Error() string { return d.err.Error() }

// Unwrap makes errors.Is and errors.As find the cause.
func (d *damage) Unwrap() error { return d.err }

// asDamage marks err as damage, unless it says nothing about the content of the directory. That is so for errors of the
// operating system, and for a database that another process has open.
func asDamage(err error) error {
	var refused syscall.Errno
	switch {
	case err == nil, errors.As(err, &refused), isFull(err), isErrno(err, syscall.EIO, syscall.ENOMEM):
		return err
	case errors.Is(err, bolterrors.ErrTimeout):
		return fmt.Errorf("it is in use by another process: stop that first: %w", err)
	}
	return &damage{err}
}

func isDamage(err error) bool {
	var broken *damage
	return errors.As(err, &broken)
}

const (
	// asideDir is the subdirectory of the log's directory for damaged logs and snapshots.
	asideDir = "damaged"
	// asideKept is how many of them are kept. Each can be as large as the log, and if a disk damages more than this,
	// inspecting every single one is pointless.
	asideKept = 3
)

// setAside moves a damaged log out of the way, so that this server can start with an empty one and get everything from
// the others. It returns an error if that is not safe: without enough other servers, acknowledged entries would be
// lost.
func setAside(cfg Config, why error) error {
	path := filepath.Join(cfg.Dir, "identity")
	id, err := loadIdentity(path, cfg)
	if err != nil {
		return err
	}
	was := id.now()
	if err := mayRejoin(cfg, was); err != nil {
		return err
	}
	aside := newAsideDir(cfg.Dir)
	if err := moveLog(cfg.Dir, aside, was); err != nil {
		return fmt.Errorf("set the damaged log aside: %w", err)
	}
	cfg.Log.Error("the log of this server is damaged: it was set aside, and the other servers are asked for everything",
		"err", why, "aside", aside, "inspect", "bbolt check "+filepath.Join(aside, "raft.db"), "kept", asideKept)
	removeOldAside(cfg.Dir, cfg.Log)
	id.mu.Lock()
	id.seen.Member = markedMember(cfg.ID)
	id.seen.Index = 0
	id.seen.Lost = true
	id.mu.Unlock()
	return id.store()
}

// newAsideDir returns a path, named after the current time, for something that was just found damaged.
func newAsideDir(dir string) string {
	return filepath.Join(dir, asideDir, time.Now().UTC().Format("2006-01-02T15-04-05.000"))
}

// replaceSnapshot sets a damaged snapshot aside and schedules a new one. This server still has the state in memory, but
// needs a good snapshot to send to servers that fall behind.
func (l *Log) replaceSnapshot(id string) {
	aside := newAsideDir(l.disk.dir)
	err := os.MkdirAll(aside, 0o700)
	if err == nil {
		err = os.Rename(filepath.Join(l.disk.snapshots.dir, id), filepath.Join(aside, id))
	}
	if errors.Is(err, os.ErrNotExist) {
		_ = os.Remove(aside)
		return // It was reported twice, and the first report has been dealt with.
	}
	l.log.Error("a snapshot is damaged: it is set aside, and another one is taken",
		"snapshot", id, "aside", aside, "err", err)
	removeOldAside(l.disk.dir, l.log)
	l.fsm.since.Add(l.fsm.every)
}

// removeOldAside removes all but the newest asideKept damaged logs and snapshots. A failure is only logged.
func removeOldAside(dir string, log *slog.Logger) {
	kept, err := os.ReadDir(filepath.Join(dir, asideDir)) // by name, and so by time
	for _, old := range kept[:max(0, len(kept)-asideKept)] {
		path := filepath.Join(dir, asideDir, old.Name())
		if err = errors.Join(err, os.RemoveAll(path)); err == nil {
			log.Info("removed older damaged data", "aside", path)
		}
	}
	if err != nil {
		log.Warn("remove older damaged data", "err", err)
	}
}

// mayRejoin returns why this server must not set its log aside: there is no other server, the others are no majority
// without it, or the log was opened for inspection only.
func mayRejoin(cfg Config, was known) error {
	voters := 0
	for _, p := range was.Peers {
		if p.Voter {
			voters++
		}
	}
	switch {
	case cfg.Look:
		return errors.New("nothing was changed")
	case cfg.Streams == nil || voters == 0:
		return errors.New("no other server has what it held")
	case was.Voter && voters == 1:
		return errors.New("the one other server is no majority, and may not have all that it held")
	}
	return nil
}

// moveLog moves the files of a log to aside. The identity file is copied and stays: it says that this server has a log,
// so an empty directory is recognised as damage if this is interrupted.
func moveLog(dir, aside string, was known) error {
	if err := os.MkdirAll(aside, 0o700); err != nil {
		return err
	}
	raw, err := json.Marshal(was)
	if err != nil {
		return err
	}
	if err := durable.ReplaceFile(filepath.Join(aside, "identity"), summed(raw)); err != nil {
		return err
	}
	for _, name := range []string{"raft.db", "snapshots"} {
		err := os.Rename(filepath.Join(dir, name), filepath.Join(aside, name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	return nil
}
