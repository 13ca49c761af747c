package node

import (
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// addDigests adds the condition that tells servers what the tags of a Pod's images have meant.
func addDigests(s *corev1.PodStatus, pod *corev1.Pod, o *observedState) {
	digests := object.Digests{}
	for c := range containers(pod) {
		last := o.latest(c.Name)
		isPulledByTag := c.ImagePullPolicy != corev1.PullNever && !strings.Contains(c.Image, "@")
		if last != nil && last.Digest != "" && isPulledByTag {
			digests[c.Name] = last.Digest
		}
	}
	if len(digests) > 0 {
		s.Conditions = append(s.Conditions, corev1.PodCondition{
			Type:    object.PulledDigestsCondition,
			Status:  corev1.ConditionTrue,
			Message: object.PulledDigestsRecord.Encode(digests),
		})
	}
}

// imageToRun returns the reference and the pull policy for a container's next instance. A digest never changes its
// meaning, so the registry is not asked about one that the node has.
func imageToRun(pod *corev1.Pod, c *corev1.Container) (string, corev1.PullPolicy) {
	pinned := object.AtDigest(c.Image, object.PinnedDigestsRecord.OrZero(pod)[c.Name])
	if pinned == c.Image || c.ImagePullPolicy == corev1.PullNever {
		return c.Image, c.ImagePullPolicy
	}
	return pinned, corev1.PullIfNotPresent
}
