// Package uptime defines how an agent reports that a Pod is Ready only because nothing checks it. Start at JustStarted.
package uptime

import (
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

// Minimum is how long a container without a probe must run before it counts as working. Most programs reject their
// arguments or configuration sooner. A rollout waits for it twice: for its first Pod, and for its last.
const Minimum = 2 * time.Second

// ReasonJustStarted is the reason of a true ContainersReady condition until then. It is not a condition of its own,
// because a downgraded agent would keep that forever.
const ReasonJustStarted = "JustStarted"

// JustStarted reports whether a ready Pod has a container without a probe that has run for less than Minimum, by its
// node's clock, or one whose liveness probe has yet to succeed. It is always false for older agents.
func JustStarted(pod *corev1.Pod) bool {
	return podstatus.PodCondition(pod, corev1.ContainersReady).Reason == ReasonJustStarted
}
