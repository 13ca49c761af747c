package node

import (
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// imageMounts returns the volume of a Pod that keeps each VOLUME of a container's image. Servers do not know the image.
// From this they learn which commits would hide data, and after a rebuild that the container has had data.
func imageMounts(pod *corev1.Pod, c *corev1.Container, volumePaths []string) (mounts []corev1.VolumeMountStatus) {
	kept := dockeropts.ImageVolume(pod.Annotations, c.Name)
	if len(volumePaths) == 0 || kept == "" && pod.Labels[object.ComposeServiceLabel] == "" {
		return nil
	}
	tmpfs := optionsOf(pod, c.Name).Tmpfs
	for _, path := range volumePaths {
		_, isTmpfs := tmpfs[path]
		switch outer := enclosingMount(c, path); {
		case isTmpfs:
		case kept != "" && outer.MountPath != path:
			mounts = append(mounts, corev1.VolumeMountStatus{Name: kept, MountPath: path})
		case outer.Name != "":
			mounts = append(mounts, corev1.VolumeMountStatus{Name: outer.Name, MountPath: path})
		}
	}
	return mounts
}

// enclosingMount returns the innermost mount at or above a path, or the zero value.
func enclosingMount(c *corev1.Container, path string) (found corev1.VolumeMount) {
	for _, m := range c.VolumeMounts {
		if strings.HasPrefix(path+"/", m.MountPath+"/") && len(m.MountPath) > len(found.MountPath) {
			found = m
		}
	}
	return found
}
