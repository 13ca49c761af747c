// Package announce reports the progress of each commit: to the forge as a check, and to webhooks once the commit has an
// outcome. Each Revision records what each listener was told, so a new leader neither repeats nor skips a notification.
// Start at Run.
package announce

import (
	"context"
	"log/slog"
	"maps"
	"time"

	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// Listener receives notifications about the progress of commits.
type Listener struct {
	Name    string // identifies the listener in Revisions, so it must be stable
	Pending bool   // also notify it while a commit is in progress, not only of the outcome
	OneEnd  bool   // after it has been told a rollout's outcome, notify it of no other outcome of that commit
	// Tell delivers one notification. It is retried after an error, and may be repeated even after a success.
	Tell func(context.Context, News) error
}

// Run notifies a listener of the progress of commits until ctx ends. Only the leader runs it.
func Run(ctx context.Context, s *state.Store, l Listener, log *slog.Logger) error {
	t := &notifier{
		Listener: l,
		store:    s,
		log:      log.With("listener", l.Name),
		past:     map[string]attempts{},
	}
	for {
		// Open the feed first, so that a change during this round triggers the next one.
		changes := state.Changes[*object.Revision](s, s.View().Version)
		wait, err := t.round(ctx)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if pause := t.backoff(ctx, err); pause > 0 {
			sleep(ctx, pause)
			continue
		}
		awaitChange(ctx, changes, wait)
	}
}

func sleep(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
}

// awaitChange returns after the next change, or after d if that is not 0.
func awaitChange(ctx context.Context, changes *state.Feed[*object.Revision], d time.Duration) {
	if d > 0 {
		limited, cancel := context.WithTimeout(ctx, d)
		defer cancel()
		ctx = limited
	}
	// An error also ends the wait. That is safe, because each round checks every Revision.
	_, _ = changes.Next(ctx, make([]state.Change[*object.Revision], 1))
}

// notifier sends notifications to one listener.
type notifier struct {
	Listener
	store     *state.Store
	log       *slog.Logger
	past      map[string]attempts // keyed by Revision name
	failures  int                 // number of consecutive failed rounds
	lastError string              // the last error reported; reset to "" when an outage ends
}

// round sends every notification that is due, oldest commit first. It returns the time until the next one is due, or 0
// if none is waiting. An error ends the round, unless it concerns only one commit.
func (t *notifier) round(ctx context.Context) (next time.Duration, err error) {
	if err := t.begin(ctx); err != nil {
		return 0, err
	}
	view := t.store.View()
	all := revisions(view)
	maps.DeleteFunc(t.past, func(name string, _ attempts) bool {
		_, kept := state.Get[*object.Revision](view, state.Key{Name: name})
		return !kept
	})
	for _, rev := range all {
		news := newsOf(view, rev, all)
		told, _ := rev.Told(t.Name)
		if told == news.key() || news.State == forge.Pending && !t.Pending || t.OneEnd && news.reopens(told) {
			continue
		}
		if told == "" {
			news.Passed = rev.Passed()
		}
		past := t.past[rev.Name]
		if wait := time.Until(past.due(news)); wait > 0 {
			next = sooner(next, wait)
			continue
		}
		err := t.Tell(ctx, news)
		if concernsOneCommit(err) {
			t.past[rev.Name] = past.refused(time.Now())
			next = sooner(next, time.Until(t.past[rev.Name].retry))
			t.report(ctx, err)
			continue
		}
		if err == nil {
			t.past[rev.Name] = attempts{told: time.Now()}
			err = t.remember(ctx, rev.Name, news.key())
		}
		if err != nil {
			return 0, err
		}
	}
	return next, nil
}

func sooner(a, b time.Duration) time.Duration {
	if a == 0 {
		return b
	}
	return min(a, b)
}

// remember records in a Revision what the listener was told.
func (t *notifier) remember(ctx context.Context, revision, news string) error {
	_, err := t.store.Update(ctx, func(tx *state.Txn) error {
		if rev, ok := state.Get[*object.Revision](tx, state.Key{Name: revision}); ok {
			t.mark(tx, rev, news)
		}
		return nil
	})
	return err
}

func (t *notifier) mark(tx *state.Txn, rev *object.Revision, news string) {
	marked := rev.DeepCopy()
	marked.SetTold(t.Name, news)
	tx.Update(marked)
}

// begin initialises a new listener. It marks past commits as already reported, so the listener gets no backlog.
func (t *notifier) begin(ctx context.Context) error {
	if t.isKnown(t.store.View()) {
		return nil
	}
	_, err := t.store.Update(ctx, func(tx *state.Txn) error {
		if t.isKnown(tx) {
			return nil
		}
		all := revisions(tx)
		current := ""
		if cluster := tables.Cluster(tx); cluster != nil {
			current = cluster.Status.Revision
		}
		for i, rev := range all {
			news := "" // the active commit and the newest one must still be reported
			if rev.Name != current && i < len(all)-1 {
				news = newsOf(tx, rev, all).key()
			}
			t.mark(tx, rev, news)
		}
		return nil
	})
	return err
}

// isKnown reports whether any Revision mentions the listener. It is also true if there are no Revisions yet.
func (t *notifier) isKnown(r state.Reader) bool {
	none := true
	for rev := range state.List[*object.Revision](r, "") {
		if _, known := rev.Told(t.Name); known {
			return true
		}
		none = false
	}
	return none
}
