package node

import (
	"context"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/agentfeature"
	"github.com/mainstay-cluster/mainstay/internal/ingress"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/encryption"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/volumetask"
)

// declaredFeatures returns the node's status.declaredFeatures, sorted.
func declaredFeatures(cfg *Config) []string {
	features := append(agentfeature.Supported(), podspec.InPlaceImages, ingress.FeatureMiddlewares)
	if cfg.Tasks != nil {
		features = append(features, cfg.Tasks.Features()...)
	}
	if cfg.Builds != nil {
		features = append(features, object.FeatureBuilds)
	}
	if cfg.Encryption != nil && cfg.Encryption.IsSupported() {
		features = append(features, encryption.Feature)
	}
	slices.Sort(features)
	return features
}

// runVolumeTasks runs the node's VolumeTasks until ctx is done.
func (a *agent) runVolumeTasks(ctx context.Context) error {
	if a.cfg.Tasks == nil {
		return nil
	}
	reportVolumes := func(ctx context.Context) error {
		a.volumes.relist(ctx)
		return a.deps.statusManager.flush(ctx)
	}
	return a.cfg.Tasks.Run(ctx, volumetask.Agent{ReportVolumes: reportVolumes, StopPods: a.stopPodsForCopy})
}

// knownTasks returns the tasks from the last poll.
func (a *agent) knownTasks() []nodeproto.TaskRef {
	if a.cfg.Tasks == nil {
		return nil
	}
	return a.cfg.Tasks.Tasks()
}

// setTasks passes the tasks of a poll to the runner. A change may mean that a claim is no longer held, so Pods that
// could not mount a volume try again immediately.
func (a *agent) setTasks(tasks []nodeproto.TaskRef) {
	if a.cfg.Tasks == nil {
		return
	}
	changed := !slices.Equal(tasks, a.cfg.Tasks.Tasks())
	a.cfg.Tasks.SetTasks(tasks)
	if !changed {
		return
	}
	for _, w := range a.allWorkers() {
		for range provision.Claims(w.snapshot()) {
			w.post(func(in *inbox) { in.claimsChanged = true })
			break
		}
	}
}
