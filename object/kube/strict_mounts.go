package kube

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// Files and directories that exist in every container, regardless of its image.
var (
	filesOfContainers = []string{"/dev/null", "/etc/hostname", "/etc/hosts", "/etc/mtab", "/etc/resolv.conf"}
	dirsOfContainers  = []string{"/", "/dev", "/etc", "/proc", "/sys"}
)

// strictMounts refuses mounts that would fail on every node. Like an engine, it makes paths absolute and cleans them
// before comparing them.
func strictMounts(at *field.Path, spec *corev1.PodSpec, c *corev1.Container) (errs field.ErrorList) {
	message := c.TerminationMessagePath
	if message == "" {
		message = corev1.TerminationMessagePathDefault
	}
	if slices.Contains(dirsOfContainers, path.Join("/", message)) {
		errs = append(errs, field.Invalid(at.Child("terminationMessagePath"), message, "is a directory: name a file"))
	}
	taken := map[string]string{}
	for i, m := range c.VolumeMounts {
		at, target := at.Child("volumeMounts").Index(i).Child("mountPath"), path.Join("/", m.MountPath)
		before, twice := taken[target]
		taken[target] = m.MountPath
		switch why := wrongPlace(spec, m, target); {
		case m.MountPath == "" || before == m.MountPath: // Kubernetes' own validation reports this
		case slices.Contains(strings.Split(m.MountPath, "/"), ".."):
			errs = append(errs, field.Invalid(at, m.MountPath, `must not contain ".."`))
		case why != "":
			errs = append(errs, field.Invalid(at, m.MountPath, why))
		case twice:
			errs = append(errs, field.Invalid(at, m.MountPath,
				"is the same place as "+before+", where another volume is mounted"))
		case target == path.Join("/", message):
			errs = append(errs, field.Invalid(at, m.MountPath,
				"is where the container leaves its last words: mount elsewhere, or set terminationMessagePath"))
		}
	}
	return errs
}

// wrongPlace returns why a volume cannot be mounted at a place in the container, "" if it can.
func wrongPlace(spec *corev1.PodSpec, m corev1.VolumeMount, target string) string {
	volume := volumeOf(spec, m.Name)
	whole := m.SubPath == "" && m.SubPathExpr == ""
	switch {
	case target == "/":
		return "must not be the container's root: mount below it"
	case volume == nil || !whole:
		return ""
	case isDirectory(volume) && slices.Contains(filesOfContainers, target):
		return "is a file in every container, and the volume is a directory: name a file of it by subPath"
	case volume.HostPath == nil && target == "/dev":
		return "would hide the devices that every container needs: mount below it"
	case volume.HostPath == nil && (target == "/proc" || strings.HasPrefix(target, "/proc/")):
		return "is the kernel's: mount elsewhere"
	}
	return ""
}

func isDirectory(v *corev1.Volume) bool {
	if v.HostPath != nil && v.HostPath.Type != nil {
		return *v.HostPath.Type == corev1.HostPathDirectory || *v.HostPath.Type == corev1.HostPathDirectoryOrCreate
	}
	return v.EmptyDir != nil || v.ConfigMap != nil || v.Secret != nil || v.DownwardAPI != nil || v.Projected != nil
}

func volumeOf(spec *corev1.PodSpec, name string) *corev1.Volume {
	for i := range spec.Volumes {
		if spec.Volumes[i].Name == name {
			return &spec.Volumes[i]
		}
	}
	return nil
}

// strictHostPaths refuses relative paths, because engines cannot mount them. They are allowed where only a subPath of
// them is mounted.
func strictHostPaths(at *field.Path, spec *corev1.PodSpec) (errs field.ErrorList) {
	for i, volume := range spec.Volumes {
		if volume.HostPath == nil || volume.HostPath.Path == "" || path.IsAbs(volume.HostPath.Path) {
			continue
		}
		mounts := func(c corev1.Container) bool {
			return slices.ContainsFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool {
				return m.Name == volume.Name && m.SubPath == "" && m.SubPathExpr == ""
			})
		}
		if slices.ContainsFunc(spec.Containers, mounts) || slices.ContainsFunc(spec.InitContainers, mounts) {
			path := at.Child("volumes").Index(i).Child("hostPath", "path")
			errs = append(errs, field.Invalid(path, volume.HostPath.Path, "must be an absolute path on the node"))
		}
	}
	return errs
}
