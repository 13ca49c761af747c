package nodeapi

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/replica"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/state"
)

// As many changes of the network are kept as the store has objects, within these limits. An agent that has missed more
// gets the whole network, which is no larger.
const (
	minNetworkLog = 1 << 10
	maxNetworkLog = 16 << 10
)

const (
	// pausePerNode is how much each node adds to the pause between responses: twice the time needed to serve one poll.
	pausePerNode = 100 * time.Microsecond
	// maxPause limits the pause between responses. All nodes must learn about a new node within a second, and they need
	// half of that time to apply the change.
	maxPause = 500 * time.Millisecond
	// peerIntervalPerNode scales the interval between peer updates (nodes added, moved or removed) with the cluster
	// size: 100 ms for 100 nodes, 5 s for 5,000. Without this batching, announcing each new node to every other node
	// would be the largest cost when thousands join. Any other change is sent immediately, together with pending peer
	// updates.
	peerIntervalPerNode = time.Millisecond
)

// networkPublisher provides all nodes with the cluster's network. One goroutine follows the store for all of them, and
// a change is looked up and encoded only once, for any number of nodes. The zero value is ready.
type networkPublisher struct {
	polls atomic.Int32 // number of open polls

	mu      sync.Mutex
	view    *networkView  // nil until follow has started; guarded by mu
	changed chan struct{} // closed when view is replaced; guarded by mu
}

// current returns the newest view, or nil if there is none yet, and a channel that is closed when the network changes.
func (n *networkPublisher) current() (*networkView, <-chan struct{}) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.changed == nil {
		n.changed = make(chan struct{})
	}
	return n.view, n.changed
}

// publish replaces the view and wakes the polls if the network has changed. It returns how many polls it woke.
func (n *networkPublisher) publish(v *networkView) (woken int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	old := n.view
	n.view = v
	if old != nil && old.responseCache == v.responseCache {
		return 0
	}
	if n.changed != nil {
		close(n.changed)
	}
	n.changed = make(chan struct{})
	return int(n.polls.Load())
}

// run publishes a view after every change, until ctx is done.
func (n *networkPublisher) run(ctx context.Context, store *state.Store) error {
	for {
		err := n.follow(ctx, store)
		if !errors.Is(err, state.ErrCompacted) {
			return err
		}
	}
}

// follow publishes views, starting with a view whose change log is empty. It returns ErrCompacted when it has fallen
// too far behind the store.
func (n *networkPublisher) follow(ctx context.Context, store *state.Store) error {
	view := newNetworkView(store.View())
	var feeds []networkFeed
	for _, kind := range networkKinds {
		feeds = append(feeds, kind.follow(store, view.snap))
	}
	feed := mergeFeeds(feeds...)
	n.publish(view)
	var peers peerThrottle
	for {
		snap, changes, err := peers.changesAfter(ctx, store, view.snap.Version, feed)
		if err != nil {
			return err
		}
		if snap != nil {
			view = view.next(snap, changes)
		}
		if peers.shouldDelay(changes) {
			continue
		}
		woken := n.publish(view)
		peers.begin(woken)
		// The pause is long enough to serve the nodes. Changes that arrive meanwhile are sent together.
		if woken > 0 && !backoff.Sleep(ctx, min(time.Duration(woken)*pausePerNode, maxPause)) {
			return context.Cause(ctx)
		}
	}
}

// peerThrottle rate-limits peer updates: after an update has been sent, further updates are delayed until the interval
// ends.
type peerThrottle struct {
	end     time.Time
	delayed bool // there are changes to publish when the interval ends
}

// errPeerUpdatesDue interrupts the wait for changes when delayed changes are due.
var errPeerUpdatesDue = errors.New("delayed peer updates are due")

// changesAfter is like networkChangesAfter, but while changes are delayed, it waits only until the interval ends. In
// that case the snapshot is nil.
func (t *peerThrottle) changesAfter(
	ctx context.Context, store *state.Store, after state.Version, feed networkFeed,
) (*state.Snapshot, []networkChange, error) {
	if t.delayed {
		waiting, cancel := context.WithDeadlineCause(ctx, t.end, errPeerUpdatesDue)
		defer cancel()
		if _, err := store.Wait(waiting, after+1); errors.Is(err, errPeerUpdatesDue) {
			return nil, nil, nil
		}
	}
	return networkChangesAfter(ctx, store, after, feed)
}

