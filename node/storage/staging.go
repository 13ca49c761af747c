package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/atomicfile"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

var errWritesLost = errors.New("writes to the new volume have failed, so it was deleted: is the node's disk full?")

func (s *Store) stagedDir(name string) string { return filepath.Join(s.dir, stagedPrefix+name) }

// Stage is like Mount, but the volume is neither listed nor mountable before Publish. The error is
// runtime.ErrPublished if the volume exists.
func (s *Store) Stage(ctx context.Context, pv *corev1.PersistentVolume) (string, error) {
	dir, err := s.volumeDir(pv.Name)
	if err != nil {
		return "", err
	}
	defer s.locks.Lock(pv.Name)()
	if exists(dir) {
		return "", errors.Join(runtime.ErrPublished, atomicfile.SyncDir(s.dir)) // see Publish
	}
	staged := s.stagedDir(pv.Name)
	if hasFailedWrites(staged) {
		return "", s.discardDamaged(ctx, pv.Name, nil)
	}
	if !exists(staged) {
		if err := s.create(ctx, pv, staged); err != nil {
			return "", err
		}
	}
	return s.mountData(ctx, staged, capacity(pv))
}

// Publish writes a staged volume to disk, and renames it to an ordinary volume whose record is pv. It does nothing if
// that volume exists. It never begins the rename after ctx has ended, so an Erase that follows the cancellation either
// finds the volume, or the volume never appears.
func (s *Store) Publish(ctx context.Context, pv *corev1.PersistentVolume) error {
	dir, err := s.volumeDir(pv.Name)
	if err != nil {
		return err
	}
	defer s.locks.Lock(pv.Name)()
	if exists(dir) {
		return atomicfile.SyncDir(s.dir) // the agent may have been killed right after the rename
	}
	staged := s.stagedDir(pv.Name)
	if !exists(staged) {
		return fmt.Errorf("volume %s is not staged: %w", pv.Name, fs.ErrNotExist)
	}
	data, err := s.mountData(ctx, staged, capacity(pv))
	if err != nil {
		return err
	}
	if err := SyncFileSystem(data); err != nil || hasFailedWrites(staged) {
		return s.discardDamaged(ctx, pv.Name, err)
	}
	if err := errors.Join(writeRecord(staged, pv), context.Cause(ctx)); err != nil {
		return err
	}
	if err := unmountImage(staged); err != nil && !errors.Is(err, ErrInUse) { // a mount moves with the rename
		return err
	}
	if err := os.Rename(staged, dir); err != nil {
		return err
	}
	return atomicfile.SyncDir(s.dir)
}

// discardDamaged deletes a staged volume in which a write has failed, and returns the error to report. The kernel
// reports such a failure only once, and the files look complete until they leave its cache.
func (s *Store) discardDamaged(ctx context.Context, name string, cause error) error {
	return errors.Join(errWritesLost, cause, s.eraseDir(ctx, name, s.stagedDir(name)))
}

// SyncFileSystem writes everything in a directory's file system to its disk.
func SyncFileSystem(dir string) error {
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return syncAll(root)
}

// DiscardStaged deletes all staged volumes except for those in keep. It also deletes what a crash has left behind:
// snapshots, and volumes that were being created or erased.
func (s *Store) DiscardStaged(ctx context.Context, keep []string) error {
	entries, err := os.ReadDir(s.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	var errs []error
	for _, entry := range entries {
		if err := s.discardEntry(ctx, entry.Name(), keep); err != nil {
			errs = append(errs, fmt.Errorf("delete %s: %w", filepath.Join(s.dir, entry.Name()), err))
		}
	}
	return errors.Join(errs...)
}

func (s *Store) discardEntry(ctx context.Context, entry string, keep []string) error {
	dir := filepath.Join(s.dir, entry)
	if name, isStaged := strings.CutPrefix(entry, stagedPrefix); isStaged && !slices.Contains(keep, name) {
		defer s.locks.Lock(name)()
		return s.eraseDir(ctx, name, dir)
	}
	for _, prefix := range []string{newPrefix, erasedPrefix} {
		if name, isLeftover := strings.CutPrefix(entry, prefix); isLeftover {
			defer s.locks.Lock(name)() // both exist only while this lock is held, or after a crash
			if err := unmountAll(ctx, dir); err != nil {
				return err
			}
			return s.removeDir(dir)
		}
	}
	if _, isLive := s.snapshots.Load(dir); strings.HasPrefix(entry, snapshotPrefix) && !isLive {
		return s.removeSnapshot(dir)
	}
	return nil
}
