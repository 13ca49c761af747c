package runtime

import (
	"errors"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

// ContainerIDPrefix precedes an engine's container ID in the API.
const ContainerIDPrefix = "docker://"

// RunningIDs returns the engine's IDs of a Pod's running containers, by name.
func RunningIDs(pod *corev1.Pod) map[string]string {
	ids := map[string]string{}
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		if s.State.Running != nil {
			ids[s.Name] = strings.TrimPrefix(s.ContainerID, ContainerIDPrefix)
		}
	}
	return ids
}

// ImagesOf returns the images that a Pod runs or mounts.
func ImagesOf(pod *corev1.Pod) (images []string) {
	for c := range podspec.Containers(&pod.Spec) {
		images = append(images, c.Image)
	}
	for i := range pod.Spec.Volumes {
		if image := pod.Spec.Volumes[i].Image; image != nil {
			images = append(images, image.Reference)
		}
	}
	return images
}

// ImageToRun returns the reference and the pull policy for a container's next instance. A digest never changes its
// meaning, so the registry is not asked about one that the node has.
func ImageToRun(pod *corev1.Pod, c *corev1.Container) (string, corev1.PullPolicy) {
	pinned := object.AtDigest(c.Image, object.PinnedDigestsRecord.OrZero(pod)[c.Name])
	if pinned == c.Image || c.ImagePullPolicy == corev1.PullNever {
		return c.Image, c.ImagePullPolicy
	}
	return pinned, corev1.PullIfNotPresent
}

// PullMessage returns why a pull failed, in the engine's words.
func PullMessage(err error) string {
	if imageErr := new(ImageError); errors.As(err, &imageErr) {
		return imageErr.Err.Error()
	}
	return err.Error()
}

// UsesClaim reports whether a container uses a claim of its Pod.
func UsesClaim(pod *corev1.Pod, c *corev1.Container) bool {
	for volume := range provision.Claims(pod) {
		if volume == dockeropts.ImageVolume(pod.Annotations, c.Name) ||
			slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return m.Name == volume }) {
			return true
		}
	}
	return false
}

// The reasons of a container that waits without any failure.
const (
	ReasonCreating     = "ContainerCreating"
	ReasonInitializing = "PodInitializing"
)

// DefaultWaitingReason returns the waiting reason for containers that have not started and have had no error.
func DefaultWaitingReason(pod *corev1.Pod) string {
	if len(pod.Spec.InitContainers) > 0 {
		return ReasonInitializing
	}
	return ReasonCreating
}

// FirstContainer returns the container that starts first. In a Compose project, the others share its network.
func FirstContainer(pod *corev1.Pod) *corev1.Container {
	if len(pod.Spec.InitContainers) > 0 {
		return &pod.Spec.InitContainers[0]
	}
	return &pod.Spec.Containers[0]
}

// CanChangeNetwork reports whether a container may change the links, routes and firewall of its network namespace.
func CanChangeNetwork(c *corev1.Container) bool {
	security := ptr.Deref(c.SecurityContext, corev1.SecurityContext{})
	added := ptr.Deref(security.Capabilities, corev1.Capabilities{}).Add
	return ptr.Deref(security.Privileged, false) || slices.ContainsFunc(added, administersNetwork)
}

func administersNetwork(capability corev1.Capability) bool {
	name := strings.TrimPrefix(strings.ToUpper(string(capability)), "CAP_")
	return name == "NET_ADMIN" || name == "SYS_ADMIN" || name == "ALL"
}
