package pressure

import (
	"context"
	"errors"
	"slices"

	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// garbageCollect frees space on a disk that is filling up, without disturbing any Pod. First it removes dead
// containers, then unused images. Under disk pressure, the logs of deleted Pods go before both. The cache of
// builds goes before the images.
func (m *Manager) garbageCollect(ctx context.Context) error {
	if m.HasDiskPressure() {
		m.reclaim.DeletedLogs.Clear()
	}
	info, err := runtime.InfoOf(ctx, m.rt)
	if err != nil || !m.settings.NeedsCleanup(info.Available) {
		return err
	}
	err = m.removeDeadContainers(ctx)
	if m.reclaim.Builds != nil && m.settings.IsImageDiskLow(info.Available) {
		m.reclaim.Builds.FreeDisk(ctx)
	}
	return errors.Join(err, m.reclaim.RemoveImages(ctx))
}

// removeDeadContainers removes dead containers, and the emptyDir volumes of Pods that have terminated. An error for one
// Pod does not stop the cleanup of the other Pods.
func (m *Manager) removeDeadContainers(ctx context.Context) error {
	pods, err := m.rt.Pods(ctx)
	if err != nil {
		return err
	}
	for _, p := range pods {
		current, exists := m.Pod(p.Pod.UID)
		if !exists {
			continue
		}
		pod := current.Pod
		stopped := podStopped(pod) && !p.Sandbox.Held
		dead := supersededContainers(p)
		if stopped && p.Sandbox.ID != "" && m.Checkpoint.Eviction(pod.UID).Message != "" {
			dead = p.Containers // free the evicted Pod's space; its sandbox and the checkpoint still record it
		}
		var errs []error
		for _, c := range dead {
			errs = append(errs, m.rt.RemoveContainer(ctx, c.ID))
		}
		if stopped {
			errs = append(errs, m.rt.RemoveEmptyDirs(ctx, pod))
		}
		if err := errors.Join(errs...); err != nil && ctx.Err() == nil {
			m.LogFor(pod).Warn("cannot remove stopped containers or their files", "err", err)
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
