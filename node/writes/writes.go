// Package writes reports whether a Pod's containers have written to lasting data. A release that crashes without
// writing can be rolled back.
package writes

import (
	"context"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/internal/object/lasting"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// writeCheckTimeout bounds how long a hung mount or engine delays a container's restart. The volume then counts as
	// written, which prevents a rollback. So it is long enough for a busy host. The runtime limits the number of files.
	writeCheckTimeout = time.Minute
	// writeCheckAge is how long after its start a Pod is checked. By then, its commit has a verdict.
	writeCheckAge = time.Hour
)

// Runtime is what the feature needs of the engine. Package runtime describes the methods.
type Runtime interface {
	HasWritten(ctx context.Context, uid types.UID, id string, since time.Time, skipped []string) (bool, error)
}

// Feature returns the feature.
func Feature(rt Runtime) hook.Feature {
	return hook.Feature{PodStatus: []hook.PodStatus{{
		Condition:  lasting.Written,
		IsVerbatim: true,
		NewWatcher: func() hook.Watcher { return &writeWatcher{rt: rt} },
	}}}
}

type writeWatcher struct {
	rt Runtime

	since   time.Time // no container has run before
	isExact bool      // since is when the first container was created
	checked time.Time // the last exit at the time of the last check
	written bool      // stays true
}

// AddToStatus adds the condition lasting.Written, if the Pod needs it.
func (ww *writeWatcher) AddToStatus(ctx context.Context, p *hook.PodState, s *hook.Status) {
	writers, hasImageVolumes := lastingWriters(p)
	ww.trackStart(writers, p)
	// The engine responds about a starting container only once that runs, so a check could time out.
	isStarting := func(inst hook.Instance) bool { return inst.State == runtime.Created }
	hasExited := !p.IsAlive && !slices.ContainsFunc(writers, isStarting)
	c := corev1.PodCondition{Type: lasting.Written, Status: corev1.ConditionUnknown}
	switch {
	case len(writers) == 0 || p.IsTerminating:
		return
	case hasExited && ww.hasWritten(ctx, p, writers):
		c.Status = corev1.ConditionTrue
	case hasExited:
		c.Status = corev1.ConditionFalse
	case !hasImageVolumes:
		return
	}
	c.LastTransitionTime = metav1.NewTime(p.Now.Truncate(time.Second))
	before := p.LastCondition(c.Type)
	if before.Status == c.Status && lasting.IsReported(p.LastStatus) {
		c = before
	}
	s.Conditions = append(s.Conditions, c)
}

// trackStart finds out when the first of the containers was created. If its first instance is gone, the Pod's start
// stands in. An adopted Pod learns that time only from a server.
func (ww *writeWatcher) trackStart(writers []hook.Instance, p *hook.PodState) {
	for _, inst := range writers {
		start, isExact := inst.Created, inst.Attempt == 0
		if !isExact {
			start = p.StartTime
		}
		if ww.since.IsZero() || start.Before(ww.since) && (isExact || !ww.isExact) {
			ww.since, ww.isExact, ww.checked = start, isExact, time.Time{}
		}
	}
}

// lastingWriters returns the newest instance of each container that can write to lasting data.
func lastingWriters(p *hook.PodState) (writers []hook.Instance, hasImageVolumes bool) {
	for _, last := range p.Instances {
		pod, c := p.Pod, last.Spec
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
func (ww *writeWatcher) hasWritten(ctx context.Context, p *hook.PodState, writers []hook.Instance) bool {
	checked := ww.checked
	for _, inst := range writers {
		if ww.written || !inst.ExitedAt.After(checked) {
			continue
		}
		isTooOld := p.Now.Sub(p.StartTime) > writeCheckAge
		ww.written = isTooOld || ww.check(ctx, p.Pod.UID, inst.ID, sharedMounts(p.Pod, inst.Name, p.Config))
		if inst.ExitedAt.After(ww.checked) {
			ww.checked = inst.ExitedAt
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
	for c := range podspec.Containers(&pod.Spec) {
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
