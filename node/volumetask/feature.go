package volumetask

import (
	"context"
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Runtime is what tasks need of the engine. Package runtime describes the methods.
type Runtime interface {
	runtime.VolumeData
	runtime.Freezer
	Volumes(ctx context.Context) ([]corev1.PersistentVolume, error)
	Pods(ctx context.Context) ([]runtime.Pod, error)
	Exec(ctx context.Context, id string, command []string) (exitCode int, output []byte, err error)
	ExecSession(
		ctx context.Context, id string, command runtime.Command, streams runtime.Streams,
	) (exitCode int, err error)
}

// Feature attaches the Runner to an agent. See Agent for reportVolumes.
func (r *Runner) Feature(node *hook.Node, reportVolumes func(context.Context) error) hook.Feature {
	agent := Agent{ReportVolumes: reportVolumes, StopPods: node.StopPods}
	return hook.Feature{
		Tasks: []hook.Task{func(ctx context.Context) error { return r.Run(ctx, agent) }},
		Servers: hook.Servers{
			Request: func(req *nodeproto.PodsRequest) { req.Tasks = r.Tasks() },
			Response: func(resp *nodeproto.PodsResponse) {
				changed := !slices.Equal(resp.Tasks, r.Tasks())
				r.SetTasks(resp.Tasks)
				if changed { // a claim may no longer be held
					retryMounts(node)
				}
			},
		},
		NodeStatus: func(s *corev1.NodeStatus) { s.DeclaredFeatures = append(s.DeclaredFeatures, r.Features()...) },
	}
}

func retryMounts(node *hook.Node) {
	for _, pod := range node.Pods() {
		for range provision.Claims(pod.Pod) {
			node.RetryMounts(pod.UID)
			break
		}
	}
}
