// Package agenttest simulates agents. A simulated agent speaks the protocol with a server but runs no containers: its
// Pods are Ready a moment after they were requested. Thousands of agents fit into one process, to measure their load on
// a server. The package is only for tests and benchmarks. Start at Agent.
package agenttest

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
)

const (
	// pollWait and networkWait are the same as in a real agent.
	pollWait    = 10 * time.Second
	networkWait = 30 * time.Second
	// jobDuration is how long a Pod with the restart policy Never runs before it succeeds.
	jobDuration = time.Second
	// retryDelay is the delay after a failed call.
	retryDelay = 500 * time.Millisecond
)

// Agent is the simulated agent of one node. Set the exported fields before Run. Run may be called again after it has
// returned: the Pods are still there, as real containers would be.
type Agent struct {
	Name, Cluster string
	Server        string       // base URL
	Client        *http.Client // uses the node's certificate
	Address       netip.Addr   // the node's IP address
	// StartDelay is how long a Pod takes to become Ready after it was requested.
	StartDelay time.Duration
	// OnError is called for each call that failed and will be retried. It may be nil.
	OnError func(error)
	// OnConfigMap is called for each ConfigMap that the agent receives for volumes, with the number of Pods that have
	// such volumes. It may be nil.
	OnConfigMap func(cm ConfigMap, pods int)

	mu         sync.Mutex
	store      string                         // guarded by mu
	podCIDR    netip.Prefix                   // guarded by mu
	pods       map[types.UID]*pod             // guarded by mu
	have       map[types.UID]string           // sent as PodsRequest.Have; guarded by mu
	unsent     map[types.UID]bool             // Pods whose status must be reported; guarded by mu
	removed    map[types.UID]nodeproto.PodRef // removed Pods that the server has not acknowledged; guarded by mu
	wake       chan struct{}                  // capacity 1: signals unsent changes
	mounts     chan struct{}                  // closed once a Pod mounts a ConfigMap
	once       sync.Once
	mountsOnce sync.Once // closes mounts
}

// Run runs the agent until ctx ends: it registers, polls for Pods and for the network, and reports statuses.
func (a *Agent) Run(ctx context.Context) {
	a.once.Do(func() {
		a.pods = map[types.UID]*pod{}
		a.have = map[types.UID]string{}
		a.unsent = map[types.UID]bool{}
		a.removed = map[types.UID]nodeproto.PodRef{}
		a.wake = make(chan struct{}, 1)
		a.mounts = make(chan struct{})
	})
	var loops sync.WaitGroup
	loops.Go(func() { a.pollPods(ctx) })
	loops.Go(func() { a.pollNetwork(ctx) })
	loops.Go(func() { a.pollFiles(ctx) })
	loops.Go(func() { a.reportLoop(ctx) })
	loops.Wait()
}

// pollPods watches the Pods that are bound to this node. It registers first, and again whenever the server does not
// know the node.
func (a *Agent) pollPods(ctx context.Context) {
	registered := false
	after := uint64(0)
	wait := nodeproto.JitteredWait(pollWait)
	for ctx.Err() == nil {
		var err error
		if !registered {
			after, err = a.register(ctx)
			registered = err == nil
		}
		if err == nil {
			after, err = a.pollOnce(ctx, after, wait)
			wait.Duration = pollWait
		}
		if err != nil {
			wait = nodeproto.JitteredWait(pollWait)
			registered = registered && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err)
			a.backOff(ctx, err)
		}
	}
}

func (a *Agent) backOff(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	if a.OnError != nil {
		a.OnError(fmt.Errorf("node %s: %w", a.Name, err))
	}
	backoff.Sleep(ctx, retryDelay)
}

