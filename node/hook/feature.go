// Package hook is all that the agent's core and its features know of each other. Package features lists them. Start at
// Feature.
package hook

import (
	"context"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/network/routing"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Feature says where one feature attaches. Each field may be zero. The agent calls the hooks of its features in the
// order of their list. A hook that gets no context must not block.
type Feature struct {
	Tasks []Task

	Servers
	Observer
	Steps

	// NodeStatus adds to the node's status. The agent sets the times of its conditions. It must not call the Agent.
	NodeStatus func(*corev1.NodeStatus)
	PodStatus  []PodStatus
}

// Task runs in the background until ctx is done. While it has nothing to do, it waits for a hook and sets no timer. An
// error ends the agent.
type Task = func(ctx context.Context) error

// Servers takes part in what the agent exchanges with servers.
type Servers struct {
	// Register is called before each registration. The Node and its Pods are added afterwards.
	Register func(context.Context, *nodeproto.Registration)
	Request  func(*nodeproto.PodsRequest)
	// Response is called once the workers have their Pods.
	Response func(*nodeproto.PodsResponse)
	Network  *routing.Subscriber
}

// Observer is told what the agent sees on its host.
type Observer struct {
	// Relisted gets each list of the engine's Pods, after the workers. A higher number has begun later.
	Relisted      func(number uint64, pods []runtime.Pod)
	ImagesChanged func()
	// ImagesRemoved is like ImagesChanged, but is not called if images were only added.
	ImagesRemoved func()
	// Measured gets the host's free resources at the start, and whenever the node's status is refreshed.
	Measured func(runtime.Availability)
	// Refresh may look at the host before the node's status is refreshed. It is skipped if the engine is down.
	Refresh func(context.Context)
}

// Steps run in this order in the life of a Pod. Those of different Pods run concurrently.
type Steps struct {
	// Admit returns why a new Pod must wait, or no message. Call Agent.Sync when that changes.
	Admit         func(*corev1.Pod) (reason, message string)
	Images        ImageSource
	BeforeSandbox func(context.Context, *corev1.Pod)
	// BeforeCreate can delay a container with an error, such as a *runtime.WaitError.
	BeforeCreate func(context.Context, *Start) error
	BeforeStart  func(context.Context, *Start)
	AfterStart   func(*Start)
	// BeforeRemoval is called when the containers of a deleted Pod have exited.
	BeforeRemoval func(context.Context, *Removal)
	// MustVacate asks that a Pod frees its address, host ports and volumes before the slow part of its removal.
	MustVacate func(*corev1.Pod) bool
}

// ImageSource provides images that no registry has.
type ImageSource interface {
	Provides(ref string) bool
	// EnsureImage returns an image's ID. The error is a *runtime.WaitError while the image is on its way.
	EnsureImage(ctx context.Context, ref string) (string, error)
}

// Start describes a container instance that is being started.
type Start struct {
	Pod       *corev1.Pod
	Container *corev1.Container
	Attempt   int
	IsFirst   bool // no container of the Pod has run before
	Sandbox   runtime.Sandbox
	Config    nodeproto.ConfigResponse // zero if the container needs nothing from a server, or none has responded
}

// Removal describes a Pod that is about to be removed from the engine.
type Removal struct {
	Pod            *corev1.Pod
	BeforeDeletion *corev1.Pod                    // with its last status before that; nil if it is unknown
	Instances      map[string][]runtime.Container // those that have run and still exist, by container; newest first
}