// shouldDelay reports whether pending peer changes must wait until the current interval ends. changes are the newly
// arrived changes; any change that is not a peer update ends the wait.
func (t *peerThrottle) shouldDelay(changes []networkChange) bool {
	urgent := slices.ContainsFunc(changes, func(c networkChange) bool { return c.ref.Kind != nodeproto.KindPeer })
	t.delayed = (t.delayed || len(changes) > 0) && !urgent && time.Now().Before(t.end)
	return t.delayed
}

// begin starts a new interval, whose length is proportional to the number of nodes just woken.
func (t *peerThrottle) begin(nodes int) {
	if nodes > 0 {
		t.end = time.Now().Add(time.Duration(nodes) * peerIntervalPerNode)
	}
}

// networkChangesAfter waits for a newer version of the store. It returns a snapshot and all network changes up to that
// snapshot's version, but none newer.
func networkChangesAfter(
	ctx context.Context, store *state.Store, after state.Version, feed networkFeed,
) (*state.Snapshot, []networkChange, error) {
	var changes []networkChange
	for upTo := after + 1; ; {
		snap, err := store.Wait(ctx, upTo)
		if err != nil {
			return nil, nil, err
		}
		found, err := feed()
		if err != nil {
			return nil, nil, err
		}
		changes = append(changes, found...)
		for _, c := range changes {
			upTo = max(upTo, c.version)
		}
		if upTo <= snap.Version {
			return snap, changes, nil
		}
	}
}

// serveNetwork serves the long poll for the network. It responds as soon as the node's copy is out of date.
func (h *Handler) serveNetwork(w http.ResponseWriter, r *http.Request, id auth.Identity) error {
	var req nodeproto.NetworkRequest
	if err := request.DecodeBody(r, &req); err != nil {
		return err
	}
	if err := checkOwnNode(id, req.Node); err != nil {
		return err
	}
	body, err := h.waitForNetwork(r.Context(), req)
	if err != nil {
		return err
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = w.Write(body) // an error means that the node has closed the connection
	return nil
}

// waitForNetwork returns the encoded response to a request.
func (h *Handler) waitForNetwork(ctx context.Context, req nodeproto.NetworkRequest) ([]byte, error) {
	// A server that does not know the whole network yet must not tell nodes that routes or endpoints are gone.
	if err := h.Replica.CheckReady(); err != nil {
		return nil, err
	}
	h.network.polls.Add(1)
	defer h.network.polls.Add(-1)
	store, known := h.knownVersion(req)
	// A waiting poll must keep no view. Its snapshot would keep every object in memory that is replaced meanwhile.
	err := h.longPoll(ctx, uint64(known), req.Wait.Duration, func(context.Context) (bool, <-chan struct{}) {
		view, woken := h.network.current()
		return view.hasNewsFor(known), woken
	})
	if err != nil {
		return nil, err
	}
	if view, _ := h.network.current(); view != nil && len(view.missing) > 0 && !req.KeepsMissing {
		return nil, respond.Unavailable("upgrade this agent: it would drop the policies of a missing project")
	}
	return h.network.response(store, known)
}

// knownVersion returns the ID of this store, and the version of it that a node knows: 0 if it knows another store.
func (h *Handler) knownVersion(req nodeproto.NetworkRequest) (store string, known state.Version) {
	store = replica.Cluster(h.Store.View()).Status.Store
	if req.Store == "" || req.Store != store {
		return store, 0
	}
	return store, state.Version(req.After)
}

// response returns the encoded response for a node that knows the network at version known.
func (n *networkPublisher) response(store string, known state.Version) ([]byte, error) {
	view, _ := n.current()
	if view.hasNewsFor(known) {
		return view.encodeSince(store, known)
	}
	if view == nil || !view.complete {
		return nil, respond.Unavailable("this server does not know all running Pods and Service endpoints yet")
	}
	return json.Marshal(view.empty(store))
}
