package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"time"

	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/durable"
	"github.com/mainstay-cluster/mainstay/node/link"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// pollWait is how long a server may hold a poll. Each poll is a heartbeat, so it must be shorter than the time
	// after which servers consider a silent node dead.
	pollWait = 10 * time.Second
	// networkFile is the file in the data directory that stores the Pod range.
	networkFile = "network.json"
)

// poll registers the node and then follows which Pods servers want here, until ctx ends.
func (a *agent) poll(ctx context.Context) error {
	var after uint64
	var delay time.Duration
	registered := false
	wait := link.FirstWait(pollWait)
	for ctx.Err() == nil {
		var err error
		if a.takeLost() || !registered {
			after, err = a.register(ctx)
			registered = err == nil
		}
		if err == nil {
			after, err = a.once(ctx, after, wait)
		}
		if err == nil {
			if delay > 0 {
				a.cfg.Log.Info("a server answers again")
			}
			delay = 0
			wait.Duration = pollWait
			continue
		}
		if ctx.Err() != nil {
			return nil
		}
		registered = registered && !unknown(err)
		if delay == 0 {
			a.cfg.Log.Warn("no server answers; everything keeps running, and the agent keeps trying", "err", err)
		}
		delay = double(delay, firstRetry, maxRetry)
		wait = link.FirstWait(pollWait)
		pause(ctx, delay)
	}
	return nil
}

// errBackwards means that a server's store is not the one that the node is registered with. A Pod that is missing from
// it may have been lost rather than deleted.
var errBackwards = errors.New("the server has a new store")

// unknown reports whether err means that the server does not know this node.
func unknown(err error) bool {
	return apierrors.IsNotFound(err) || apierrors.IsConflict(err) || errors.Is(err, errBackwards)
}

// noticeLost makes poll register the node again if err says that a server does not know it.
func (a *agent) noticeLost(err error) {
	if !unknown(err) {
		return
	}
	nudge(a.lost)
}

// takeLost reports whether the node must register again.
func (a *agent) takeLost() bool {
	select {
	case <-a.lost:
		return true
	default:
		return false
	}
}

// once does one long poll and returns the store's version as of the answer.
func (a *agent) once(ctx context.Context, after uint64, wait metav1.Duration) (uint64, error) {
	a.mu.Lock()
	have := maps.Clone(a.have)
	a.mu.Unlock()
	resp, err := a.cfg.Client.Pods(ctx, link.PodsRequest{
		Node:    a.cfg.Name,
		After:   after,
		Have:    have,
		Pull:    a.pull.requested(),
		Erase:   a.keep.pendingErase(),
		Wait:    wait,
		Records: a.archive.kept(),
	})
	if err != nil {
		return after, fmt.Errorf("poll for pods: %w", err)
	}
	if resp.Version < after || resp.Store != a.store {
		a.noticeLost(errBackwards)
		return after, fmt.Errorf("poll for pods: version %d of store %q after %d of %q: %w",
			resp.Version, resp.Store, after, a.store, errBackwards)
	}
	a.learn(resp.Servers)
	if a.cfg.Told != nil {
		a.cfg.Told(resp.Authority)
	}
	a.tools.files.Tokens.Told(resp.Authority)
	a.archive.change(resp.Records)
	a.apply(ctx, resp)
	a.pull.want(resp.Pull)
	a.keep.order(resp.Erase, resp.Grow)
	a.act()
	return resp.Version, nil
}

// learn updates the servers' addresses, and passes changes to cfg.Learned, so that they survive a restart.
func (a *agent) learn(servers []string) {
	if a.cfg.Client.Learn(servers) && a.cfg.Learned != nil {
		a.cfg.Learned(servers)
	}
}

