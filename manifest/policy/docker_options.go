package policy

import (
	"maps"
	"slices"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/pod-security-admission/api"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// defaultCPUShares is Docker's CPU weight for a container.
const defaultCPUShares = 1024

// optionViolations returns the Docker options that a standard does not allow. Kubernetes' checks know none of them. The
// option user needs no check: validation holds it to runAsNonRoot.
func optionViolations(level api.LevelVersion, pod *corev1.PodTemplateSpec, prefix string) (all []violation) {
	if !dockeropts.HasDockerOptions(pod.Annotations) {
		return nil
	}
	const devices = "must be removed, as it gives access to the host's devices"
	const priority = "priority over other containers"
	for _, c := range containersOf(&pod.Spec) {
		o, _ := dockeropts.ContainerOptionsOf(pod.Annotations, c.Name) // validation reports errors
		forbid := func(isSet bool, option, advice string) {
			if isSet {
				field := prefix + "metadata.annotations[" + dockeropts.ContainerOptionKey(c.Name, option) + "]"
				all = append(all, violation{field, advice})
			}
		}
		forbid(len(o.Devices) > 0, "devices", devices)
		forbid(len(o.DeviceCgroupRules) > 0, "deviceCgroupRules", devices)
		forbid(len(o.DeviceRequests) > 0, "deviceRequests", devices)
		forbid(level.Level == api.LevelRestricted && mountsShare(o.Mounts), "mounts",
			"must not have a share, which is like a volume of type nfs")
		forbid(hasUnsafeSysctl(level, o.Sysctls), "sysctls", "must have only Kubernetes' safe sysctls")
		forbid(o.OOMScoreAdj != nil && *o.OOMScoreAdj < 0, "oomScoreAdj", "must not be negative, which gives "+priority)
		forbid(o.CPUShares > defaultCPUShares, "cpuShares", "must be at most 1024, as more gives "+priority)
		forbid(o.Ulimits["rtprio"].Hard != 0 || o.Ulimits["nice"].Hard != 0, "ulimits",
			"must not raise rtprio or nice, which give "+priority)
	}
	return all
}

func mountsShare(mounts map[string]dockeropts.MountOptions) bool {
	return slices.ContainsFunc(slices.Collect(maps.Values(mounts)), func(m dockeropts.MountOptions) bool {
		return m.Share != nil
	})
}

func hasUnsafeSysctl(level api.LevelVersion, sysctls map[string]string) bool {
	return slices.ContainsFunc(slices.Collect(maps.Keys(sysctls)), func(name string) bool {
		s := setting{copyTo: func(pod *corev1.PodTemplateSpec, _ *corev1.Container) {
			pod.Spec.SecurityContext.Sysctls = []corev1.Sysctl{{Name: name}}
		}}
		return len(failedChecks(level, s.alone())) > 0
	})
}
