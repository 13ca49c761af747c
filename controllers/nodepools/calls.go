package nodepools

import (
	"context"
	"fmt"
	"time"

	"github.com/mainstay-cluster/mainstay/controllers/nodepools/provider"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/object"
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

// call identifies what the provider is asked for.
type call struct{ verb, machine string }

const (
	verbCreate = "create"
	verbDelete = "delete"
)

var list = call{verb: "list"}

// attempts is what has become of a call.
type attempts struct {
	running   bool
	count     int // failed lists in a row, or deletions so far
	notBefore time.Time
}

type result struct {
	call
	started  time.Time
	machines []provider.Machine // of a list
	err      error
}

// startCalls starts the calls that the phases of the machines ask for.
func (l *loop) startCalls(ctx context.Context) {
	if l.Provider == nil {
		return
	}
	view := l.store.View()
	cluster := tables.Cluster(view)
	for m := range state.List[*object.Machine](view, "") {
		create := call{verbCreate, m.Name}
		_, hasEnded := l.heard.Created[m.Name]
		switch {
		case m.Status.Store != cluster.Status.Store: // the phase is from a snapshot
		case l.calls[create] != nil && l.calls[create].running: // it might finish after a deletion
		case m.Status.Phase == object.MachineCreating && !hasEnded:
			l.start(ctx, create, func() ([]provider.Machine, error) { return nil, l.create(ctx, view, m) })
		case m.Status.Phase == object.MachineDeleting && l.mayExist(m.Name):
			l.start(ctx, call{verbDelete, m.Name}, func() ([]provider.Machine, error) {
				return nil, l.Provider.Delete(ctx, provider.DeleteRequest{Cluster: cluster.Name, Name: m.Name})
			})
		}
	}
	l.start(ctx, list, func() ([]provider.Machine, error) {
		return l.Provider.List(ctx, provider.ListRequest{Cluster: cluster.Name})
	})
}

// mayExist is false from a successful deletion until a later list still has the machine.
func (l *loop) mayExist(machine string) bool {
	_, isListed := l.heard.Listed[machine]
	deletedAt, wasDeleted := l.deletedAt[machine]
	return !wasDeleted || isListed && deletedAt.Before(l.heard.ListedAt)
}

// start runs a call in the background, unless it is running or must wait.
func (l *loop) start(ctx context.Context, c call, run func() ([]provider.Machine, error)) {
	if l.calls[c] == nil {
		l.calls[c] = &attempts{}
	}
	a, now := l.calls[c], time.Now()
	if a.running || now.Before(a.notBefore) || l.inFlight[c.verb] >= maxCalls {
		return
	}
	a.running = true
	l.inFlight[c.verb]++
	l.running.Go(func() {
		r := result{call: c, started: now}
		if r.machines, r.err = run(); ctx.Err() != nil {
			return // the next leader repeats it
		}
		select {
		case l.results <- r:
		case <-ctx.Done():
		}
	})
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

// record keeps the result of a call for the next pass.
func (l *loop) record(r result) {
	a := l.calls[r.call]
	a.running = false
	l.inFlight[r.verb]--
	a.count++
	a.notBefore = time.Now().Add(retryBackoff.Delay(a.count))
	message, outcome := "", "success"
	if r.err != nil {
		message, outcome = object.OneLine(r.err.Error()), "error"
		l.log.Warn("node provider failed", "verb", r.verb, "machine", r.machine, "err", r.err)
	} else if r.call != list {
		l.log.Info("machine "+r.verb+"d", "machine", r.machine, "took", time.Since(r.started))
	}
	l.metrics.calls.WithLabelValues(r.verb, outcome).Inc()
	switch r.verb {
	case verbCreate:
		l.heard.Created[r.machine] = message
	case verbDelete:
		if l.heard.DeleteErrors[r.machine] = message; r.err == nil {
			l.deletedAt[r.machine] = time.Now()
			l.listSoon()
		}
	default:
		if l.heard.ListError = message; r.err == nil {
			a.count, a.notBefore = 0, time.Now().Add(listInterval)
			l.recordList(r)
		}
	}
}

// listSoon asks for a list that can confirm a deletion. Deletions that end together share one.
func (l *loop) listSoon() {
	if a, soon := l.calls[list], time.Now().Add(activeInterval); a.count == 0 && a.notBefore.After(soon) {
		a.notBefore = soon
	}
}

func (l *loop) recordList(r result) {
	l.heard.ListedAt = r.started
	l.heard.Listed, l.heard.Deleted = map[string]string{}, map[string]bool{}
	for _, m := range r.machines {
		l.heard.Listed[m.Name] = m.Pool
	}
	for name, at := range l.deletedAt {
		if l.heard.Deleted[name] = at.Before(r.started); !l.heard.Deleted[name] {
			l.listSoon()
		}
	}
}
