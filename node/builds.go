package node

import (
	"context"
	"errors"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/build"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// builtImagesWait is how long a registration waits for the list of built images. Without them, a rebuilt cluster would
// build again. An agent that has lost its directory needs a second or more for each.
const builtImagesWait = 15 * time.Second

// runBuilds runs the node's builds until ctx is done.
func (a *agent) runBuilds(ctx context.Context) error {
	if a.cfg.Builds == nil {
		return nil
	}
	return a.cfg.Builds.Run(ctx, build.Agent{
		ImagesChanged: func() { a.reportNodeStatus(urgent) },
		ReportImages: func(ctx context.Context) error {
			a.reportNodeStatus(urgent)
			return a.deps.statusManager.flush(ctx)
		},
		PodImages: a.podImages,
	})
}

// watchBuiltImages notices deleted images until ctx is done. watchImages may sleep too long for that.
func (a *agent) watchBuiltImages(ctx context.Context) error {
	for a.cfg.Builds != nil && a.deps.relister.imageEvents.Wait(ctx) {
		start := time.Now()
		a.cfg.Builds.DropMissingImages(ctx)
		backoff.Sleep(ctx, time.Since(start)) // a prune causes many events
	}
	return nil
}

// knownBuildWork returns the work from the last poll.
func (a *agent) knownBuildWork() nodeproto.BuildWork {
	if a.cfg.Builds == nil {
		return nodeproto.BuildWork{}
	}
	return a.cfg.Builds.Work()
}

// listBuiltImages updates the list of built images. After an error, watchImages tries again.
func (a *agent) listBuiltImages(ctx context.Context, limit time.Duration) {
	if a.cfg.Builds == nil {
		return
	}
	ctx, cancel := context.WithTimeoutCause(ctx, limit, errEngineUnresponsive)
	defer cancel()
	if err := a.cfg.Builds.ListImages(ctx); err != nil {
		a.cfg.Log.Debug("cannot list built images", "err", err)
		a.deps.relister.imagesChanged.Send()
	}
}

// mustKeepBuilt reports whether garbage collection must spare an image, because no registry could replace it.
func (a *agent) mustKeepBuilt(image runtime.UnusedImage) bool {
	return slices.ContainsFunc(image.Names, func(name string) bool {
		return object.IsBuiltImage(name) && (a.cfg.Builds == nil || a.cfg.Builds.MustKeep(name))
	})
}

// nodeImages returns the images for the node's status. Servers rely on the built ones, so all of those are listed.
func nodeImages(cfg *Config, state nodeState) []corev1.ContainerImage {
	if cfg.Builds == nil {
		return reportedImages(state.Images, state.PrePull.Pulled)
	}
	var others []corev1.ContainerImage
	for _, image := range state.Images {
		image.Names = slices.DeleteFunc(slices.Clone(image.Names), object.IsBuiltImage)
		if len(image.Names) > 0 {
			others = append(others, image)
		}
	}
	pulled := slices.DeleteFunc(slices.Clone(state.PrePull.Pulled), object.IsBuiltImage)
	return slices.Concat(reportedImages(others, pulled), cfg.Builds.Images())
}

// ensureImage is like the runtime's EnsureImage, but gets a built image from another node. The error is a
// *runtime.WaitError while such an image is on its way.
func (d *workerDeps) ensureImage(
	ctx context.Context, ref string, policy corev1.PullPolicy, secrets runtime.PullSecrets,
) (string, error) {
	if d.builds != nil && object.IsBuiltImage(ref) {
		return d.builds.EnsureImage(ctx, ref)
	}
	return d.rt.EnsureImage(ctx, ref, policy, secrets)
}

// ensureBuiltVolumes ensures the built images that a Pod mounts. The runtime pulls the others itself.
func (d *workerDeps) ensureBuiltVolumes(ctx context.Context, pod *corev1.Pod) (err error) {
	for i := range pod.Spec.Volumes {
		if image := pod.Spec.Volumes[i].Image; image != nil && object.IsBuiltImage(image.Reference) {
			_, ensureErr := d.ensureImage(ctx, image.Reference, image.PullPolicy, nil)
			err = errors.Join(err, ensureErr)
		}
	}
	return err
}
