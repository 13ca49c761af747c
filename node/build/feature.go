package build

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/wakeup"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// Runtime is what builds need of the engine. Package runtime describes the methods.
type Runtime interface {
	runtime.Builder
	EnsureImage(ctx context.Context, ref string, policy corev1.PullPolicy, secrets runtime.PullSecrets) (string, error)
}

// Feature attaches the Runner to an agent. Package images has its images listed, and reports them.
func (r *Runner) Feature(node *hook.Node) hook.Feature {
	agent := Agent{
		ImagesChanged: node.ReportNode,
		ReportImages: func(ctx context.Context) error {
			node.ReportNode()
			return node.Status.Flush(ctx)
		},
		PodImages: node.PodImages,
	}
	changed := wakeup.New()
	return hook.Feature{
		Tasks: []hook.Task{
			func(ctx context.Context) error { return r.Run(ctx, agent) },
			func(ctx context.Context) error { return r.watchImages(ctx, changed) },
		},
		Servers: hook.Servers{
			Request:  func(req *nodeproto.PodsRequest) { req.Builds = r.Work() },
			Response: func(resp *nodeproto.PodsResponse) { r.SetWork(resp.Builds) },
		},
		Observer: hook.Observer{ImagesRemoved: changed.Send},
		Steps:    hook.Steps{Images: r},
		NodeStatus: func(s *corev1.NodeStatus) {
			s.DeclaredFeatures = append(s.DeclaredFeatures,
				object.FeatureBuilds, nodeproto.FeatureParallelBuilds, nodeproto.FeatureBuildFirewall)
		},
	}
}

// Provides implements hook.ImageSource.
func (r *Runner) Provides(ref string) bool { return object.IsBuiltImage(ref) }

// watchImages notices deleted images until ctx is done. The next list of all images may come too late for that.
func (r *Runner) watchImages(ctx context.Context, changed wakeup.Signal) error {
	for changed.Wait(ctx) {
		start := time.Now()
		r.DropMissingImages(ctx)
		backoff.Sleep(ctx, time.Since(start)) // a prune causes many events
	}
	return nil
}
