package object

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// PullAnnotation on a Node lists images, separated by commas, that its agent should pull before any Pod needs them, so
// that no Pod is stopped before its successor's image is on the node.
const PullAnnotation = "mainstay.dev/pull"

// PullCondition on a Node means that its agent follows PullAnnotation. It is False while an image pull fails, and the
// message names the image and the error. The agent lists pulled images in status.images. Rollouts do not wait for
// images on a node without this condition.
const PullCondition = "ImagesPulled"

// oldPodsRun is the prefix of a workload's Progressing message while its old Pods wait for images.
const oldPodsRun = "Old Pods keep running: "

// AwaitImages returns the message of a Progressing condition that records which images are missing, and why.
func AwaitImages(missing string) string { return oldPodsRun + missing }

// awaitedImages returns what AwaitImages has recorded in a message, or "".
func awaitedImages(message string) string {
	missing, waits := strings.CutPrefix(message, oldPodsRun)
	if !waits {
		return ""
	}
	return missing
}

// WantedImages lists the images in a node's PullAnnotation, sorted.
func WantedImages(node *corev1.Node) []string {
	images := strings.Split(node.Annotations[PullAnnotation], ",")
	slices.Sort(images)
	return slices.DeleteFunc(slices.Compact(images), func(image string) bool { return image == "" })
}

// ReplaceAnnotation marks a Pod that the repository declares directly and whose spec has changed in Git. It lists the
// images of the new Pod, separated by commas. The old Pod is stopped once they are on its node.
const ReplaceAnnotation = "mainstay.dev/replace"

// ReplacementImages returns the images in ReplaceAnnotation. replaced is false if the Pod is not being replaced.
func ReplacementImages(pod *corev1.Pod) (images []string, replaced bool) {
	text, replaced := pod.Annotations[ReplaceAnnotation]
	images = slices.DeleteFunc(strings.Split(text, ","), func(image string) bool { return image == "" })
	return images, replaced
}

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
