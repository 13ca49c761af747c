package docker

import (
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// withCurrentImages returns the Pod with the images of its newest container instances. After an in-place image update,
// the sandbox's labels still hold the original images. If no image has changed, it returns p.Pod itself.
func withCurrentImages(p *runtime.Pod, specs map[string]engine.StoredSpec) *corev1.Pod {
	newest := map[string]string{} // IDs by container
	for _, attempt := range p.Containers {
		newest[attempt.Name] = attempt.ID
	}
	pod := p.Pod
	for name, id := range newest {
		original, latest := engine.ContainerOf(pod, name), engine.ContainerOf(specs[id].Pod, name)
		if original != nil && latest != nil &&
			(original.Image != latest.Image || original.ImagePullPolicy != latest.ImagePullPolicy) {
			pod = podspec.WithImages(pod,
				podspec.Images{name: {Name: latest.Image, PullPolicy: latest.ImagePullPolicy}})
		}
	}
	return pod
}
