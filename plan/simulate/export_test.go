package simulate

import (
	"context"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/controllers/engine"
	"github.com/mainstay-cluster/mainstay/plan"
	"github.com/mainstay-cluster/mainstay/state"
)

// Activate applies desired to the store itself, not to a fork.
func Activate(ctx context.Context, s *state.Store, cluster Cluster, desired []plan.Desired) error {
	f := fork{Cluster: cluster, store: s, now: time.Now(), lastStopped: map[owner]*corev1.Pod{}}
	return f.activate(ctx, f.store.View(), desired, Commit{})
}

// ApplyAndConverge is like Activate, but then also runs controllers, scheduler and simulated nodes until nothing
// changes.
func ApplyAndConverge(ctx context.Context, s *state.Store, cluster Cluster, desired []plan.Desired) error {
	return CommitAndConverge(ctx, s, cluster, desired, Commit{})
}

// CommitAndConverge is like ApplyAndConverge, for a commit with a message.
func CommitAndConverge(ctx context.Context, s *state.Store, cluster Cluster, desired []plan.Desired, c Commit) error {
	f := fork{Cluster: cluster, store: s, now: time.Now(), lastStopped: map[owner]*corev1.Pod{}}
	if err := f.activate(ctx, f.store.View(), desired, c); err != nil {
		return err
	}
	return f.converge(ctx)
}

// Agents returns the controllers that stand in for the agents of nodes.
func Agents() []engine.Controller {
	return (&fork{lastStopped: map[owner]*corev1.Pod{}}).simulatedAgents()
}
