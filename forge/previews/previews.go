// Package previews runs copies of Compose projects for each open pull request. gitsync/DESIGN.md says what keeps
// these from harming production. Start at Run.
package previews

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/gitsync"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/manifest/load"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	minPollInterval = time.Second            // however often polls are requested
	watchInterval   = 250 * time.Millisecond // between two looks at a preview that is starting
)

// Config is what Run needs.
type Config struct {
	IsAllowed bool           // without it, Run only removes previews
	Git       gitsync.Config // the cluster's repository
	Loader    *load.Loader   // not that of Git, so that previews do not displace production from its caches
	Forge     forge.Opener
	OnChange  func() // is called when a comment is out of date
	// WithoutPreview returns the comment for a pull request that has been closed.
	WithoutPreview func(comment string) string
	Log            *slog.Logger
}

type runner struct {
	Config
	store        *state.Store
	repositories map[string]*repository // by submodule; "" is the cluster's
	templates    map[string]*template   // by project
	statuses     forge.Sender
	lastError    string
}

// Run creates, updates and removes previews until ctx is done, and returns the cause. Only the leader runs it.
func Run(ctx context.Context, c Config, store *state.Store) error {
	r := &runner{Config: c, store: store, repositories: map[string]*repository{}, templates: map[string]*template{}}
	r.statuses.Open = c.Forge
	defer func() {
		for _, repository := range r.repositories {
			repository.close()
		}
	}()
	for {
		if err := store.Await(ctx, r.hasWork); err != nil {
			return err
		}
		start := time.Now()
		r.report(ctx, errors.Join(r.sync(ctx), r.observe(ctx), r.postStatuses(ctx)))
		r.watch(ctx, start.Add(r.Git.PollInterval()))
		backoff.Sleep(ctx, time.Until(start.Add(minPollInterval)))
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
	}
}

// PromisedWork returns what Run reports to the Watchdog.
func (c Config) PromisedWork(view state.Reader) []health.Work {
	if !c.hasWork(view) {
		return nil
	}
	return []health.Work{c.work()}
}

func (c Config) work() health.Work { return health.PollingPreviews(c.Git.PollInterval()) }

func (c Config) hasWork(view state.Reader) bool {
	cluster := tables.Cluster(view)
	if cluster == nil || cluster.Status.Revision == "" || object.IsRecovering(cluster) {
		return false
	}
	return c.IsAllowed && len(cluster.Spec.Previews) > 0 || len(cluster.Status.Previews) > 0
}

// report logs each error once.
func (r *runner) report(ctx context.Context, err error) {
	switch {
	case err == nil:
		r.lastError = ""
	case ctx.Err() == nil && err.Error() != r.lastError:
		r.lastError = err.Error()
		r.Log.Warn("cannot update previews", "err", err)
	}
}

// watch follows the previews that are starting, until the next poll is due or requested.
func (r *runner) watch(ctx context.Context, nextPoll time.Time) {
	isStarting := func(p object.Preview) bool { return p.Phase == object.PreviewStarting }
	for time.Now().Before(nextPoll) {
		before, wait := r.all(), time.Until(nextPoll)
		if slices.ContainsFunc(before, isStarting) {
			wait = min(wait, watchInterval)
		}
		select {
		case <-ctx.Done():
			return
		case <-r.Git.PollNow:
			for _, repository := range r.repositories {
				repository.open.Next = time.Time{}
			}
			return
		case <-time.After(wait):
		}
		if time.Now().Before(nextPoll) && r.observe(ctx) == nil && !equality.Semantic.DeepEqual(before, r.all()) {
			_ = r.postStatuses(ctx) // the next poll tries again, and reports errors
		}
	}
}

func (r *runner) all() []object.Preview { return tables.Cluster(r.store.View()).Status.Previews }

// edit changes the record of a preview, in one transaction with its objects.
func (r *runner) edit(ctx context.Context, namespace string, change func(*state.Txn, *object.Preview)) error {
	return r.editAll(ctx, func(tx *state.Txn, all []object.Preview) []object.Preview {
		for i := range all {
			if all[i].Namespace == namespace {
				change(tx, &all[i])
			}
		}
		return all
	})
}

// editAll replaces the records. change gets copies, and may be called again after a conflict.
func (r *runner) editAll(ctx context.Context, change func(*state.Txn, []object.Preview) []object.Preview) error {
	hasChanged := false
	err := r.store.Mutate(ctx, func(tx *state.Txn) {
		before := &tables.Cluster(tx).Status
		after := change(tx, before.DeepCopy().Previews)
		hasChanged = !equality.Semantic.DeepEqual(before.Previews, after)
		if hasChanged {
			tables.UpdateClusterStatus(tx, func(s *object.ClusterStatus) { s.Previews = after })
		}
	})
	if err == nil && hasChanged {
		r.OnChange()
	}
	return err
}
