package api

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// maxPoll limits a long poll. It is also the longest time between two signs of life of a node.
const maxPoll = time.Minute

// errNothingNew is the cause with which a long poll ends if nothing has changed.
var errNothingNew = errors.New("nothing new")

// polls wakes the long polls of nodes. The zero value is ready to use.
type polls struct {
	mu    sync.Mutex
	nodes map[string]chan struct{} // by node with an open poll; closed to wake it; guarded by mu
	// news holds, for each Pod, the version of the latest change that its node must receive. Most changes do not count:
	// they affect only the status, which comes from the node itself. Guarded by mu.
	news map[types.UID]state.Version
}

// wait returns a channel that is closed when something may have changed for a node.
func (p *polls) wait(node string) <-chan struct{} {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.nodes == nil {
		p.nodes = map[string]chan struct{}{}
	}
	if p.nodes[node] == nil {
		p.nodes[node] = make(chan struct{})
	}
	return p.nodes[node]
}

func (p *polls) wake(node string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if woken, ok := p.nodes[node]; ok {
		close(woken)
		delete(p.nodes, node)
	}
}

func (p *polls) wakeAll() {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, woken := range p.nodes {
		close(woken)
	}
	clear(p.nodes)
}

// missed reports whether a node's copy of a Pod, at version has, is out of date. A version newer than the Pod's must
// come from another store, and counts as out of date.
func (p *polls) missed(pod *corev1.Pod, has string) bool {
	if has == pod.ResourceVersion {
		return false
	}
	had, err := parseVersion(has)
	if err != nil {
		return true
	}
	now, _ := parseVersion(pod.ResourceVersion) // the store has formatted it
	p.mu.Lock()
	defer p.mu.Unlock()
	news, followed := p.news[pod.UID]
	return !followed || had < news || had > now
}

// begin counts every Pod of a snapshot as changed.
func (p *polls) begin(snap *state.Snapshot) {
	news := make(map[types.UID]state.Version, state.Len[*corev1.Pod](snap))
	for pod := range state.List[*corev1.Pod](snap, "") {
		news[pod.UID], _ = parseVersion(pod.ResourceVersion) // the store has formatted it
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.news = news
}

// podChanged returns the nodes that must be told of a change, and records its version in news.
func (p *polls) podChanged(c state.Change[*corev1.Pod]) []string {
	if c.StatusAlone() {
		return nil
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.Old != nil && (c.New == nil || c.New.UID != c.Old.UID) {
		delete(p.news, c.Old.UID)
	}
	if c.New != nil {
		p.news[c.New.UID] = c.Version
	}
	return boundTo(c)
}

// follow wakes the polls of the nodes that are concerned by changes of T. One feed serves all nodes, since thousands of
// agents must not each look at every change.
func follow[T object.Object](
	ctx context.Context, a *API, begin func(*state.Snapshot), concerned func(state.Change[T]) []string,
) error {
	for {
		snap := a.Store.View()
		begin(snap)
		feed := state.Changes[T](a.Store, snap.Version)
		a.polls.wakeAll() // for the changes before the feed began
		err := wakeFor(ctx, &a.polls, feed, concerned)
		if !errors.Is(err, state.ErrCompacted) {
			return err
		}
	}
}

// wakeFor wakes the polls of the nodes that are concerned by the changes of a feed.
func wakeFor[T object.Object](
	ctx context.Context, p *polls, feed *state.Feed[T], concerned func(state.Change[T]) []string,
) error {
	changes := make([]state.Change[T], watchBatch)
	for {
		n, err := feed.Next(ctx, changes)
		if err != nil {
			return err
		}
		for _, c := range changes[:n] {
			for _, node := range concerned(c) {
				p.wake(node)
			}
		}
		clear(changes[:n])
	}
}

// boundTo returns the nodes that a Pod was bound to before a change and is bound to after it.
func boundTo(c state.Change[*corev1.Pod]) []string {
	var nodes []string
	for _, pod := range []*corev1.Pod{c.Old, c.New} {
		if pod != nil {
			nodes = append(nodes, pod.Spec.NodeName)
		}
	}
	return nodes
}

// pullsChanged returns the node's name if the list of images that it should pull has changed.
func pullsChanged(c state.Change[*corev1.Node]) []string {
	const images = object.PullAnnotation
	if c.Old == nil || c.New == nil || c.Old.Annotations[images] == c.New.Annotations[images] {
		return nil
	}
	return []string{c.New.Name}
}

// nodePods answers as soon as the Pods of a node differ from what the node has. Thousands of requests wait here, so
// this function and its callers keep little on their stacks: Go shrinks a stack once three quarters of it are free.
func (a *API) nodePods(ctx context.Context, id Identity, req *link.PodsRequest) (*link.PodsResponse, error) {
	if err := checkOwnNode(id, req.Node); err != nil {
		return nil, err
	}
	// A server whose state is incomplete must not report Pods as gone.
	if err := a.checkReady(); err != nil {
		return nil, err
	}
	registered := func(view state.Reader) error {
		_, err := liveNode(view, req.Node)
		return err
	}
	if err := a.checkWithRefresh(ctx, registered); err != nil {
		return nil, err
	}
	a.seen(req.Node) // now, not when the poll ends: sending an answer does not prove that the agent is still there
	if _, err := a.waitFor(ctx, state.Version(req.After)); err != nil {
		return nil, unavailable(fmt.Sprintf("this server has not seen version %d yet; ask another one", req.After))
	}
	ctx, cancel := context.WithTimeoutCause(ctx, min(max(req.Wait.Duration, 0), maxPoll), errNothingNew)
	defer cancel()
	for {
		woken := a.polls.wait(req.Node)
		view := a.Store.View()
		resp := a.podsFor(view, req)
		news := len(resp.Pods) > 0 || len(resp.Gone) > 0 || !slices.Equal(resp.Pull, req.Pull) || resp.Records != nil
		if news || len(resp.Erase)+len(resp.Grow) > 0 && newOrders(view, req, resp) {
			return resp, nil
		}
		select {
		case <-woken:
		case <-ctx.Done():
			if cause := context.Cause(ctx); !errors.Is(cause, errNothingNew) {
				return nil, cause
			}
			return resp, nil
		}
	}
}

// podsFor returns what the node must be told: the Pods that it lacks or has in an old version, those of its Pods that
// are not bound to it any more, the images to pull, and the volumes to erase or to grow.
func (a *API) podsFor(view *state.Snapshot, req *link.PodsRequest) *link.PodsResponse {
	resp := &link.PodsResponse{
		Store:   clusterOf(view).Status.Store,
		Version: uint64(view.Version),
		Servers: tables.ServerAddresses(view),
		Erase:   toErase(view, req.Node),
		Grow:    toGrow(view, req.Node),
		Records: recordsFor(view, req.Node, req.Records),
	}
	if a.Authority != nil {
		resp.Authority = a.Authority()
	}
	wanted := make(map[types.UID]bool, len(req.Have))
	for pod := range state.ListBy(view, tables.PodsByNode, req.Node) {
		wanted[pod.UID] = true
		if version, has := req.Have[pod.UID]; !has || a.polls.missed(pod, version) {
			resp.Pods = append(resp.Pods, *pod)
		}
	}
	for uid := range req.Have {
		if !wanted[uid] {
			resp.Gone = append(resp.Gone, uid)
		}
	}
	slices.Sort(resp.Gone)
	if node, ok := state.Get[*corev1.Node](view, state.Key{Name: req.Node}); ok {
		resp.Pull = object.WantedImages(node)
	}
	return resp
}
