package api

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/state"
)

// maxNetworkLog is how many changes of the network are kept. An agent that has missed more gets the whole network.
const maxNetworkLog = 16 << 10

const (
	// restPerNode is twice the time that it takes to answer a node.
	restPerNode = 100 * time.Microsecond
	// maxRest limits the pause between answers. All nodes must know a new node within a second, and they need half of
	// that time themselves.
	maxRest = 500 * time.Millisecond
	// peersPerNode is how much each node adds to the interval between peer updates (nodes added, moved or removed). The
	// interval is a tenth of a second for a hundred nodes and five seconds for 5 000. Without it, announcing each node
	// to all others would be the largest cost when thousands join. Any other change is sent immediately, together with
	// pending peer updates.
	peersPerNode = time.Millisecond
)

// network provides all nodes with the cluster's network. One goroutine follows the store for all of them, and a change
// is looked up and encoded only once, for any number of nodes. The zero value is ready.
type network struct {
	polls atomic.Int32 // number of open polls

	mu    sync.Mutex
	now   *networkView  // nil until follow has started; guarded by mu
	woken chan struct{} // closed when now is replaced; guarded by mu
}

// current returns the newest view, or nil if there is none yet, and a channel that is closed when a newer one exists.
func (n *network) current() (*networkView, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.woken == nil {
		n.woken = make(chan struct{})
	}
	return n.now, n.woken
}

// publish replaces the view and wakes the polls if it contains any change. It returns how many polls it woke.
func (n *network) publish(v *networkView) (woken int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	old := n.now
	n.now = v
	if old != nil && old.answers == v.answers {
		return 0
	}
	if n.woken != nil {
		close(n.woken)
	}
	n.woken = make(chan struct{})
	return int(n.polls.Load())
}

// run publishes a view after every change, until ctx ends.
func (n *network) run(ctx context.Context, store *state.Store) error {
	for {
		err := n.follow(ctx, store)
		if !errors.Is(err, state.ErrCompacted) {
			return err
		}
	}
}

// follow publishes views, starting with one whose change log is empty. It returns ErrCompacted when it has fallen too
// far behind the store.
func (n *network) follow(ctx context.Context, store *state.Store) error {
	view := newNetworkView(store.View())
	var feeds []networkFeed
	for _, kind := range networkKinds {
		feeds = append(feeds, kind.follow(store, view.snap))
	}
	n.publish(view)
	var peers interval
	for {
		snap, changes, err := peers.changesAfter(ctx, store, view.snap.Version, feeds)
		if err != nil {
			return err
		}
		if snap != nil {
			view = view.next(snap, changes)
		}
		if peers.hold(changes) {
			continue
		}
		woken := n.publish(view)
		peers.begin(woken)
		if err := rest(ctx, woken); err != nil {
			return err
		}
	}
}

// interval rate-limits peer updates: after one has been sent, further ones are held until the interval ends.
type interval struct {
	end  time.Time
	held bool // there are changes to publish at the end
}

// errIntervalEnded interrupts the wait for changes when held changes are due.
var errIntervalEnded = errors.New("held changes of nodes are due")

// changesAfter is like networkChangesAfter, but while changes are held, it waits only until the interval ends. In that
// case the snapshot is nil.
func (i *interval) changesAfter(
	ctx context.Context, store *state.Store, after state.Version, feeds []networkFeed,
) (*state.Snapshot, []networkChange, error) {
	if i.held {
		waiting, cancel := context.WithDeadlineCause(ctx, i.end, errIntervalEnded)
		defer cancel()
		if _, err := store.Wait(waiting, after+1); errors.Is(err, errIntervalEnded) {
			return nil, nil, nil
		}
	}
	return networkChangesAfter(ctx, store, after, feeds)
}

// hold reports whether pending peer changes must wait until the current interval ends. changes are the newly arrived
// changes; one of any other kind ends the wait.
func (i *interval) hold(changes []networkChange) bool {
	urgent := slices.ContainsFunc(changes, func(c networkChange) bool { return c.ref.Kind != link.KindPeer })
	i.held = (i.held || len(changes) > 0) && !urgent && time.Now().Before(i.end)
	return i.held
}

// begin starts a new interval, whose length is proportional to the number of nodes just woken.
func (i *interval) begin(nodes int) {
	if nodes > 0 {
		i.end = time.Now().Add(time.Duration(nodes) * peersPerNode)
	}
}

// rest pauses after a change, long enough to answer the given number of nodes. Changes that arrive meanwhile are sent
// together.
func rest(ctx context.Context, nodes int) error {
	if nodes == 0 {
		return nil
	}
	select {
	case <-time.After(min(time.Duration(nodes)*restPerNode, maxRest)):
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// networkChangesAfter waits for a newer version of the store. It returns a snapshot and exactly the changes that the
// snapshot contains.
func networkChangesAfter(
	ctx context.Context, store *state.Store, after state.Version, feeds []networkFeed,
) (*state.Snapshot, []networkChange, error) {
	var changes []networkChange
	for upTo := after + 1; ; {
		snap, err := store.Wait(ctx, upTo)
		if err != nil {
			return nil, nil, err
		}
		for _, feed := range feeds {
			found, err := feed()
			if err != nil {
				return nil, nil, err
			}
			changes = append(changes, found...)
		}
		for _, c := range changes {
			upTo = max(upTo, c.version)
		}
		if upTo <= snap.Version {
			return snap, changes, nil
		}
	}
}

// nodeNetwork serves the long poll for the network. It answers as soon as the node's copy is out of date.
func (a *API) nodeNetwork(w http.ResponseWriter, r *http.Request, id Identity) error {
	var req link.NetworkRequest
	if err := readBody(r, &req); err != nil {
		return err
	}
	if err := checkOwnNode(id, req.Node); err != nil {
		return err
	}
	body, err := a.networkAfter(r.Context(), req)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(body) // an error means that the node has closed the connection
	return nil
}

// networkAfter returns the encoded answer to a request.
func (a *API) networkAfter(ctx context.Context, req link.NetworkRequest) ([]byte, error) {
	// A server that does not know the whole network yet must not tell nodes that routes or endpoints are gone.
	if err := a.checkReady(); err != nil {
		return nil, err
	}
	a.network.polls.Add(1)
	defer a.network.polls.Add(-1)
	known := state.Version(req.After)
	store := clusterOf(a.Store.View()).Status.Store
	if req.Store == "" || req.Store != store {
		known = 0
	}
	if _, err := a.waitFor(ctx, known); err != nil {
		return nil, unavailable(fmt.Sprintf("this server has not seen version %d yet; ask another one", known))
	}
	ctx, cancel := context.WithTimeoutCause(ctx, min(max(req.Wait.Duration, 0), maxPoll), errNothingNew)
	defer cancel()
	for {
		view, woken := a.network.current()
		if view != nil && view.settled && view.snap.Version >= known && view.differs(known) {
			return view.since(store, known)
		}
		select {
		case <-woken:
		case <-ctx.Done():
			return a.nothingNew(ctx, store, view)
		}
	}
}

// nothingNew returns the answer at the end of a poll without changes.
func (a *API) nothingNew(ctx context.Context, store string, view *networkView) ([]byte, error) {
	if cause := context.Cause(ctx); !errors.Is(cause, errNothingNew) {
		return nil, cause
	}
	if view == nil || !view.settled {
		return nil, unavailable("this server does not know yet what nodes run and the endpoints of every Service")
	}
	return json.Marshal(view.empty(store))
}
