package podspec

import (
	"slices"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// InPlaceImages is in a Node's status.declaredFeatures if its agent persists in-place image updates. An older agent
// would revert to the Pod's original images whenever it starts without a server.
const InPlaceImages = "InPlacePodImageUpdate"

// InPlaceLevel is the minimum storage format level at which servers understand NewImagesRecord.
const InPlaceLevel = 6

// NewImagesRecord accompanies ReplaceAnnotation if the Pod's images are updated in place once its node has pulled them.
var NewImagesRecord = &record.Annotation[Images]{Key: "mainstay.dev/new-images"}

// Image is a container's image with its pull policy, whose default depends on the image's tag.
type Image struct {
	Name       string            `json:"image"`
	PullPolicy corev1.PullPolicy `json:"imagePullPolicy"`
}

// Images holds images by the name of their container.
type Images map[string]Image

// ChangedImages returns the new image of each container whose image differs between before and after.
func ChangedImages(before, after *corev1.PodSpec) Images {
	changed := Images{}
	for c := range Containers(after) {
		for old := range Containers(before) {
			if old.Name == c.Name && old.Image != c.Image {
				changed[c.Name] = Image{Name: c.Image, PullPolicy: c.ImagePullPolicy}
			}
		}
	}
	return changed
}

// WithImages returns a copy of the Pod whose containers use the given images.
func WithImages(pod *corev1.Pod, images Images) *corev1.Pod {
	changed := pod.DeepCopy()
	for c := range Containers(&changed.Spec) {
		if image, ok := images[c.Name]; ok {
			c.Image, c.ImagePullPolicy = image.Name, image.PullPolicy
		}
	}
	return changed
}

// OutdatedContainer returns the name of a container that is still running an image other than the one in the Pod's
// spec, or "".
func OutdatedContainer(pod *corev1.Pod) string {
	for _, s := range slices.Concat(pod.Status.InitContainerStatuses, pod.Status.ContainerStatuses) {
		for c := range Containers(&pod.Spec) {
			if c.Name == s.Name && s.State.Running != nil && s.Image != "" && s.Image != c.Image {
				return c.Name
			}
		}
	}
	return ""
}
