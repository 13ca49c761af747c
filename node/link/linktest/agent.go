// Package linktest simulates agents. A simulated agent speaks the protocol with a server but runs no containers: its
// Pods are Ready a moment after they were requested. Thousands of agents fit into one process, to measure what they
// cost a server. The package is only for tests and benchmarks. Start at Agent.
package linktest

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/link"
)

const (
	// pollWait and networkWait are the same as in a real agent.
	pollWait    = 10 * time.Second
	networkWait = 30 * time.Second
	// shortRun is how long a Pod with the restart policy Never runs before it succeeds.
	shortRun = time.Second
	// retry is the pause after a call that failed.
	retry = 500 * time.Millisecond
)

// Agent is the simulated agent of one node. Set the exported fields before Run. After Run has returned, it may be
// called again: the Pods are still there, as real containers would be.
type Agent struct {
	Name, Cluster string
	Server        string       // base URL
	Client        *http.Client // uses the node's certificate
	Address       netip.Addr   // of the node
	// Start is how long a Pod takes to become Ready after it was requested.
	Start time.Duration
	// Failed is called for each call that failed and will be repeated. It may be nil.
	Failed func(error)
	// Mounted is called for each ConfigMap that the agent receives for volumes, with the number of Pods that have such
	// volumes. It may be nil.
	Mounted func(cm ConfigMap, pods int)

	mu      sync.Mutex
	store   string                    // guarded by mu
	podCIDR netip.Prefix              // guarded by mu
	pods    map[types.UID]*pod        // guarded by mu
	have    map[types.UID]string      // sent as PodsRequest.Have; guarded by mu
	unsent  map[types.UID]bool        // Pods whose status must be reported; guarded by mu
	removed map[types.UID]link.PodRef // removed Pods that the server has not acknowledged; guarded by mu
	wake    chan struct{}             // capacity 1: a token, not a queue
	mounts  chan struct{}             // closed once a Pod mounts a ConfigMap
	once    sync.Once
	begin   sync.Once // closes mounts
}

// Run runs the agent until ctx ends: it registers, polls for Pods and for the network, and reports statuses.
func (a *Agent) Run(ctx context.Context) {
	a.once.Do(func() {
		a.pods = map[types.UID]*pod{}
		a.have = map[types.UID]string{}
		a.unsent = map[types.UID]bool{}
		a.removed = map[types.UID]link.PodRef{}
		a.wake = make(chan struct{}, 1)
		a.mounts = make(chan struct{})
	})
	var g errgroup.Group
	g.Go(func() error { a.pollPods(ctx); return nil })
	g.Go(func() error { a.pollNetwork(ctx); return nil })
	g.Go(func() error { a.pollFiles(ctx); return nil })
	g.Go(func() error { a.report(ctx); return nil })
	_ = g.Wait() // they return no errors
}

// pollPods follows which Pods the server wants on this node. It registers first, and again whenever the server does not
// know the node.
func (a *Agent) pollPods(ctx context.Context) {
	registered := false
	after := uint64(0)
	wait := link.FirstWait(pollWait)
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
			wait = link.FirstWait(pollWait)
			registered = registered && !apierrors.IsNotFound(err) && !apierrors.IsConflict(err)
			a.pause(ctx, err)
		}
	}
}

func (a *Agent) pause(ctx context.Context, err error) {
	if ctx.Err() != nil {
		return
	}
	if a.Failed != nil {
		a.Failed(fmt.Errorf("node %s: %w", a.Name, err))
	}
	select {
	case <-time.After(retry):
	case <-ctx.Done():
	}
}

func (a *Agent) register(ctx context.Context) (version uint64, err error) {
	r := link.Registration{
		Cluster: a.Cluster,
		Node:    a.node(),
		Address: netip.AddrPortFrom(a.Address, 10250).String(),
		Pods:    []corev1.Pod{},
	}
	a.mu.Lock()
	for uid, p := range a.pods {
		r.Pods = append(r.Pods, p.object(uid))
	}
	a.mu.Unlock()
	var got link.Registered
	if err := a.post(ctx, link.PathRegister, r, &got); err != nil {
		return 0, err
	}
	podCIDR, err := netip.ParsePrefix(got.PodCIDR)
	if err != nil {
		return 0, fmt.Errorf("range of Pods: %w", err)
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
			link.PodRef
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
	err := a.post(ctx, link.PathPods, link.PodsRequest{
		Node:  a.Name,
		After: after,
		Have:  have,
		Wait:  wait,
	}, &got)
	if err != nil {
		return after, err
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, p := range got.Pods {
		for _, v := range p.Spec.Volumes {
			if v.ConfigMap != nil {
				a.startFiles()
			}
		}
		uid := p.Metadata.UID
		a.have[uid] = p.Metadata.ResourceVersion
		if p.Metadata.DeletionTimestamp != nil {
			a.removed[uid] = p.Metadata.PodRef
			a.forget(uid)
		} else if a.pods[uid] == nil && a.removed[uid].UID == "" {
			a.pods[uid] = a.newPod(p.Metadata.PodRef, p.Spec.Containers)
			time.AfterFunc(a.Start, func() {
				a.SetReady(uid, "")
				if p.Spec.RestartPolicy == corev1.RestartPolicyNever {
					time.AfterFunc(shortRun, func() { a.succeed(uid) })
				}
			})
		}
	}
	for _, uid := range got.Gone {
		delete(a.have, uid)
		a.forget(uid)
	}
	a.signal()
	return got.Version, nil
}

// forget removes a Pod. The caller holds mu.
func (a *Agent) forget(uid types.UID) {
	delete(a.pods, uid)
	delete(a.unsent, uid)
}

// pollNetwork follows the cluster's network as a real agent does, but ignores what it receives.
func (a *Agent) pollNetwork(ctx context.Context) {
	var known struct {
		Store   string `json:"store"`
		Version uint64 `json:"version"`
	}
	for wait := link.FirstWait(networkWait); ctx.Err() == nil; wait.Duration = networkWait {
		req := link.NetworkRequest{
			Node:  a.Name,
			Store: known.Store,
			After: known.Version,
			Wait:  wait,
		}
		if err := a.postForHead(ctx, link.PathNetwork, req, &known); err != nil {
			a.pause(ctx, err)
		}
	}
}