// apply hands changed Pods to their workers, and starts workers for new ones.
func (a *agent) apply(ctx context.Context, resp link.PodsResponse) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.heard = true
	for i := range resp.Pods {
		pod := &resp.Pods[i]
		_, known := a.have[pod.UID] // known but no worker: removed, and the server has not been told yet
		a.have[pod.UID] = pod.ResourceVersion
		if w := a.workers[pod.UID]; w != nil {
			w.assign(pod)
		} else if !known {
			a.employ(ctx, newWorker(a.tools, pod))
		}
	}
	for _, uid := range resp.Gone {
		delete(a.have, uid) // or the server would answer each poll at once until the Pod has stopped
		if w := a.workers[uid]; w != nil {
			a.cfg.Log.Info("pod is not wanted here any more", "pod", w.ref.Namespace+"/"+w.ref.Name, "uid", uid)
			w.dismiss()
			continue
		}
		a.tools.reporter.forget(uid)
	}
}

// register tells a server about this node and its Pods, and returns the store version that includes them.
func (a *agent) register(ctx context.Context) (version uint64, err error) {
	a.settle(ctx)
	r := link.Registration{Cluster: a.cfg.Cluster, Address: a.cfg.Address, Pods: []corev1.Pod{}}
	for _, w := range a.all() {
		r.Pods = append(r.Pods, *w.snapshot())
	}
	if r.Volumes, err = a.cfg.Runtime.Volumes(ctx); err != nil {
		a.cfg.Log.Warn("some volumes of this node cannot be read, and are not registered", "err", err)
	}
	if r.Records, err = a.archive.all(ctx); err != nil {
		a.cfg.Log.Warn("cannot read the results of Jobs from the engine, so they are not registered", "err", err)
	}
	a.mu.Lock()
	for uid := range a.have {
		if a.workers[uid] != nil {
			a.have[uid] = "" // the store may be a new one, whose versions start at 1 again
		}
	}
	v := a.vitals
	v.Ahead = a.pull.ahead()
	v.RoutingError = a.tools.routes.Problem()
	v.Networked = v.NetworkError == "" // the answer brings the Pod range, which is in use before any Pod starts
	r.Node = newNode(&a.cfg, a.tools.hostIPs, v, time.Now())
	if a.network.PodCIDR.IsValid() {
		r.Node.Spec.PodCIDR = a.network.PodCIDR.String()
	}
	keepTimes(&r.Node.Status, &a.sent)
	a.sent = r.Node.Status
	a.mu.Unlock()
	got, err := a.cfg.Client.Register(ctx, r)
	if err != nil {
		return 0, fmt.Errorf("register node %s: %w", a.cfg.Name, err)
	}
	a.store = got.Store
	a.learn(got.Servers)
	if err := a.configure(ctx, got); err != nil {
		return 0, err
	}
	a.cfg.Log.Info("node registered",
		"node", a.cfg.Name, "podCIDR", got.PodCIDR, "pods", len(r.Pods), "adopted", got.Adopted)
	return got.Version, nil
}

// settle waits a moment for the list of images, and for the readiness probes of Pods that run already.
func (a *agent) settle(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, settleTime)
	defer cancel()
	awaited := []<-chan struct{}{a.listed}
	for _, w := range a.all() {
		awaited = append(awaited, w.settled)
	}
	for _, done := range awaited {
		select {
		case <-done:
		case <-ctx.Done():
			return
		}
	}
}

// configure applies the Pod range that a server has given, and keeps it for a restart without servers.
func (a *agent) configure(ctx context.Context, got link.Registered) error {
	var network runtime.Network
	var err error
	if network.PodCIDR, err = netip.ParsePrefix(got.PodCIDR); err != nil {
		return fmt.Errorf("pod range of node %s: %w", a.cfg.Name, err)
	}
	if got.ClusterCIDR != "" {
		if network.ClusterCIDR, err = netip.ParsePrefix(got.ClusterCIDR); err != nil {
			return fmt.Errorf("pod range of the cluster: %w", err)
		}
	}
	if got.DNS != "" {
		if network.DNS, err = netip.ParseAddr(got.DNS); err != nil {
			return fmt.Errorf("nameserver of the cluster: %w", err)
		}
	}
	a.noteMove(network.PodCIDR)
	a.useNetwork(ctx, network)
	a.tools.looker.request() // Pods with addresses of another range count as stopped
	if err := a.keepRange(network); err != nil {
		a.cfg.Log.Warn("cannot save the Pod range for a restart without servers", "err", err)
	}
	return nil
}

