package runtime

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

const (
	// AccountVolume holds the token of a Pod's service account. It is not part of the Pod's spec, and no declared
	// volume can have this name. WriteFiles accepts it, and keeps its content if it is given no files.
	AccountVolume = "service.account"
	// AccountPath is where client libraries look for the token.
	AccountPath = "/var/run/secrets/kubernetes.io/serviceaccount"
)

// HasRoomForAccount reports whether AccountVolume can be mounted in a container. It cannot if the container mounts
// something at or below AccountPath, or a read-only volume above it, in which no mount point can be created.
func HasRoomForAccount(pod *corev1.Pod, c *corev1.Container) bool {
	return !slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool {
		at := path.Join("/", m.MountPath)
		// In most images, /var/run is a link to /run.
		for _, account := range []string{AccountPath, strings.TrimPrefix(AccountPath, "/var")} {
			if within(at, account) || within(account, at) && !isWritable(pod, m) {
				return true
			}
		}
		return false
	})
}

// within reports whether a path is dir or lies below it.
func within(path, dir string) bool {
	return strings.HasPrefix(path+"/", strings.TrimSuffix(dir, "/")+"/")
}

func isWritable(pod *corev1.Pod, m corev1.VolumeMount) bool {
	return !m.ReadOnly && slices.ContainsFunc(pod.Spec.Volumes, func(v corev1.Volume) bool {
		claim := v.Ephemeral != nil || v.PersistentVolumeClaim != nil && !v.PersistentVolumeClaim.ReadOnly
		return v.Name == m.Name && (v.EmptyDir != nil || v.HostPath != nil || claim)
	})
}
