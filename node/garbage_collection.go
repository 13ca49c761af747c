package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// rollbackWindow is how long an image is kept after its last use, unless the disk is really low. A rollback or a revert
// may need it, and its registry may no longer have it.
const rollbackWindow = 24 * time.Hour

// garbageCollect frees space on a disk that is filling up, without disturbing any Pod. First it removes dead
// containers, then unused images. Under disk pressure, the logs of deleted Pods go before both. The cache of
// builds goes before the images.
func (a *agent) garbageCollect(ctx context.Context) error {
	if a.hasDiskPressure() {
		a.cfg.DeletedLogs.Clear()
	}
	info, err := a.engineInfo(ctx)
	if err != nil || !a.cfg.Eviction.NeedsCleanup(info.Available) {
		return err
	}
	err = a.removeDeadContainers(ctx)
	if a.cfg.Builds != nil && a.cfg.Eviction.IsImageDiskLow(info.Available) {
		a.cfg.Builds.FreeDisk(ctx)
	}
	return errors.Join(err, a.removeUnusedImages(ctx))
}

// removeDeadContainers removes dead containers, and the emptyDir volumes of Pods that have terminated. An error for one
// Pod does not stop the cleanup of the other Pods.
func (a *agent) removeDeadContainers(ctx context.Context) error {
	pods, err := a.cfg.Runtime.Pods(ctx)
	if err != nil {
		return err
	}
	for _, p := range pods {
		w := a.workerByUID(p.Pod.UID)
		if w == nil {
			continue
		}
		pod := w.snapshot()
		stopped := podStopped(pod) && !p.Sandbox.Held
		dead := supersededContainers(p)
		if stopped && p.Sandbox.ID != "" && a.deps.checkpoint.eviction(pod.UID).Message != "" {
			dead = p.Containers // free the evicted Pod's space; its sandbox and the checkpoint still record it
		}
		var errs []error
		for _, c := range dead {
			errs = append(errs, a.cfg.Runtime.RemoveContainer(ctx, c.ID))
		}
		if stopped {
			errs = append(errs, a.cfg.Runtime.RemoveEmptyDirs(ctx, pod))
		}
		if err := errors.Join(errs...); err != nil && ctx.Err() == nil {
			w.log.Warn("cannot remove stopped containers or their files", "err", err)
		}
	}
	return nil
}

// supersededContainers returns the stopped instances that a newer instance has replaced. The newest instance of each
// container must stay, because it holds the restart count and the exit code. If the store is lost and rebuilt from Git,
// the exit code tells the servers that a Job has already run.
func supersededContainers(p runtime.Pod) []runtime.Container {
	return slices.DeleteFunc(slices.Clone(p.Containers), func(c runtime.Container) bool {
		newer := func(other runtime.Container) bool {
			return other.Name == c.Name && other.Attempt > c.Attempt && other.State != runtime.Created
		}
		return c.State != runtime.Exited || !slices.ContainsFunc(p.Containers, newer)
	})
}

// removeUnusedImages removes unused images, least recently used first, until the disk has enough free space.
func (a *agent) removeUnusedImages(ctx context.Context) error {
	unused, err := a.cfg.Runtime.UnusedImages(ctx, a.neededImages())
	if err != nil {
		return err
	}
	for _, image := range unused {
		if time.Since(image.Pulled) < a.cfg.Eviction.MinImageAge || a.mustKeepBuilt(image) {
			continue
		}
		info, err := a.engineInfo(ctx)
		if err != nil || !a.cfg.Eviction.NeedsMoreImageGC(info.Available) {
			return err
		}
		if time.Since(image.Used) < rollbackWindow && !a.cfg.Eviction.IsImageDiskLow(info.Available) {
			return nil
		}
		switch err := a.cfg.Runtime.RemoveUnusedImage(ctx, image); {
		case err == nil:
			a.reportImageRemoved(ctx, image)
		case !errors.Is(err, runtime.ErrImageInUse) && ctx.Err() == nil:
			a.cfg.Log.Warn("cannot remove an unused image", "image", image.Names, "err", err)
			a.deps.recorder.nodeEvent(corev1.EventTypeWarning, "ImageGCFailed", err.Error())
		}
	}
	return nil
}

// neededImages returns the images of all Pods on the node, and the images that were pre-pulled for a rollout.
func (a *agent) neededImages() []string {
	return slices.Concat(a.prePuller.requested(), a.deps.checkpoint.protectedImages(), a.podImages())
}

// podImages returns the images that the Pods on the node run, mount, or are about to run.
func (a *agent) podImages() (needed []string) {
	for _, w := range a.allWorkers() {
		pod := w.snapshot()
		needed = append(needed, imagesOf(pod)...)
		for c := range containers(pod) {
			pinned, _ := imageToRun(pod, c)
			needed = append(needed, pinned)
		}
		replacements, _ := object.ReplacementImages(pod)
		needed = append(needed, replacements...)
	}
	return needed
}

// imagesOf returns the images that a Pod runs or mounts.
func imagesOf(pod *corev1.Pod) (images []string) {
	for c := range containers(pod) {
		images = append(images, c.Image)
	}
	for i := range pod.Spec.Volumes {
		if image := pod.Spec.Volumes[i].Image; image != nil {
			images = append(images, image.Reference)
		}
	}
	return images
}

// reportImageRemoved tells the servers immediately that an image is gone, so that no rollout relies on the image.
func (a *agent) reportImageRemoved(ctx context.Context, image runtime.UnusedImage) {
	a.prePuller.verify(ctx)
	a.listBuiltImages(ctx, imageListTimeout)
	a.mu.Lock()
	a.state.Images = slices.DeleteFunc(slices.Clone(a.state.Images), func(listed corev1.ContainerImage) bool {
		return slices.ContainsFunc(listed.Names, func(name string) bool { return slices.Contains(image.Names, name) })
	})
	a.mu.Unlock()
	a.reportNodeStatus(urgent)
	name := image.ID
	if len(image.Names) > 0 {
		name = image.Names[0]
	}
	a.cfg.Log.Info("unused image removed", "image", name, "lastUsed", image.Used.Format(time.DateTime))
	a.deps.recorder.nodeEvent(corev1.EventTypeNormal, "ImageRemoved",
		fmt.Sprintf("Removed the unused image %s because the disk is filling up", name))
}