// keepRange saves the Pod range for recallNetwork.
func (a *agent) keepRange(network runtime.Network) error {
	if a.cfg.DataDir == "" {
		return nil
	}
	raw, err := json.Marshal(network)
	if err != nil {
		return err
	}
	if err := os.MkdirAll(a.cfg.DataDir, 0o700); err != nil {
		return err
	}
	return durable.ReplaceFile(filepath.Join(a.cfg.DataDir, networkFile), raw)
}

// noteMove logs that the node has a different Pod range now, which happens if a rebuilt server gave the old one to
// another node while this one was away. Pods with old addresses restart, since nobody could reach them.
func (a *agent) noteMove(to netip.Prefix) {
	a.mu.Lock()
	from := a.network.PodCIDR
	pods := len(a.workers)
	a.mu.Unlock()
	if from.IsValid() && from != to {
		a.cfg.Log.Warn("this node's Pod range now belongs to another node: its Pods restart with new addresses",
			"former", from, "podCIDR", to, "pods", pods)
	}
}

// useNetwork applies a Pod range. If that fails, the node is not Ready and its condition says why; running Pods are
// still managed.
func (a *agent) useNetwork(ctx context.Context, network runtime.Network) {
	err := a.cfg.Runtime.Configure(ctx, network)
	if ctx.Err() != nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	was := a.vitals.NetworkError
	a.network = network
	a.vitals.Networked = err == nil
	a.vitals.NetworkError = ""
	if err != nil {
		a.vitals.NetworkError = fmt.Sprintf("configure Pod range %s: %v", network.PodCIDR, err)
	}
	if a.vitals.NetworkError == was {
		return
	}
	if err != nil {
		a.cfg.Log.Error("Pods get no addresses", "podCIDR", network.PodCIDR, "err", err)
	} else {
		a.cfg.Log.Info("Pods get addresses", "podCIDR", network.PodCIDR)
	}
	a.reportSoon()
}

// keepNetwork repairs the Pods' network if it was changed by hand, until ctx ends. If the Pod range could not be
// applied, it tries again.
func (a *agent) keepNetwork(ctx context.Context) error {
	for pause(ctx, nodeEvery) {
		a.mu.Lock()
		network, v := a.network, a.vitals
		a.mu.Unlock()
		switch {
		case v.NetworkError != "":
			a.useNetwork(ctx, network)
		case v.Networked && v.EngineError == "":
			a.repairNetwork(ctx)
		}
	}
	return nil
}

// repairNetwork repairs the Pods' network once.
func (a *agent) repairNetwork(ctx context.Context) {
	limited, cancel := context.WithTimeoutCause(ctx, lookTimeout, errEngineSilent)
	defer cancel()
	if err := a.cfg.Runtime.RepairNetwork(limited); err != nil && ctx.Err() == nil {
		a.cfg.Log.Warn("Pod network cannot be repaired", "err", err)
	}
}

// recallNetwork applies the Pod range of an earlier run, if one was kept: Pods may have to restart before a server
// answers.
func (a *agent) recallNetwork(ctx context.Context) {
	if a.cfg.DataDir == "" {
		return
	}
	var network runtime.Network
	raw, err := os.ReadFile(filepath.Join(a.cfg.DataDir, networkFile))
	if err == nil {
		err = json.Unmarshal(raw, &network)
	}
	if err == nil {
		a.useNetwork(ctx, network)
		return
	}
	if !errors.Is(err, fs.ErrNotExist) {
		a.cfg.Log.Warn("the Pod range of the last run cannot be used; waiting for a server to give it", "err", err)
	}
}
