package pressure

import (
	"context"
	"fmt"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	resourcehelper "k8s.io/component-helpers/resource"

	"github.com/mainstay-cluster/mainstay/internal/backoff"
	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/checkpoint"
	"github.com/mainstay-cluster/mainstay/node/eviction"
	"github.com/mainstay-cluster/mainstay/node/hook"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

const (
	// diskCheckInterval is the minimum interval between checks of Pods with a disk limit. The kubelet uses the same.
	diskCheckInterval = 10 * time.Second
	// diskCheckSleepFactor keeps the cost below one percent of a core: after a measurement, the agent sleeps this many
	// times as long as the measurement took.
	diskCheckSleepFactor = 100
	// diskCheckTimeout bounds the measurement of one Pod.
	diskCheckTimeout = 5 * time.Minute
)

// enforceLocalStorageLimits evicts Pods that use more disk space than their limits allow, until ctx is done.
func (m *Manager) enforceLocalStorageLimits(ctx context.Context) error {
	interval := diskCheckInterval
	for {
		if len(m.limitedPods()) == 0 {
			m.hasLimitedPod.Wait(ctx)
		}
		if !backoff.Sleep(ctx, interval) {
			return nil
		}
		start := time.Now()
		for _, pod := range m.limitedPods() {
			m.checkLocalStorage(ctx, pod.Pod)
		}
		interval = max(diskCheckInterval, diskCheckSleepFactor*time.Since(start))
	}
}

func (m *Manager) findLimitedPods(resp *nodeproto.PodsResponse) {
	for i := range resp.Pods {
		if hasLocalStorageLimit(&resp.Pods[i]) {
			m.hasLimitedPod.Send()
		}
	}
}

// limitedPods returns the Pods whose disk usage must be checked. Critical Pods are exempt.
func (m *Manager) limitedPods() []hook.Pod {
	return slices.DeleteFunc(m.Pods(), func(pod hook.Pod) bool {
		return !hasLocalStorageLimit(pod.Pod) || eviction.IsCritical(pod.Pod)
	})
}

// checkLocalStorage evicts a Pod if it exceeds its local storage limits.
func (m *Manager) checkLocalStorage(ctx context.Context, pod *corev1.Pod) {
	if pod.Status.Phase != corev1.PodRunning && pod.Status.Phase != corev1.PodPending {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, diskCheckTimeout)
	defer cancel()
	usage, err := m.rt.DiskUse(ctx, pod)
	if err != nil {
		m.LogFor(pod).Debug("cannot measure disk usage", "err", err)
		return
	}
	if message := localStorageViolation(pod, usage); message != "" {
		m.Evict(pod.UID, checkpoint.Eviction{Message: message})
	}
}

// hasLocalStorageLimit reports whether a Pod has any limit on its disk usage.
func hasLocalStorageLimit(pod *corev1.Pod) bool {
	for i := range pod.Spec.Volumes {
		if limit := emptyDirLimit(&pod.Spec.Volumes[i]); limit != nil {
			return true
		}
	}
	limits := resourcehelper.PodLimits(pod, resourcehelper.PodResourcesOptions{})
	_, limited := limits[corev1.ResourceEphemeralStorage]
	return limited
}

// emptyDirLimit returns the limit of an emptyDir volume on disk, nil if it has none. The kernel enforces the limits of
// memory-backed volumes.
func emptyDirLimit(v *corev1.Volume) *resource.Quantity {
	e := v.EmptyDir
	if e == nil || e.Medium == corev1.StorageMediumMemory || e.SizeLimit == nil || e.SizeLimit.Sign() <= 0 {
		return nil
	}
	return e.SizeLimit
}

// localStorageViolation returns why a Pod must be evicted, in the kubelet's words; "" if it is within its limits.
func localStorageViolation(pod *corev1.Pod, usage runtime.DiskUse) string {
	var total int64
	for i := range pod.Spec.Volumes {
		v := &pod.Spec.Volumes[i]
		used := usage.EmptyDirs[v.Name]
		if limit := emptyDirLimit(v); limit != nil && used > limit.Value() {
			return fmt.Sprintf("Usage of EmptyDir volume %q exceeds the limit %q. ", v.Name, limit.String())
		}
		total += used
	}
	for _, used := range usage.Containers {
		total += used
	}
	limits := resourcehelper.PodLimits(pod, resourcehelper.PodResourcesOptions{})
	if limit, limited := limits[corev1.ResourceEphemeralStorage]; limited && total > limit.Value() {
		const text = "Pod ephemeral local storage usage exceeds the total limit of containers %s. "
		return fmt.Sprintf(text, limit.String())
	}
	for i := range pod.Spec.Containers {
		c := &pod.Spec.Containers[i]
		limit := c.Resources.Limits.StorageEphemeral()
		if !limit.IsZero() && usage.Containers[c.Name] > limit.Value() {
			return fmt.Sprintf("Container %s exceeded its local ephemeral storage limit %q. ", c.Name, limit.String())
		}
	}
	return ""
}
