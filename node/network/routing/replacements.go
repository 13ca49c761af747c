package routing

import (
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	discoveryv1 "k8s.io/api/discovery/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/traffic"
)

// heardReplacement is the last that servers have said about the replacement of a Service.
type heardReplacement struct {
	text      string
	at        time.Time
	isExpired bool
}

// correctReplacement removes a replacement from a Service's slices if it is over, although servers have not said so.
// They may be unreachable, and clients must then not wait for a Pod that works (P5).
func (f *Follower) correctReplacement(service types.NamespacedName, byName map[string]*discoveryv1.EndpointSlice) {
	r := f.received.ReplacementOf(service)
	if !r.IsUnderWay() {
		delete(f.replacements, service)
		return
	}
	if text := r.String(); text != f.replacements[service].text {
		f.replacements[service] = heardReplacement{text: text, at: time.Now()}
	}
	if !f.replacements[service].isExpired && !f.local.hasSuccessor(byName, r) {
		return
	}
	for name, slice := range byName {
		over := *slice
		over.Annotations = maps.Clone(slice.Annotations)
		delete(over.Annotations, traffic.ReplacementAnnotation)
		byName[name] = &over
	}
}

// expireReplacements ends the replacements of which servers have said nothing new for too long. It returns their
// Services.
func (f *Follower) expireReplacements(now time.Time) (expired []types.NamespacedName) {
	for service, heard := range f.replacements {
		switch {
		case len(f.received.Slices[service]) == 0:
			delete(f.replacements, service)
		case !heard.isExpired && now.Sub(heard.at) >= traffic.MaxReplacement:
			heard.isExpired = true
			f.replacements[service] = heard
			f.updateServiceView(service)
			expired = append(expired, service)
		}
	}
	return expired
}

// hasSuccessor reports whether an endpoint is a ready Pod of this node that listens on all awaited ports.
func (l *localPods) hasSuccessor(byName map[string]*discoveryv1.EndpointSlice, r traffic.Replacement) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	isSuccessor := func(e discoveryv1.Endpoint) bool {
		if e.TargetRef == nil || ptr.Deref(e.Conditions.Terminating, false) {
			return false
		}
		pod := l.pods[e.TargetRef.UID]
		open := strings.Fields(pod.Ports)
		isClosed := func(p traffic.AwaitedPort) bool { return !slices.Contains(open, strconv.Itoa(int(p.Target))) }
		return pod.Ready && !slices.ContainsFunc(r.Ports, isClosed)
	}
	for _, slice := range byName {
		if slices.ContainsFunc(slice.Endpoints, isSuccessor) {
			return true
		}
	}
	return false
}

// hasUnreportedPause reports whether this node has paused a Pod of a Compose service, and servers have not said so yet.
func (f *Follower) hasUnreportedPause(uid types.UID) bool {
	pod := f.local.get(uid)
	if !pod.IsPaused {
		return false
	}
	for service := range f.members {
		for slice := range f.received.SelectedSlices(service) {
			if hasEndpoint(slice, uid) && !slices.Contains(traffic.PausedAddresses(slice), pod.Address) {
				return true
			}
		}
	}
	return false
}

// isHeld reports whether new connections to one of a Pod's Services wait for its successor.
func isHeld(n *nodeproto.Network, uid types.UID) bool {
	for service, byName := range n.Slices {
		for _, slice := range byName {
			if hasEndpoint(slice, uid) && len(n.ReplacementOf(service).HeldPorts()) > 0 {
				return true
			}
		}
	}
	return false
}

func hasEndpoint(slice *discoveryv1.EndpointSlice, uid types.UID) bool {
	isPod := func(e discoveryv1.Endpoint) bool { return e.TargetRef != nil && e.TargetRef.UID == uid }
	return slices.ContainsFunc(slice.Endpoints, isPod)
}
