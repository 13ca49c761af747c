package node

import (
	"context"
	"net/netip"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/checkpoint"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/network/routing"
	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/node/status"
)

// hookAgent implements hook.Agent.
type hookAgent struct{ *agent }

func (a hookAgent) Pods() (pods []hook.Pod) {
	for _, w := range a.allWorkers() {
		pods = append(pods, hookPod(w))
	}
	return pods
}

func (a hookAgent) Pod(uid types.UID) (hook.Pod, bool) {
	if w := a.workerByUID(uid); w != nil {
		return hookPod(w), true
	}
	return hook.Pod{}, false
}

func hookPod(w *podWorker) hook.Pod {
	w.mu.Lock()
	defer w.mu.Unlock()
	return hook.Pod{
		Pod:           w.pod,
		IsTerminating: w.terminating || w.pod.DeletionTimestamp != nil,
		IsFinished:    w.finished,
		Vacated:       w.vacated,
	}
}

func (a hookAgent) Sync(uid types.UID) {
	if w := a.workerByUID(uid); w != nil {
		w.wake.Send()
	}
}

func (a hookAgent) RetryMounts(uid types.UID) {
	if w := a.workerByUID(uid); w != nil {
		w.post(func(in *inbox) { in.claimsChanged = true })
	}
}

func (a hookAgent) Evict(uid types.UID, request checkpoint.Eviction) {
	if w := a.workerByUID(uid); w != nil {
		w.post(func(in *inbox) { in.evicted = request })
	}
}

func (a hookAgent) StopPods(ctx context.Context, claim types.NamespacedName) (restart func(), err error) {
	return a.stopPodsForCopy(ctx, claim)
}

func (a hookAgent) EnsureImage(
	ctx context.Context, ref string, policy corev1.PullPolicy, secrets runtime.PullSecrets,
) (string, error) {
	return a.deps.ensureImage(ctx, ref, policy, secrets)
}

func (a hookAgent) PullSecrets(image string) runtime.PullSecrets {
	return a.deps.secretsFor(nodeproto.PullRequest{Node: a.cfg.Name, Image: image})
}

func (a hookAgent) Relist() uint64            { return a.deps.relister.request() }
func (a hookAgent) ReportNode()               { a.reportNodeStatus(status.Urgent) }
func (a hookAgent) RefreshNode()              { a.requestNodeStatusSync() }
func (a hookAgent) Released() <-chan struct{} { return a.deps.released }

// attachFeatures creates the features, and the Follower of the network, to which they may subscribe.
func (a *agent) attachFeatures() {
	cfg, deps := &a.cfg, a.deps
	node := &hook.Node{
		Agent:      hookAgent{a},
		Name:       cfg.Name,
		Client:     cfg.Client,
		Events:     deps.recorder,
		Status:     deps.statusManager,
		Checkpoint: deps.checkpoint,
		Metrics:    cfg.Metrics,
		Log:        cfg.Log,
	}
	node.IP, _ = netip.ParseAddr(deps.hostIPs[0]) // hostIPs has formatted it
	if cfg.Features != nil {
		deps.hooks = cfg.Features(node)
	}
	deps.relister.onImagesChanged = deps.hooks.imagesChanged
	subscribers := slices.Clone(cfg.Subscribers)
	for _, feature := range deps.hooks {
		if feature.Network != nil {
			subscribers = append(subscribers, *feature.Network)
		}
	}
	if cfg.Secrets != nil {
		subscribers = append(subscribers, a.hostSecretsSubscriber())
	}
	deps.routes = routing.New(routing.Config{
		Node:            cfg.Name,
		Client:          cfg.Client,
		Subscribers:     subscribers,
		Ping:            cfg.Ping,
		DataDir:         cfg.DataDir,
		Log:             cfg.Log,
		Metrics:         cfg.Metrics,
		OnProblemChange: a.requestNodeStatusSync,
	})
	node.Routes = deps.routes
}