func (a *Agent) register(ctx context.Context) (version uint64, err error) {
	r := nodeproto.Registration{
		Cluster: a.Cluster,
		Node:    a.node(),
		Address: netip.AddrPortFrom(a.Address, 10250).String(),
		Pods:    []corev1.Pod{},
	}
	a.mu.Lock()
	for _, p := range a.pods {
		r.Pods = append(r.Pods, p.object())
	}
	a.mu.Unlock()
	var got nodeproto.RegisterResponse
	if err := a.post(ctx, nodeproto.PathRegister, r, into(&got)); err != nil {
		return 0, err
	}
	podCIDR, err := netip.ParsePrefix(got.PodCIDR)
	if err != nil {
		return 0, fmt.Errorf("parse the Pod CIDR: %w", err)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.podCIDR, a.store = podCIDR, got.Store
	for uid := range a.have {
		a.have[uid] = ""
	}
	return got.Version, nil
}

// wantedPods holds the fields of a PodsResponse that this agent needs.
type wantedPods struct {
	Version uint64 `json:"version"`
	Pods    []struct {
		Metadata struct {
			nodeproto.PodRef
			ResourceVersion   string       `json:"resourceVersion"`
			DeletionTimestamp *metav1.Time `json:"deletionTimestamp"`
		} `json:"metadata"`
		Spec struct {
			RestartPolicy corev1.RestartPolicy `json:"restartPolicy"`
			Containers    []container          `json:"containers"`
			Volumes       []struct {
				ConfigMap *struct{} `json:"configMap"`
			} `json:"volumes"`
		} `json:"spec"`
	} `json:"pods"`
	Gone []types.UID `json:"gone"`
}

func (a *Agent) pollOnce(ctx context.Context, after uint64, wait metav1.Duration) (uint64, error) {
	a.mu.Lock()
	have := maps.Clone(a.have)
	a.mu.Unlock()
	var got wantedPods
	err := a.post(ctx, nodeproto.PathPods, nodeproto.PodsRequest{
		Node:  a.Name,
		After: after,
		Have:  have,
		Wait:  wait,
	}, into(&got))
	if err != nil {
		return after, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range got.Pods {
		for _, v := range p.Spec.Volumes {
			if v.ConfigMap != nil {
				a.mountsOnce.Do(func() { close(a.mounts) }) // lets pollFiles begin
			}
		}
		uid := p.Metadata.UID
		a.have[uid] = p.Metadata.ResourceVersion
		if p.Metadata.DeletionTimestamp != nil {
			a.removed[uid] = p.Metadata.PodRef
			a.removePod(uid)
		} else if a.pods[uid] == nil && a.removed[uid].UID == "" {
			a.pods[uid] = a.newPod(p.Metadata.PodRef, p.Spec.Containers)
			time.AfterFunc(a.StartDelay, func() {
				a.SetReady(uid, "")
				if p.Spec.RestartPolicy == corev1.RestartPolicyNever {
					time.AfterFunc(jobDuration, func() { a.succeed(uid) })
				}
			})
		}
	}
	for _, uid := range got.Gone {
		delete(a.have, uid)
		a.removePod(uid)
	}
	a.signal()
	return got.Version, nil
}

// removePod deletes a Pod's state. The caller holds mu.
func (a *Agent) removePod(uid types.UID) {
	delete(a.pods, uid)
	delete(a.unsent, uid)
}

// pollNetwork watches the cluster's network as a real agent does, but ignores what it receives.
func (a *Agent) pollNetwork(ctx context.Context) {
	var position struct {
		Store   string `json:"store"`
		Version uint64 `json:"version"`
	}
	decode := func(body io.Reader) error { return decodeHead(body, &position) }
	for wait := nodeproto.JitteredWait(networkWait); ctx.Err() == nil; wait.Duration = networkWait {
		req := nodeproto.NetworkRequest{
			Node:  a.Name,
			Store: position.Store,
			After: position.Version,
			Wait:  wait,
		}
		if err := a.post(ctx, nodeproto.PathNetwork, req, decode); err != nil {
			a.backOff(ctx, err)
		}
	}
}
