package session

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Runtime is what sessions need of the engine. Package runtime describes the methods.
type Runtime interface {
	runtime.Sessions
	runtime.LogReader
	EnsureImage(ctx context.Context, ref string, policy corev1.PullPolicy, secrets runtime.PullSecrets) (string, error)
	StopContainer(ctx context.Context, id string, grace time.Duration) error
	RemoveContainer(ctx context.Context, id string) error
}

// Feature attaches the Manager to an agent.
func (m *Manager) Feature(node *hook.Node) hook.Feature {
	agent := Agent{
		Pod: func(uid types.UID) *corev1.Pod {
			pod, _ := node.Pod(uid)
			return pod.Pod
		},
		Changed: node.Sync,
		Record:  func(pod *corev1.Pod, reason, message string) { node.Events.Normal(pod, "", reason, message) },
	}
	add := func(p *hook.PodState, s *hook.Status) { s.Debug = m.AddToStatus(p.Pod.UID, p.LastStatus, &s.PodStatus) }
	return hook.Feature{
		Tasks:     []hook.Task{func(ctx context.Context) error { return m.Run(ctx, agent) }},
		PodStatus: []hook.PodStatus{{Condition: Modified, Add: add}},
	}
}
