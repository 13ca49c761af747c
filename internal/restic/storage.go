package restic

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// probeTimeout bounds a request to the target.
const probeTimeout = 30 * time.Second

var errNoResponse = fmt.Errorf("no response within %s", probeTimeout)

// storage connects to the files of a repository, without restic. That is needed because restic reports a missing
// bucket, a missing repository and a lost config file alike, and retries a dead target for 15 minutes.
type storage func(context.Context) (files, error)

// files are the files of a repository. All methods fail if the target itself does not exist.
type files interface {
	hasConfig(ctx context.Context) (bool, error)
	// list returns the base names of the files below one of restic's directories, and none if it does not exist.
	list(ctx context.Context, dir string) ([]string, error)
	remove(ctx context.Context, dir, name string) error
	close()
}

type readOnlyFiles struct{ files }

func (readOnlyFiles) remove(context.Context, string, string) error { return errReadOnly }

// contents is what a target has of a repository.
type contents struct {
	exists    bool
	snapshots []string // IDs
	keys      []string // left by an interrupted init; only set if the repository does not exist
}

var errNoConfig = errors.New("the repository has data, but no config file: put that file back, " +
	"or move the repository away to start without backups")

func (r *Repo) inspect(ctx context.Context) (found contents, err error) {
	err = r.withFiles(ctx, func(ctx context.Context, repo files) error {
		found, err = inspect(ctx, repo)
		return err
	})
	return found, err
}

func inspect(ctx context.Context, repo files) (found contents, err error) {
	if found.exists, err = repo.hasConfig(ctx); err != nil {
		return found, err
	}
	if found.exists {
		found.snapshots, err = listIDs(ctx, repo, "snapshots")
		return found, err
	}
	for _, dir := range []string{"snapshots", "index", "data"} {
		ids, err := listIDs(ctx, repo, dir)
		if err != nil {
			return found, err
		}
		if len(ids) > 0 {
			return found, errNoConfig
		}
	}
	found.keys, err = listIDs(ctx, repo, "keys")
	return found, err
}

var validID = regexp.MustCompile(`^[0-9a-f]{64}$`)

// listIDs skips temporary files.
func listIDs(ctx context.Context, repo files, dir string) ([]string, error) {
	names, err := repo.list(ctx, dir)
	return slices.DeleteFunc(names, func(name string) bool { return !validID.MatchString(name) }), err
}

// removeKeys deletes the keys of an interrupted init. They have the right password, but would open nothing.
func (r *Repo) removeKeys(ctx context.Context, keys []string) error {
	if len(keys) == 0 {
		return nil
	}
	return r.withFiles(ctx, func(ctx context.Context, repo files) error {
		for _, key := range keys {
			if err := repo.remove(ctx, "keys", key); err != nil {
				return err
			}
		}
		return nil
	})
}

// errAppendOnly means that the target can be read, but refuses to delete snapshots.
var errAppendOnly = errors.New("the target refuses deletion, so old backups are not pruned")

// checkDeletable asks the target to delete a snapshot that does not exist. restic cannot tell us: it retries a refused
// deletion, and some versions then report success. Other failures are left for restic to explain.
func (r *Repo) checkDeletable(ctx context.Context) error {
	var removeErr error
	err := r.withFiles(ctx, func(ctx context.Context, repo files) error {
		removeErr = repo.remove(ctx, "snapshots", strings.Repeat("0", 64))
		_, err := repo.hasConfig(ctx) // wrong credentials are refused too
		return err
	})
	if err == nil && errors.Is(removeErr, errDenied) {
		return errAppendOnly
	}
	return err
}

// errDenied is an HTTP server's refusal of a request.
var errDenied = errors.New("access denied")

// probe checks that the target responds.
func (r *Repo) probe(ctx context.Context) error {
	return r.withFiles(ctx, func(ctx context.Context, repo files) error {
		_, err := repo.hasConfig(ctx)
		return err
	})
}

func (r *Repo) withFiles(ctx context.Context, use func(context.Context, files) error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, probeTimeout, errNoResponse)
	defer cancel()
	repo, err := r.storage(ctx)
	if err == nil {
		defer repo.close()
		if r.cfg.ReadOnly {
			repo = readOnlyFiles{repo}
		}
		err = use(ctx, repo)
	}
	if err == nil {
		return nil
	}
	if ctx.Err() != nil {
		err = context.Cause(ctx)
	}
	return r.targetError(err)
}

func (r *Repo) targetError(err error) error {
	return fmt.Errorf("backup target: %s", r.scrub(err.Error()))
}
