package gitsync

import (
	"context"
	"errors"
	"time"

	"github.com/go-git/go-git/v5/plumbing"
)

// syncCommit activates a commit of the branch, or records why it waits or is rejected. After an error, nothing
// has been written, and step names the step that failed.
func (f *follower) syncCommit(ctx context.Context, tip head, since time.Time) (step string, err error) {
	isActive, upgradeNotes, err := f.recheckActive(ctx, tip)
	if isActive {
		f.rejectedBy = nil
	}
	if err != nil || isActive {
		return "activate", err
	}
	f.keptCommit = plumbing.ZeroHash // the cache may be rebuilt
	var storeErr error
	err = f.commits.withCommit(ctx, tip, func(c commit) error {
		loaded := loadedCommit{commit: c, fetchedAt: time.Now()}
		if err := f.commits.takeHeads(ctx, &loaded); err != nil {
			return err
		}
		if err := f.turn.Acquire(ctx, 1); err != nil {
			return err
		}
		defer f.turn.Release(1)
		loaded.fetcher = f.headInputs(ctx, tip)
		if err := f.loadHead(ctx, &loaded); err != nil {
			return err
		}
		loaded.notes = append(upgradeNotes, loaded.notes...)
		storeErr = f.storeCommit(ctx, loaded, since)
		return nil
	})
	switch {
	case errors.As(err, new(*unreachableError)):
		return "fetch", err
	case err != nil:
		return "load", err
	}
	return "activate", storeErr
}

func (f *follower) storeCommit(ctx context.Context, c loadedCommit, since time.Time) error {
	result, err := f.applier.storeCommit(ctx, c)
	if err != nil {
		return err
	}
	f.rejectedBy, f.synced = c.rejectedBy, otherRepositories{f.status(f.store.View()).Revision, c.taken}
	f.applier.reportResult(c, result, since)
	f.applier.queueEffect(result.effect)
	return nil
}
