package api

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/object"
	"github.com/mainstay-cluster/mainstay/state"
)

const (
	// beatsPath is where a follower asks the leader for the nodes' last heartbeats.
	beatsPath = ServerPrefix + "heartbeats"
	// beatsEvery is how often a server copies the heartbeats from the leader. Agents send one at least every 10 s.
	beatsEvery = 5 * time.Second
)

// beatTimes maps a node's name to the time of its last heartbeat.
type beatTimes map[string]time.Time

// beats is this server's copy of the heartbeats, which never enter the log. The zero value is ready to use.
type beats struct {
	times atomic.Pointer[beatTimes] // the map is replaced, never modified
}

// last returns the time of a node's last heartbeat, or the zero time if it is unknown.
func (b *beats) last(node string) time.Time {
	if times := b.times.Load(); times != nil {
		return (*times)[node]
	}
	return time.Time{}
}

// merge takes over newer heartbeats, and forgets nodes that are gone. A new leader has not heard from silent nodes, so
// these keep their times.
func (b *beats) merge(view *state.Snapshot, heard beatTimes) {
	times := beatTimes{}
	for node := range state.List[*corev1.Node](view, "") {
		if at := later(b.last(node.Name), heard[node.Name]); !at.IsZero() {
			times[node.Name] = at
		}
	}
	b.times.Store(&times)
}

func later(a, b time.Time) time.Time {
	if b.After(a) {
		return b
	}
	return a
}

// present returns a stored Node as readers see it: with its last heartbeat and the port of its agent.
func (b *beats) present(obj object.Object) object.Object {
	node := *obj.(*corev1.Node)
	if _, text, err := net.SplitHostPort(node.Annotations[AddressAnnotation]); err == nil {
		port, _ := strconv.ParseUint(text, 10, 16) // 0 means that it is unknown
		node.Status.DaemonEndpoints.KubeletEndpoint.Port = int32(port)
	}
	heard := b.last(node.Name)
	node.Status.Conditions = slices.Clone(node.Status.Conditions)
	for i, c := range node.Status.Conditions {
		if c.Status != corev1.ConditionUnknown && heard.After(c.LastHeartbeatTime.Time) {
			node.Status.Conditions[i].LastHeartbeatTime = metav1.NewTime(heard)
		}
	}
	return &node
}

// runBeats keeps the copy of the heartbeats current until ctx ends.
func (a *API) runBeats(ctx context.Context) error {
	if a.Heard == nil {
		return nil
	}
	tick := time.NewTicker(beatsEvery)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-tick.C:
		}
		heard, err := a.leadersBeats(ctx)
		if err != nil {
			a.Log.Debug("cannot get the nodes' heartbeats", "err", err)
			continue
		}
		a.beats.merge(a.Store.View(), heard)
	}
}

// ownBeats returns the heartbeats that this server has received as the leader.
func (a *API) ownBeats() beatTimes {
	times := beatTimes{}
	for node := range state.List[*corev1.Node](a.Store.View(), "") {
		if at, ok := a.Heard(node.Name); ok {
			times[node.Name] = at.Round(0) // without the monotonic reading, like times that were sent
		}
	}
	return times
}

// leadersBeats returns the heartbeats that the leader has received.
func (a *API) leadersBeats(ctx context.Context) (beatTimes, error) {
	ctx, cancel := context.WithTimeout(ctx, beatsEvery)
	defer cancel()
	leader, err := a.leader(ctx)
	if err != nil {
		return nil, err
	}
	if leader == "" {
		return a.ownBeats(), nil
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+leader+beatsPath, nil)
	if err != nil {
		return nil, err
	}
	resp, err := a.Peers.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the leader at %s answers %s", leader, resp.Status)
	}
	var times beatTimes
	if err := json.NewDecoder(resp.Body).Decode(&times); err != nil {
		return nil, fmt.Errorf("read the answer of the leader at %s: %w", leader, err)
	}
	return times, nil
}
