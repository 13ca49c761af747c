// Package images reports a node's images and their digests, pulls those of a rollout in advance, and removes unused
// ones. The core pulls the images of its own Pods. Start at Manager.
package images

import (
	"context"
	"sync"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/build"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Runtime is what the Manager needs of the engine. Package runtime describes the methods.
type Runtime interface {
	runtime.Host
	Images(ctx context.Context) ([]corev1.ContainerImage, error)
	EnsureImage(ctx context.Context, ref string, policy corev1.PullPolicy, secrets runtime.PullSecrets) (string, error)
	UnusedImages(ctx context.Context, needed []string) ([]runtime.UnusedImage, error)
	RemoveUnusedImage(ctx context.Context, image runtime.UnusedImage) error
}

// Manager knows the images of a node. It is safe for concurrent use.
type Manager struct {
	*hook.Node
	rt        Runtime
	builds    *build.Runner // may be nil
	settings  eviction.Settings
	prePuller *prePuller
	changed   wakeup.Signal // the engine's images may have changed
	listed    chan struct{} // closed once the images are known

	mu     sync.Mutex
	images []corev1.ContainerImage // as last listed; guarded by mu
}

// New returns a Manager that does nothing until its Feature is attached. builds may be nil.
func New(node *hook.Node, rt Runtime, builds *build.Runner, settings eviction.Settings) *Manager {
	return &Manager{
		Node:      node,
		rt:        rt,
		builds:    builds,
		settings:  settings,
		prePuller: newPrePuller(node, rt),
		changed:   wakeup.New(),
		listed:    make(chan struct{}),
	}
}

// Feature attaches the Manager to its agent.
func (m *Manager) Feature() hook.Feature {
	return hook.Feature{
		Tasks: []hook.Task{m.prePuller.run, m.watchImages},
		Servers: hook.Servers{
			Register: m.awaitList,
			Request:  func(req *nodeproto.PodsRequest) { req.Pull = m.prePuller.requested() },
			Response: func(resp *nodeproto.PodsResponse) { m.prePuller.setWanted(resp.Pull) },
		},
		Observer:   hook.Observer{ImagesChanged: m.changed.Send},
		NodeStatus: m.addToNodeStatus,
		PodStatus:  []hook.PodStatus{{Condition: object.PulledDigestsCondition, IsVerbatim: true, Add: addDigests}},
	}
}
