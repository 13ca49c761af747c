// Package notify reports the progress of each commit: to the forge as a commit status, and to webhooks once the commit
// has an outcome. Each Revision records the last notification of each listener, so a new leader neither repeats nor
// skips a notification. Start at Run.
package notify

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"time"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/forge"
	"github.com/mainstay-cluster/mainstay/health"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// idleInterval is the longest time between two rounds. Each one shows the Watchdog that nothing is waiting.
const idleInterval = time.Minute

// Listener receives notifications about the progress of commits.
type Listener struct {
	Name         string // identifies the listener in Revisions, so it must be stable
	WantsPending bool   // also send notifications while a commit is in progress, not only of the outcome
	KeepsOutcome bool   // once a rollout's outcome is sent, send only a different verdict for that commit
	// Notify delivers one notification. It is retried after an error, and may be repeated even after a success.
	Notify func(context.Context, Notification) error
	// Watchdog is told whether all that is due has been delivered. It may be nil.
	Watchdog *health.Watchdog
}

// Work returns what Run reports to the Watchdog about one repository.
func (l Listener) Work(submodule string) health.Work {
	return health.SendingCommits(l.Name, submodule, idleInterval)
}

// Run notifies a listener of the progress of commits until ctx is done. Only the leader runs it.
func Run(ctx context.Context, s *state.Store, l Listener, log *slog.Logger) error {
	n := &notifier{
		Listener: l,
		store:    s,
		log:      log.With("listener", l.Name),
		attempts: map[string]attempts{},
	}
	key := state.Key{Name: l.Name}
	return engine.Operator{
		Name:     "notify",
		Triggers: []engine.Trigger{engine.Each(engine.FixedKey[*object.Revision](key))},
		Next: func(state.Reader, state.Key, time.Time) engine.Task {
			return engine.Task{At: n.pausedUntil, Do: n.runRound}
		},
	}.Run(ctx, s, log)
}

// runRound sends what is due. It handles all errors itself.
func (n *notifier) runRound(ctx context.Context) (again time.Duration, _ error) {
	submodules := tables.StatusOf(n.store.View(), "").Submodules()
	n.undelivered = map[string]error{}
	for _, submodule := range submodules {
		n.Watchdog.Begin(n.Work(submodule))
	}
	wait, err := n.notifyAll(ctx)
	_, isLimited := pauseIn(err)
	for _, submodule := range submodules {
		if isLimited { // the pause holds up all repositories
			n.undelivered[submodule] = err
		}
		n.Watchdog.Report(n.Work(submodule), n.undelivered[submodule])
	}
	delay := n.retryDelay(ctx, err)
	n.pausedUntil = time.Now().Add(delay)
	return cmp.Or(delay, engine.Sooner(wait, idleInterval)), nil
}

// notifier sends notifications to one listener.
type notifier struct {
	Listener
	store     *state.Store
	log       *slog.Logger
	attempts  map[string]attempts // keyed by Revision name
	failures  int                 // number of consecutive failed rounds
	lastError string              // the last error reported; reset to "" when an outage ends

	undelivered map[string]error // by submodule: why the last round has left something unsent
	pausedUntil time.Time        // the end of the delay after a failed round
}

// notifyAll sends every notification that is due, oldest commit first. It returns the time until the next notification
// is due, or 0 if none is waiting. An error ends the round for its repository, unless it concerns only one commit.
func (n *notifier) notifyAll(ctx context.Context) (next time.Duration, err error) {
	if err := n.initListener(ctx); err != nil {
		n.undelivered[""] = err
		return 0, err
	}
	view := n.store.View()
	all := sortedRevisions(view)
	maps.DeleteFunc(n.attempts, func(name string, _ attempts) bool {
		_, kept := state.Get[*object.Revision](view, state.Key{Name: name})
		return !kept
	})
	failed := map[string]error{} // by submodule
	var firstErr error
	for _, rev := range all {
		if failed[rev.Spec.Submodule] != nil {
			continue
		}
		notification := notificationFor(view, rev, all)
		lastKey, _ := rev.LastNotification(n.Name)
		if lastKey == notification.key() || notification.State == forge.Pending && !n.WantsPending ||
			n.KeepsOutcome && notification.reopens(lastKey) {
			continue
		}
		if lastKey == "" {
			notification.SkippedCommits = rev.SkippedCommits()
		}
		previous := n.attempts[rev.Name]
		if wait := time.Until(previous.dueAt(notification)); wait > 0 {
			next = engine.Sooner(next, wait)
			n.noteRejection(view, rev)
			continue
		}
		notification.Brought = broughtBy(rev, all)
		err := n.Notify(ctx, notification)
		if concernsOneCommit(err) {
			n.attempts[rev.Name] = previous.afterRejection(err, time.Now())
			n.noteRejection(view, rev)
			next = engine.Sooner(next, time.Until(n.attempts[rev.Name].retryAt))
			n.reportError(ctx, err)
			continue
		}
		if err == nil {
			n.attempts[rev.Name] = attempts{notifiedAt: time.Now()}
			err = n.store.Mutate(ctx, func(tx *state.Txn) { n.setLastNotification(tx, rev.Name, notification.key()) })
		}
		if _, isLimited := pauseIn(err); isLimited {
			return 0, err
		}
		if err != nil {
			n.undelivered[rev.Spec.Submodule] = err
		}
		failed[rev.Spec.Submodule], firstErr = err, cmp.Or(firstErr, err)
	}
	return next, firstErr
}

// noteRejection counts a rejected commit as undelivered if it is the head. A force push may have removed any other.
func (n *notifier) noteRejection(view state.Reader, rev *object.Revision) {
	if submodule := rev.Spec.Submodule; rev.Spec.Commit == tables.StatusOf(view, submodule).Head {
		n.undelivered[submodule] = n.attempts[rev.Name].rejection
	}
}

// setLastNotification records the listener's last notification in a Revision, if that still exists.
func (n *notifier) setLastNotification(tx *state.Txn, revision, notification string) {
	state.Edit(tx, state.Key{Name: revision}, func(rev *object.Revision) {
		rev.SetLastNotification(n.Name, notification)
	})
}

// initListener initialises a new listener. It marks past commits as already reported, so the listener gets no backlog.
func (n *notifier) initListener(ctx context.Context) error {
	return n.store.Mutate(ctx, func(tx *state.Txn) {
		if n.isKnown(tx) {
			return
		}
		all := sortedRevisions(tx)
		current := ""
		if cluster := tables.Cluster(tx); cluster != nil {
			current = cluster.Status.Revision
		}
		for i, rev := range all {
			notification := "" // the active commit and the newest commit must still be reported
			if rev.Name != current && i < len(all)-1 {
				notification = notificationFor(tx, rev, all).key()
			}
			n.setLastNotification(tx, rev.Name, notification)
		}
	})
}

// isKnown reports whether any Revision mentions the listener. It is also true if there are no Revisions yet.
func (n *notifier) isKnown(r state.Reader) bool {
	none := true
	for rev := range state.List[*object.Revision](r, "") {
		if _, known := rev.LastNotification(n.Name); known {
			return true
		}
		none = false
	}
	return none
}
