package plan

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"

	"github.com/mainstay-cluster/mainstay/cluster/conceal"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
	"github.com/mainstay-cluster/mainstay/plan/fielddiff"
	"github.com/mainstay-cluster/mainstay/plan/kindrules"
	"github.com/mainstay-cluster/mainstay/state"
	"github.com/mainstay-cluster/mainstay/state/tables"
)

// withMutableFields returns a copy of a live Pod with the changes from after that Kubernetes allows in place: new
// images, more tolerations, and an earlier deadline. Resizes are handled separately.
func (c *planner) withMutableFields(live, after *corev1.Pod) *corev1.Pod {
	var images podspec.Images
	if c.canUpdateImages(live) {
		images = podspec.ChangedImages(&live.Spec, &after.Spec)
	}
	pod := podspec.WithImages(live, images)
	if keepsTolerations(live.Spec.Tolerations, after.Spec.Tolerations) {
		pod.Spec.Tolerations = after.Spec.Tolerations
	}
	oldDeadline, deadline := live.Spec.ActiveDeadlineSeconds, after.Spec.ActiveDeadlineSeconds
	if deadline != nil && (oldDeadline == nil || *deadline < *oldDeadline) {
		pod.Spec.ActiveDeadlineSeconds = deadline
	}
	return pod
}

// canUpdateInPlace reports whether a live Pod can get the spec of after without a resize or a replacement.
func (c *planner) canUpdateInPlace(live, after *corev1.Pod) bool {
	return apiequality.Semantic.DeepEqual(c.withMutableFields(live, after).Spec, after.Spec) &&
		!kindrules.AnnotationsNeedNewPod(live, after)
}

// canUpdateImages reports whether a Pod's images can be updated in place. A scheduled Pod needs restart policy Always:
// otherwise a container might stay down after it is stopped.
func (c *planner) canUpdateImages(pod *corev1.Pod) bool {
	if tables.Level(c.reader) < podspec.InPlaceLevel || podstatus.PodFinished(pod) {
		return false
	}
	if pod.Spec.NodeName == "" {
		return true
	}
	node, ok := state.Get[*corev1.Node](c.reader, state.Key{Name: pod.Spec.NodeName})
	return ok && pod.Spec.RestartPolicy == corev1.RestartPolicyAlways &&
		slices.Contains(node.Status.DeclaredFeatures, podspec.InPlaceImages) && !c.hasEncryptedImage(pod)
}

// hasEncryptedImage reports whether a live Pod has an image that was encrypted in Git. Such a Pod is replaced, because
// only a replacement records which of its old values plans must hide until the new images are pulled.
func (c *planner) hasEncryptedImage(pod *corev1.Pod) bool {
	source := tables.SourceOf(c.reader, pod)
	fields := slices.Concat(EncryptedFields(source), conceal.Fields(pod.Annotations[encryptedAnnotation]))
	spec := fielddiff.TreeOf(fields).At("spec")
	return spec.At("containers").HasInItems("image") || spec.At("initContainers").HasInItems("image")
}

// keepsTolerations reports whether after has every toleration of before, whatever its tolerationSeconds.
func keepsTolerations(before, after []corev1.Toleration) bool {
	for i := range before {
		if !slices.ContainsFunc(after, func(t corev1.Toleration) bool { return t.MatchToleration(&before[i]) }) {
			return false
		}
	}
	return true
}

// withImagesDeferred returns the Pod that an update writes. A scheduled Pod keeps its old images until the new images
// are pulled: see controllers/declared.
func withImagesDeferred(before, after *corev1.Pod) *corev1.Pod {
	images := podspec.ChangedImages(&before.Spec, &after.Spec)
	if len(images) == 0 || before.Spec.NodeName == "" {
		return after
	}
	waiting := podspec.WithImages(after, podspec.ChangedImages(&after.Spec, &before.Spec))
	markForReplacement(waiting, after)
	podspec.NewImagesRecord.Set(waiting, images)
	return waiting
}

// isInPlaceUpdate reports whether the change updates a Pod's spec without replacing the Pod.
func (c *Change) isInPlaceUpdate() bool {
	return c.Action == Update && podSpecChanged(c.Before, c.After)
}

// restartedContainers returns the running containers that an in-place update restarts with new images, ordered by name.
func (c *Change) restartedContainers() []string {
	if !c.isInPlaceUpdate() || c.Before.(*corev1.Pod).Spec.NodeName == "" {
		return nil
	}
	before, after := &c.Before.(*corev1.Pod).Spec, &c.After.(*corev1.Pod).Spec
	images := podspec.ChangedImages(before, after)
	for i := range after.InitContainers {
		if init := &after.InitContainers[i]; !podstatus.IsSidecar(init) {
			delete(images, init.Name)
		}
	}
	return slices.Sorted(maps.Keys(images))
}

// listsPendingImages reports whether a field is an annotation with the images that a Pod waits for. They may be
// encrypted in Git.
func listsPendingImages(f fielddiff.Change) bool {
	return f.Path == "metadata.annotations["+object.ReplaceAnnotation+"]" ||
		f.Path == "metadata.annotations["+podspec.NewImagesRecord.Key+"]"
}
