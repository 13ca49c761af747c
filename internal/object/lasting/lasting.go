// Package lasting says which data that outlives a Pod its containers can write to, and whether they have. Start at
// Volumes.
package lasting

import (
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// Written is a condition of a Pod with such data. While none of its containers runs, it is False if they have changed
// no file there, and True if they may have. While they run, it is Unknown if an image has VOLUMEs that are kept, which
// the Pod's spec does not show. Otherwise it is absent.
const Written corev1.PodConditionType = "mainstay.dev/VolumesWritten"

// IsReported reports whether a Pod's status has the condition Written.
func IsReported(s *corev1.PodStatus) bool {
	return slices.ContainsFunc(s.Conditions, func(c corev1.PodCondition) bool { return c.Type == Written })
}

// Volume is lasting data. One of its fields is set.
type Volume struct {
	Claim string
	Path  string // on the host, or of a share
}

// Volumes returns the claims, host paths and shares that a container mounts writable.
func Volumes(spec *corev1.PodSpec, c *corev1.Container) (all []Volume) {
	for _, m := range c.VolumeMounts {
		if v := writable(spec, m.Name); v != (Volume{}) && !m.ReadOnly {
			all = append(all, v)
		}
	}
	return all
}

// Claims returns the names of the claims that the containers of a template can write to.
func Claims(template *corev1.PodTemplateSpec) (names []string) {
	written := map[string]bool{} // by the name of the volume
	for c := range podspec.Containers(&template.Spec) {
		options, _ := dockeropts.ContainerOptionsOf(template.Annotations, c.Name) // the loader has validated them
		written[options.ImageVolumes] = true
		for _, m := range c.VolumeMounts {
			written[m.Name] = written[m.Name] || !m.ReadOnly
		}
	}
	for _, v := range template.Spec.Volumes {
		if claim := v.PersistentVolumeClaim; claim != nil && !claim.ReadOnly && written[v.Name] {
			names = append(names, claim.ClaimName)
		}
	}
	return names
}

// ImageVolumes returns the claim that keeps the VOLUMEs of a container's image, or "". The image may have none.
func ImageVolumes(template *corev1.PodTemplateSpec, container string) string {
	options, _ := dockeropts.ContainerOptionsOf(template.Annotations, container) // the loader has validated them
	return writable(&template.Spec, options.ImageVolumes).Claim
}

// writable returns the zero value unless a Pod's volume is lasting data that can be written to.
func writable(spec *corev1.PodSpec, volume string) Volume {
	i := slices.IndexFunc(spec.Volumes, func(v corev1.Volume) bool { return v.Name == volume })
	if i < 0 {
		return Volume{}
	}
	switch v := &spec.Volumes[i]; {
	case v.PersistentVolumeClaim != nil && !v.PersistentVolumeClaim.ReadOnly:
		return Volume{Claim: v.PersistentVolumeClaim.ClaimName}
	case v.NFS != nil && !v.NFS.ReadOnly:
		return Volume{Path: v.NFS.Server + ":" + v.NFS.Path}
	case v.HostPath != nil && !isSpecialFile(v.HostPath):
		return Volume{Path: v.HostPath.Path}
	}
	return Volume{}
}

// isSpecialFile reports whether a host path is a socket or a character device, which hold no data.
func isSpecialFile(h *corev1.HostPathVolumeSource) bool {
	kind := ptr.Deref(h.Type, "")
	return kind == corev1.HostPathSocket || kind == corev1.HostPathCharDev || strings.HasSuffix(h.Path, ".sock")
}
