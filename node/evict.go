package node

import (
	"context"
	"fmt"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	resourcehelper "k8s.io/component-helpers/resource"

	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// measureEvery is the minimum interval between checks of Pods with a disk limit. The kubelet uses the same.
	measureEvery = 10 * time.Second
	// measureRest keeps the cost below one percent of a core: after a measurement, the agent sleeps this many times as
	// long as the measurement took.
	measureRest = 100
	// evictedGrace is how long the containers of an evicted Pod have to stop. Same value as in the kubelet.
	evictedGrace = time.Second
	// measureTimeout bounds the measurement of one Pod.
	measureTimeout = 5 * time.Minute
)

// watchDisk evicts Pods that use more disk space than their limits allow, until ctx ends.
func (a *agent) watchDisk(ctx context.Context) error {
	rest := measureEvery
	for pause(ctx, rest) {
		begun := time.Now()
		for _, w := range a.all() {
			w.checkDisk(ctx)
		}
		rest = max(measureEvery, measureRest*time.Since(begun))
	}
	return nil
}

// checkDisk evicts the Pod if it uses too much disk space, unless it is critical.
func (w *worker) checkDisk(ctx context.Context) {
	pod := w.snapshot()
	if !limitsDisk(pod) || eviction.Critical(pod) {
		return
	}
	if pod.Status.Phase != corev1.PodRunning && pod.Status.Phase != corev1.PodPending {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, measureTimeout)
	defer cancel()
	use, err := w.rt.DiskUse(ctx, pod)
	if err != nil {
		w.log.Debug("disk use not measured", "err", err)
		return
	}
	if why := excess(pod, use); why != "" {
		w.post(func(in *inbox) { in.evicted = evictionOrder{Message: why} })
	}
}

// limitsDisk reports whether a Pod has any limit on its disk usage.
func limitsDisk(pod *corev1.Pod) bool {
	for i := range pod.Spec.Volumes {
		if limit := diskLimit(&pod.Spec.Volumes[i]); limit != nil {
			return true
		}
	}
	limits := resourcehelper.PodLimits(pod, resourcehelper.PodResourcesOptions{})
	_, limited := limits[corev1.ResourceEphemeralStorage]
	return limited
}

// diskLimit returns the limit of an emptyDir volume on disk, nil if it has none. The kernel enforces the limits of
// memory-backed volumes.
func diskLimit(v *corev1.Volume) *resource.Quantity {
	e := v.EmptyDir
	if e == nil || e.Medium == corev1.StorageMediumMemory || e.SizeLimit == nil || e.SizeLimit.Sign() <= 0 {
		return nil
	}
	return e.SizeLimit
}

// excess returns why a Pod must be evicted, in the kubelet's words; "" if it is within its limits.
func excess(pod *corev1.Pod, use runtime.DiskUse) string {
	var all int64
	for i := range pod.Spec.Volumes {
		v := &pod.Spec.Volumes[i]
		used := use.EmptyDirs[v.Name]
		if limit := diskLimit(v); limit != nil && used > limit.Value() {
			return fmt.Sprintf("Usage of EmptyDir volume %q exceeds the limit %q. ", v.Name, limit.String())
		}
		all += used
	}
	for _, used := range use.Containers {
		all += used
	}
	limits := resourcehelper.PodLimits(pod, resourcehelper.PodResourcesOptions{})
	if limit, limited := limits[corev1.ResourceEphemeralStorage]; limited && all > limit.Value() {
		const text = "Pod ephemeral local storage usage exceeds the total limit of containers %s. "
		return fmt.Sprintf(text, limit.String())
	}
	for i := range pod.Spec.Containers {
		c := &pod.Spec.Containers[i]
		limit := c.Resources.Limits.StorageEphemeral()
		if !limit.IsZero() && use.Containers[c.Name] > limit.Value() {
			return fmt.Sprintf("Container %s exceeded its local ephemeral storage limit %q. ", c.Name, limit.String())
		}
	}
	return ""
}
