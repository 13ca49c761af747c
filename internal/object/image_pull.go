package object

import (
	"iter"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/record"
)

// PullAnnotation on a Node lists images, separated by commas, that the agent should pre-pull. This way, no Pod is
// stopped before the image of its replacement is on the node.
const PullAnnotation = "mainstay.dev/pull"

// PullCondition on a Node means that its agent supports PullAnnotation. It is False while an image pull fails, and the
// message names the image and the error. The agent lists pulled images in status.images. Rollouts do not wait for
// images on a node without this condition.
const PullCondition = "ImagesPulled"

// FailedPullsCondition exists on a Node while PullCondition is False. Its message is no sentence, but the images that
// cannot be pulled, separated by commas.
const FailedPullsCondition = "ImagePullsFailed"

// FailedPullsRecord is that list.
var FailedPullsRecord = &record.Condition[[]string]{Type: FailedPullsCondition, Format: record.Format[[]string]{
	Syntax: "IMAGE,...",
	Print:  func(images []string) string { return strings.Join(images, ",") },
	Parse:  func(text string) ([]string, error) { return SplitList(text), nil },
}}

// FailsToPull reports whether a node cannot pre-pull one of the images. An older agent does not say which ones fail.
func FailsToPull(node *corev1.Node, images []string) bool {
	if NodeCondition(node, PullCondition).Status != corev1.ConditionFalse {
		return false
	}
	failed := FailedPullsRecord.OrZero(NodeCondition(node, FailedPullsCondition).Message)
	if len(failed) == 0 {
		failed = WantedImages(node)
	}
	return slices.ContainsFunc(images, func(image string) bool { return slices.Contains(failed, image) })
}

// AwaitingImages is a condition of a Deployment, StatefulSet or DaemonSet whose old Pods wait for images. Its message
// has only what is missing, and why. The reason of Progressing cannot say this, because it describes the deadline.
// With the reason Unschedulable, they wait for a node that can run their successors.
const AwaitingImages = "AwaitingImages"

// AwaitingImagesMessage returns the message of the Progressing condition that goes with AwaitingImages.
func AwaitingImagesMessage(missing string) string { return "Old Pods keep running: " + missing }

// WantedImages lists the images in a node's PullAnnotation, sorted.
func WantedImages(node *corev1.Node) []string {
	images := strings.Split(node.Annotations[PullAnnotation], ",")
	slices.Sort(images)
	return slices.DeleteFunc(slices.Compact(images), func(image string) bool { return image == "" })
}

// ReplaceAnnotation marks a standalone Pod whose spec has changed in Git. It lists the
// images of the new Pod, separated by commas. The old Pod is stopped once those images are on its node.
const ReplaceAnnotation = "mainstay.dev/replace"

// ReplacementImages returns the images in ReplaceAnnotation. replaced is false if the Pod is not being replaced.
func ReplacementImages(pod *corev1.Pod) (images []string, replaced bool) {
	text, replaced := pod.Annotations[ReplaceAnnotation]
	images = slices.DeleteFunc(strings.Split(text, ","), func(image string) bool { return image == "" })
	return images, replaced
}

// Annotations of a healthy Pod that a drain or an autoscaler is about to evict.
const (
	// SuccessorNodeAnnotation names the node that pre-pulls the Pod's images, or is SuccessorNeedsMachine.
	SuccessorNodeAnnotation = "mainstay.dev/successor-node"
	// SuccessorExpiryAnnotation is when both annotations are removed, in RFC 3339.
	SuccessorExpiryAnnotation = "mainstay.dev/successor-expiry"
)

// ReplacedSinceAnnotation marks a Pod that a drain evicts once its successor is available. It holds a time in RFC 3339.
const ReplacedSinceAnnotation = "mainstay.dev/replaced-since"

// ExpectedPodsRecord on a Node lists the successors of evicted Pods that have yet to be scheduled, and whose images
// the node has. Package podcontrol defines the format.
var ExpectedPodsRecord = &record.Annotation[[]ExpectedPod]{Key: "mainstay.dev/expected-pods"}

// ExpectedPod is an entry of ExpectedPodsRecord. The node holds it, because the evicted Pod may be gone
// before its successor is created.
// +k8s:deepcopy-gen=false
type ExpectedPod struct {
	Group  string      `json:"group"` // a hash, since readers of Nodes need not be allowed to read Pods
	Expiry metav1.Time `json:"expiry"`
}

// SuccessorNeedsMachine asks the node pools for a machine. No node can have this name.
const SuccessorNeedsMachine = "(new machine)"

// PodImages lists the images that a Pod of this spec may have to pull, sorted and without duplicates.
func PodImages(spec *corev1.PodSpec) []string {
	var images []string
	for _, containers := range [][]corev1.Container{spec.InitContainers, spec.Containers} {
		for i := range containers {
			if containers[i].ImagePullPolicy != corev1.PullNever {
				images = append(images, containers[i].Image)
			}
		}
	}
	for _, v := range MountedVolumes(spec) {
		if image := v.Image; image != nil && image.PullPolicy != corev1.PullNever {
			images = append(images, image.Reference)
		}
	}
	slices.Sort(images)
	return slices.Compact(images)
}

// NeverPulledImages lists the images that must already be on the node of a Pod of this spec.
func NeverPulledImages(spec *corev1.PodSpec) (images []string) {
	for _, c := range slices.Concat(spec.InitContainers, spec.Containers) {
		if c.ImagePullPolicy == corev1.PullNever {
			images = append(images, c.Image)
		}
	}
	return images
}

// MaxListedImages is how many images a Node lists besides the pre-pulled ones, largest first. The value is Kubernetes'.
const MaxListedImages = 50

// MountedVolumes yields the volumes of a Pod that a container mounts, with their index. As the kubelet does, nodes
// ignore unmounted volumes.
func MountedVolumes(spec *corev1.PodSpec) iter.Seq2[int, *corev1.Volume] {
	return func(yield func(int, *corev1.Volume) bool) {
		for i := range spec.Volumes {
			v := &spec.Volumes[i]
			mounted := anyMounts(spec.Containers, v.Name) || anyMounts(spec.InitContainers, v.Name)
			if mounted && !yield(i, v) {
				return
			}
		}
	}
}

func anyMounts(containers []corev1.Container, volume string) bool {
	mountsVolume := func(m corev1.VolumeMount) bool { return m.Name == volume }
	for i := range containers {
		if slices.ContainsFunc(containers[i].VolumeMounts, mountsVolume) {
			return true
		}
	}
	return false
}
