package images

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

// RemoveUnused removes unused images, least recently used first, until the disk has enough free space.
func (m *Manager) RemoveUnused(ctx context.Context) error {
	unused, err := m.rt.UnusedImages(ctx, m.neededImages())
	if err != nil {
		return err
	}
	for _, image := range unused {
		if time.Since(image.Pulled) < m.settings.MinImageAge || m.mustKeepBuilt(image) {
			continue
		}
		info, err := runtime.InfoOf(ctx, m.rt)
		if err != nil || !m.settings.NeedsMoreImageGC(info.Available) {
			return err
		}
		if time.Since(image.Used) < rollbackWindow && !m.settings.IsImageDiskLow(info.Available) {
			return nil
		}
		switch err := m.rt.RemoveUnusedImage(ctx, image); {
		case err == nil:
			m.reportImageRemoved(ctx, image)
		case !errors.Is(err, runtime.ErrImageInUse) && ctx.Err() == nil:
			m.Log.Warn("cannot remove an unused image", "image", image.Names, "err", err)
			m.Events.NodeEvent(corev1.EventTypeWarning, "ImageGCFailed", err.Error())
		}
	}
	return nil
}

// mustKeepBuilt reports whether garbage collection must spare an image, because no registry could replace it.
func (m *Manager) mustKeepBuilt(image runtime.UnusedImage) bool {
	return slices.ContainsFunc(image.Names, func(name string) bool {
		return object.IsBuiltImage(name) && (m.builds == nil || m.builds.MustKeep(name))
	})
}

// neededImages returns the images of all Pods on the node, and the images that were pre-pulled for a rollout.
func (m *Manager) neededImages() []string {
	return slices.Concat(m.prePuller.requested(), m.Checkpoint.ProtectedImages(), m.PodImages())
}

// reportImageRemoved tells the servers immediately that an image is gone, so that no rollout relies on the image.
func (m *Manager) reportImageRemoved(ctx context.Context, image runtime.UnusedImage) {
	m.prePuller.verify(ctx)
	m.listBuiltImages(ctx, imageListTimeout)
	m.mu.Lock()
	m.images = slices.DeleteFunc(slices.Clone(m.images), func(listed corev1.ContainerImage) bool {
		return slices.ContainsFunc(listed.Names, func(name string) bool { return slices.Contains(image.Names, name) })
	})
	m.mu.Unlock()
	m.ReportNode()
	name := image.ID
	if len(image.Names) > 0 {
		name = image.Names[0]
	}
	m.Log.Info("unused image removed", "image", name, "lastUsed", image.Used.Format(time.DateTime))
	m.Events.NodeEvent(corev1.EventTypeNormal, "ImageRemoved",
		fmt.Sprintf("Removed the unused image %s because the disk is filling up", name))
}
