package images

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/node/hook"
)

func (m *Manager) addToNodeStatus(s *corev1.NodeStatus) {
	prePulls := m.prePuller.status()
	s.Conditions = append(s.Conditions, prePulls.conditions()...)
	m.mu.Lock()
	listed := m.images
	m.mu.Unlock()
	if m.builds == nil {
		s.Images = reportedImages(listed, prePulls.Pulled)
		return
	}
	// Servers rely on the built images, so all of those are listed.
	var others []corev1.ContainerImage
	for _, image := range listed {
		image.Names = slices.DeleteFunc(slices.Clone(image.Names), object.IsBuiltImage)
		if len(image.Names) > 0 {
			others = append(others, image)
		}
	}
	pulled := slices.DeleteFunc(prePulls.Pulled, object.IsBuiltImage)
	s.Images = slices.Concat(reportedImages(others, pulled), m.builds.Images())
}

// reportedImages returns the images to report: the largest ones, and all that were pre-pulled, under the names that
// servers requested.
func reportedImages(all []corev1.ContainerImage, pulled []string) []corev1.ContainerImage {
	all = slices.Clone(all)
	slices.SortStableFunc(all, func(a, b corev1.ContainerImage) int { return cmp.Compare(b.SizeBytes, a.SizeBytes) })
	reported := all[:min(len(all), object.MaxListedImages)]
	for _, name := range pulled {
		hasName := func(i corev1.ContainerImage) bool { return slices.Contains(i.Names, name) }
		if slices.ContainsFunc(reported, hasName) {
			continue
		}
		image := corev1.ContainerImage{Names: []string{name}} // the engine knows it by another name
		if i := slices.IndexFunc(all, hasName); i >= 0 {
			image = all[i]
		}
		reported = append(reported[:len(reported):len(reported)], image)
	}
	return reported
}

func (s prePullStatus) conditions() []corev1.NodeCondition {
	pulled := corev1.NodeCondition{Type: object.PullCondition, Status: corev1.ConditionTrue, Reason: "NoPullFailed"}
	if s.Failures != "" {
		pulled.Status = corev1.ConditionFalse
		pulled.Reason = "PullFailed"
		pulled.Message = s.Failures
	}
	all := []corev1.NodeCondition{pulled}
	if images := object.FailedPullsRecord.Encode(s.Failed); images != "" {
		all = append(all, corev1.NodeCondition{
			Type:    object.FailedPullsCondition,
			Status:  corev1.ConditionTrue,
			Reason:  pulled.Reason,
			Message: images,
		})
	}
	return all
}

// addDigests adds the condition that tells servers what the tags of a Pod's images have meant.
func addDigests(p *hook.PodState, s *hook.Status) {
	digests := object.Digests{}
	for _, last := range p.Instances {
		isPulledByTag := last.Spec.ImagePullPolicy != corev1.PullNever && !strings.Contains(last.Spec.Image, "@")
		if last.Digest != "" && isPulledByTag {
			digests[last.Name] = last.Digest
		}
	}
	if len(digests) > 0 {
		s.AddRecord(object.PulledDigestsCondition, object.PulledDigestsRecord.Encode(digests))
	}
}
