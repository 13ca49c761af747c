// Package announce tells others how each commit fares: the forge by a check, and webhooks at its end. Each Revision
// remembers who was told what, so that another leader says nothing twice and leaves nothing out. Start at Run.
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

// Listener is somebody who wants to know how commits fare.
type Listener struct {
	Name    string // identifies it in Revisions, so it must stay the same
	Pending bool   // it also wants to know what a commit waits for, not only its end
	OneEnd  bool   // once it knows how the rollout of a commit ended, it hears of no other outcome
	// Tell tells it the news. After an error it is told again, and perhaps after a success.
	Tell func(context.Context, News) error
}

// Run tells a listener how commits fare until ctx ends. Only the leader runs it.
func Run(ctx context.Context, s *state.Store, l Listener, log *slog.Logger) error {
	t := &teller{
		Listener: l,
		store:    s,
		log:      log.With("listener", l.Name),
		past:     map[string]attempts{},
	}
	for {
		// Changes after this version start another round, whenever they happen.
		changes := state.Changes[*object.Revision](s, s.View().Version)
		wait, err := t.round(ctx)
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if pause := t.judge(ctx, err); pause > 0 {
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
	// An error ends the wait, too: the next round looks at everything.
	_, _ = changes.Next(ctx, make([]state.Change[*object.Revision], 1))
}

// teller tells one listener.
type teller struct {
	Listener
	store    *state.Store
	log      *slog.Logger
	past     map[string]attempts // by Revision
	failures int                 // rounds in a row that failed
	trouble  string              // the error that was last reported; "" after an outage
}

// round tells all news that are due, oldest commit first. It returns after how long more will be due, 0 if only a
// change can bring more. An error ends the round, unless it is about one commit alone.
func (t *teller) round(ctx context.Context) (next time.Duration, err error) {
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
		if isAboutOne(err) {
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
func (t *teller) remember(ctx context.Context, revision, news string) error {
	_, err := t.store.Update(ctx, func(tx *state.Txn) error {
		if rev, ok := state.Get[*object.Revision](tx, state.Key{Name: revision}); ok {
			t.mark(tx, rev, news)
		}
		return nil
	})
	return err
}

func (t *teller) mark(tx *state.Txn, rev *object.Revision, news string) {
	marked := rev.DeepCopy()
	marked.SetTold(t.Name, news)
	tx.Update(marked)
}

// begin lets a new listener start with the present: commits that ended earlier are news to nobody.
func (t *teller) begin(ctx context.Context) error {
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
			news := "" // the active commit and the newest one are still to be told
			if rev.Name != current && i < len(all)-1 {
				news = newsOf(tx, rev, all).key()
			}
			t.mark(tx, rev, news)
		}
		return nil
	})
	return err
}

// isKnown reports whether a Revision mentions the listener, or there is none yet.
func (t *teller) isKnown(r state.Reader) bool {
	none := true
	for rev := range state.List[*object.Revision](r, "") {
		if _, known := rev.Told(t.Name); known {
			return true
		}
		none = false
	}
	return none
}
