package docker

import (
	"slices"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// withCurrentImages returns the Pod with the images of its newest container instances. After an in-place image update,
// the sandbox's labels still hold the original images. If no image has changed, it returns p.Pod itself.
func withCurrentImages(p *runtime.Pod, cache *inspectCache, list []container.Summary) *corev1.Pod {
	newest := map[string]string{} // IDs by container
	for _, attempt := range p.Containers {
		newest[attempt.Name] = attempt.ID
	}
	pod := p.Pod
	for name, id := range newest {
		manifest := cache.pod(id, func() *corev1.Pod {
			return decodePod(list[slices.IndexFunc(list, func(c container.Summary) bool { return c.ID == id })].Labels)
		})
		original, latest := containerOf(pod, name), containerOf(manifest, name)
		if original != nil && latest != nil &&
			(original.Image != latest.Image || original.ImagePullPolicy != latest.ImagePullPolicy) {
			pod = podspec.WithImages(pod,
				podspec.Images{name: {Name: latest.Image, PullPolicy: latest.ImagePullPolicy}})
		}
	}
	return pod
}
