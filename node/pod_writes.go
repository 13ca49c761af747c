package node

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/lasting"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// writeCheckTimeout bounds how long a check delays a container's restart. Larger volumes count as written.
	writeCheckTimeout = 2 * time.Second
	// writeCheckAge is how long after its start a Pod is checked. By then, its commit has a verdict.
	writeCheckAge = time.Hour
)

// writeWatcher finds out whether a Pod's containers have written to lasting data. A release that crashes without
// writing can be rolled back. It belongs to the Pod's worker.
type writeWatcher struct {
	rt runtime.Runtime

	since   time.Time // no container has run before
	isExact bool      // since is when the first container was created
	checked time.Time // the last exit at the time of the last check
	written bool      // stays true
}

// addToStatus adds the condition lasting.Written, if the Pod needs it.
func (ww *writeWatcher) addToStatus(ctx context.Context, s *corev1.PodStatus, d desiredState, o *observedState) {
	writers, hasImageVolumes := lastingWriters(d.Pod, o)
	ww.trackStart(writers, o)
	c := corev1.PodCondition{Type: lasting.Written, Status: corev1.ConditionUnknown}
	switch {
	case len(writers) == 0 || d.terminating():
		return
	case !o.anyAlive():
		c.Status = conditionStatus(ww.hasWritten(ctx, d.Pod, writers, o))
	case !hasImageVolumes:
		return
	}
	c.LastTransitionTime = metav1.NewTime(o.Now.Truncate(time.Second))
	before := findCondition(&o.LastStatus, c.Type)
	if before.Status == c.Status && lasting.IsReported(&o.LastStatus) {
		c = before
	}
	s.Conditions = append(s.Conditions, c)
}

// trackStart finds out when the first of the containers was created. If its first instance is gone, the Pod's start
// stands in. An adopted Pod learns that time only from a server.
func (ww *writeWatcher) trackStart(writers []*containerInstance, o *observedState) {
	for _, inst := range writers {
		start, isExact := inst.Created, inst.Attempt == 0
		if !isExact {
			start = o.StartTime
		}
		if ww.since.IsZero() || start.Before(ww.since) && (isExact || !ww.isExact) {
			ww.since, ww.isExact, ww.checked = start, isExact, time.Time{}
		}
	}
}

// lastingWriters returns the newest instance of each container that can write to lasting data.
func lastingWriters(pod *corev1.Pod, o *observedState) (writers []*containerInstance, hasImageVolumes bool) {
	for c := range containers(pod) {
		last := o.latest(c.Name)
		if last == nil {
			continue
		}
		keepsVolumes := len(last.VolumePaths) > 0 &&
			lasting.ImageVolumes(&corev1.PodTemplateSpec{ObjectMeta: pod.ObjectMeta, Spec: pod.Spec}, c.Name) != ""
		if keepsVolumes || len(lasting.Volumes(&pod.Spec, c)) > 0 {
			writers = append(writers, last)
		}
		hasImageVolumes = hasImageVolumes || keepsVolumes
	}
	return writers, hasImageVolumes
}

// hasWritten checks the volumes once after each exit.
func (ww *writeWatcher) hasWritten(
	ctx context.Context, pod *corev1.Pod, writers []*containerInstance, o *observedState,
) bool {
	checked := ww.checked
	for _, inst := range writers {
		if ww.written || !inst.exitedAt().After(checked) {
			continue
		}
		isTooOld := o.Now.Sub(o.StartTime) > writeCheckAge
		ww.written = isTooOld || ww.check(ctx, pod.UID, inst.ID, sharedMounts(pod, inst.Name, o.Config))
		if inst.exitedAt().After(ww.checked) {
			ww.checked = inst.exitedAt()
		}
	}
	return ww.written
}

// sharedMounts returns where a container mounts the claims that are declared shared. What it writes there must not make
// its other volumes count as written. config may be nil.
func sharedMounts(pod *corev1.Pod, container string, config *nodeproto.ConfigResponse) (paths []string) {
	if config == nil {
		return nil
	}
	isShared := map[string]bool{}
	for volume, claim := range provision.Claims(pod) {
		isShared[volume] = slices.Contains(config.SharedClaims, claim)
	}
	for c := range containers(pod) {
		for _, m := range c.VolumeMounts {
			if c.Name == container && isShared[m.Name] {
				paths = append(paths, m.MountPath)
			}
		}
	}
	return paths
}

// check returns true unless it has seen that nothing has changed. A system call on a hung mount cannot be interrupted,
// so its goroutine is left behind. That happens at most once for a Pod.
func (ww *writeWatcher) check(ctx context.Context, uid types.UID, id string, skipped []string) bool {
	ctx, cancel := context.WithTimeout(ctx, writeCheckTimeout)
	defer cancel()
	result := make(chan bool, 1)
	since := ww.since
	go func() {
		written, err := ww.rt.HasWritten(ctx, uid, id, since, skipped)
		result <- written || err != nil
	}()
	select {
	case written := <-result:
		return written
	case <-ctx.Done():
		return true
	}
}
