package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/runtime"
	"github.com/mainstay-cluster/mainstay/object"
)

// cleanUp frees space on a disk that is filling up, without disturbing any Pod. First it removes what is left of
// stopped containers, then unused images.
func (a *agent) cleanUp(ctx context.Context) error {
	info, err := a.info(ctx)
	if err != nil || !a.cfg.Eviction.NeedsCleanup(info.Room) {
		return err
	}
	return errors.Join(a.removeRemains(ctx), a.removeImages(ctx))
}

// removeRemains removes dead containers, and the emptyDir volumes of Pods that have ended. If that fails for one Pod,
// it goes on with the next.
func (a *agent) removeRemains(ctx context.Context) error {
	pods, err := a.cfg.Runtime.Pods(ctx)
	if err != nil {
		return err
	}
	for _, p := range pods {
		w := a.workerOf(p.Pod)
		if w == nil {
			continue
		}
		pod := w.snapshot()
		ended := stopped(pod) && !p.Sandbox.Held
		dead := supersededContainers(p)
		if ended && p.Sandbox.ID != "" && a.tools.ledger.eviction(pod.UID).Message != "" {
			dead = p.Containers // or the eviction would free nothing; the sandbox and the ledger remember the Pod
		}
		var errs []error
		for _, c := range dead {
			errs = append(errs, a.cfg.Runtime.RemoveContainer(ctx, c.ID))
		}
		if ended {
			errs = append(errs, a.cfg.Runtime.RemoveEmptyDirs(ctx, pod))
		}
		if err := errors.Join(errs...); err != nil && ctx.Err() == nil {
			w.log.Warn("stopped containers or their files cannot be removed", "err", err)
		}
	}
	return nil
}

// supersededContainers returns the stopped attempts that a newer one has followed. The newest attempt of each container
// must stay: it holds the restart count and the exit code, from which a rebuilt cluster learns that a Job has run.
func supersededContainers(p runtime.Pod) []runtime.Container {
	return slices.DeleteFunc(slices.Clone(p.Containers), func(c runtime.Container) bool {
		newer := func(other runtime.Container) bool {
			return other.Name == c.Name && other.Attempt > c.Attempt && other.State != runtime.Created
		}
		return c.State != runtime.Exited || !slices.ContainsFunc(p.Containers, newer)
	})
}

// removeImages removes unused images, least recently used first, until the disk has enough room.
func (a *agent) removeImages(ctx context.Context) error {
	unused, err := a.cfg.Runtime.UnusedImages(ctx, a.neededImages())
	if err != nil {
		return err
	}
	for _, image := range unused {
		if time.Since(image.Pulled) < a.cfg.Eviction.MinImageAge {
			continue
		}
		info, err := a.info(ctx)
		if err != nil || !a.cfg.Eviction.NeedsFewerImages(info.Room) {
			return err
		}
		switch err := a.cfg.Runtime.RemoveUnusedImage(ctx, image); {
		case err == nil:
			a.imageRemoved(ctx, image)
		case !errors.Is(err, runtime.ErrImageInUse) && ctx.Err() == nil:
			a.cfg.Log.Warn("an unused image cannot be removed", "image", image.Names, "err", err)
			a.tools.recorder.aboutNode(corev1.EventTypeWarning, "ImageGCFailed", err.Error())
		}
	}
	return nil
}

// neededImages returns the images of all Pods on the node, and those that were pulled for a rollout (P6).
func (a *agent) neededImages() []string {
	needed := slices.Concat(a.pull.requested(), a.tools.ledger.expected())
	for _, w := range a.all() {
		pod := w.snapshot()
		needed = append(needed, imagesOf(pod)...)
		successors, _ := object.ReplacementImages(pod)
		needed = append(needed, successors...)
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

// imageRemoved tells the servers at once that an image is gone, so that no rollout relies on it (P6).
func (a *agent) imageRemoved(ctx context.Context, image runtime.UnusedImage) {
	a.pull.verify(ctx)
	a.mu.Lock()
	a.vitals.Images = slices.DeleteFunc(slices.Clone(a.vitals.Images), func(listed corev1.ContainerImage) bool {
		return slices.ContainsFunc(listed.Names, func(name string) bool { return slices.Contains(image.Names, name) })
	})
	a.mu.Unlock()
	a.reportNode(urgent)
	name := image.ID
	if len(image.Names) > 0 {
		name = image.Names[0]
	}
	a.cfg.Log.Info("unused image removed", "image", name, "lastUsed", image.Used.Format(time.DateTime))
	a.tools.recorder.aboutNode(corev1.EventTypeNormal, "ImageRemoved",
		fmt.Sprintf("Removed the unused image %s because the disk is filling up", name))
}
