package operator

import (
	"context"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/sched/nodepool/provider"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

const (
	// listInterval is the time between lists while no machine is deleted. Clouds limit their requests.
	listInterval = time.Minute
	// maxCalls is how many calls of one verb may run at a time. Creations that hang do not hold up deletions.
	maxCalls = 8
)

// retryBackoff is the delay before a list or a deletion is repeated. A creation is not: its pool backs off.
var retryBackoff = backoff.Exponential{First: 5 * time.Second, Max: 5 * time.Minute}

const (
	verbCreate = "create"
	verbDelete = "delete"
	verbList   = "list"
)

// attempts is what has become of a call that is repeated.
type attempts struct {
	count     int // failed lists in a row, or deletions so far
	notBefore time.Time
}

func (a attempts) next() attempts {
	return attempts{count: a.count + 1, notBefore: time.Now().Add(retryBackoff.Delay(a.count + 1))}
}

// nextCall returns the list, or the call that the phase of a Machine asks for. The calls for one Machine share a key,
// so a creation cannot finish after a deletion.
func (l *loop) nextCall(r state.Reader, key state.Key) engine.Task {
	l.mu.Lock()
	defer l.mu.Unlock()
	cluster := tables.Cluster(r)
	call := func(verb string, at time.Time, do func(context.Context) error) engine.Task {
		return engine.Task{At: at, Group: state.Key{Name: verb}, Do: func(ctx context.Context) (time.Duration, error) {
			l.observe(ctx, verb, key.Name, do)
			return engine.Soon, nil
		}}
	}
	m, exists := state.Get[*object.Machine](r, key)
	_, isCreated := l.heard.Created[key.Name]
	switch {
	case key == listKey:
		return call(verbList, l.attempts[key].notBefore, l.list)
	case !exists:
		delete(l.heard.Created, key.Name)
		delete(l.heard.DeleteErrors, key.Name)
		delete(l.deletedAt, key.Name)
		delete(l.attempts, key)
	case m.Status.Store != cluster.Status.Store: // the phase is from a snapshot
	case m.Status.Phase == object.MachineCreating && !isCreated:
		return call(verbCreate, time.Time{}, func(ctx context.Context) error { return l.create(ctx, r, m) })
	case m.Status.Phase == object.MachineDeleting:
		return call(verbDelete, l.deletionTime(key), func(ctx context.Context) error {
			return l.Provider.Delete(ctx, provider.DeleteRequest{Cluster: cluster.Name, Name: m.Name})
		})
	}
	return engine.Task{}
}

// deletionTime returns when to delete a machine. A successful deletion is repeated only if a later list still has it.
func (l *loop) deletionTime(machine state.Key) time.Time {
	_, isListed := l.heard.Listed[machine.Name]
	deletedAt, wasDeleted := l.deletedAt[machine.Name]
	if !wasDeleted || isListed && deletedAt.Before(l.heard.ListedAt) {
		return l.attempts[machine].notBefore
	}
	return engine.Never
}

func (l *loop) create(ctx context.Context, view state.Reader, m *object.Machine) error {
	pool, ok := state.Get[*object.NodePool](view, state.Key{Name: m.Spec.Pool})
	if !ok || pool.Spec.JoinTimeout == nil {
		return fmt.Errorf("pool %s is not declared", m.Spec.Pool)
	}
	// The machine has joinTimeout to be created, and then as long to join.
	token, err := l.NewToken(ctx, m.Name, 2*pool.Spec.JoinTimeout.Duration)
	if err != nil {
		return fmt.Errorf("create a join token: %w", err)
	}
	return l.Provider.Create(ctx, provider.CreateRequest{
		Cluster:    tables.Cluster(view).Name,
		Pool:       pool.Name,
		Name:       m.Name,
		Parameters: pool.Spec.Parameters,
		Servers:    tables.ServerAddresses(view),
		Token:      token,
	})
}

func (l *loop) list(ctx context.Context) error {
	started := time.Now()
	machines, err := l.Provider.List(ctx, provider.ListRequest{Cluster: tables.Cluster(l.store.View()).Name})
	for _, work := range l.PromisedWork(l.store.View()) {
		l.Watchdog.Report(work, err)
	}
	if err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.attempts[listKey] = attempts{notBefore: time.Now().Add(listInterval)}
	l.heard.ListError = ""
	l.heard.ListedAt = started
	l.heard.Listed, l.heard.Deleted = map[string]string{}, map[string]bool{}
	for _, m := range machines {
		l.heard.Listed[m.Name] = m.Pool
	}
	for name, at := range l.deletedAt {
		l.heard.Deleted[name] = at.Before(started)
		if !l.heard.Deleted[name] {
			l.listSoon()
		}
	}
	return nil
}

// observe makes a call, and keeps its result for the next pass.
func (l *loop) observe(ctx context.Context, verb, machine string, call func(context.Context) error) {
	started := time.Now()
	err := call(ctx)
	if ctx.Err() != nil {
		return // the next leader repeats it
	}
	message, outcome := "", "success"
	if err != nil {
		message, outcome = display.OneLine(err.Error()), "error"
		l.log.Warn("node provider failed", "verb", verb, "machine", machine, "err", err)
	} else if verb != verbList {
		l.log.Info("machine "+verb+"d", "machine", machine, "took", time.Since(started))
	}
	l.metrics.calls.WithLabelValues(verb, outcome).Inc()
	l.mu.Lock()
	defer l.mu.Unlock()
	switch key := (state.Key{Name: machine}); {
	case verb == verbCreate:
		l.heard.Created[machine] = message
	case verb == verbDelete:
		l.attempts[key] = l.attempts[key].next()
		l.heard.DeleteErrors[machine] = message
		if err == nil {
			l.deletedAt[machine] = time.Now()
			l.listSoon()
		}
	case err != nil:
		l.attempts[listKey] = l.attempts[listKey].next()
		l.heard.ListError = message
	}
}

// listSoon asks for a list that can confirm a deletion. Deletions that end together share one.
func (l *loop) listSoon() {
	soon := time.Now().Add(activeInterval)
	if a := l.attempts[listKey]; a.count == 0 && a.notBefore.After(soon) {
		l.attempts[listKey] = attempts{notBefore: soon}
	}
}
