package plan

import (
	"iter"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// baselineCapabilities are the capabilities that the baseline Pod Security Standard lets a container add.
var baselineCapabilities = []string{
	"AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "SETFCAP",
	"SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
}

// isPrivilegedPodField reports whether podGrants looks at a field of this name, or below it.
func isPrivilegedPodField(name string) bool {
	switch name {
	case "hostNetwork", "hostPID", "hostIPC", "hostPath", "volumeMounts",
		"privileged", "capabilities", "seccompProfile", "appArmorProfile", "seLinuxOptions":
		return true
	}
	return isPrivilegedOption(name)
}

// podSpecOf returns the Pod spec of a Pod or a workload, and its path. The spec is nil for other objects.
func podSpecOf(obj object.Object) (*corev1.PodSpec, fieldPath) {
	spec, at := object.PodSpec(obj)
	return spec, strings.Split(at, ".")
}

// containersOf yields the init containers and the containers of a spec, with their paths.
func containersOf(spec *corev1.PodSpec, at fieldPath) iter.Seq2[fieldPath, *corev1.Container] {
	return func(yield func(fieldPath, *corev1.Container) bool) {
		for i := range spec.InitContainers {
			if !yield(at.item("initContainers", i), &spec.InitContainers[i]) {
				return
			}
		}
		for i := range spec.Containers {
			if !yield(at.item("containers", i), &spec.Containers[i]) {
				return
			}
		}
	}
}

// podGrants returns the node access of a Pod, or of a workload's Pods.
func podGrants(obj object.Object) (grants []grant) {
	spec, at := podSpecOf(obj)
	if spec == nil {
		return nil
	}
	for _, shared := range []struct {
		isSet       bool
		field, name string
	}{
		{spec.HostNetwork, "hostNetwork", "network"},
		{spec.HostPID, "hostPID", "process"},
		{spec.HostIPC, "hostIPC", "IPC"},
	} {
		if shared.isSet {
			message := "uses the host's " + shared.name + " namespace"
			grants = append(grants, grant{message: message, field: at.to(shared.field)})
		}
	}
	if s := spec.SecurityContext; s != nil {
		profiles := &corev1.SecurityContext{
			SeccompProfile:  s.SeccompProfile,
			AppArmorProfile: s.AppArmorProfile,
			SELinuxOptions:  s.SELinuxOptions,
		}
		grants = append(grants, profileGrants("the Pod", profiles, at.to("securityContext"))...)
	}
	for container, c := range containersOf(spec, at) {
		grants = append(grants, containerGrants(c, container)...)
	}
	grants = append(grants, optionGrants(object.KindOf(obj).PodAnnotations(obj), spec, at)...)
	return append(grants, hostPathGrants(spec, at)...)
}

func containerGrants(c *corev1.Container, container fieldPath) (grants []grant) {
	s, at := c.SecurityContext, container.to("securityContext")
	if s == nil {
		return nil
	}
	subject := "container " + c.Name
	privileged := subject + " is privileged"
	for i, capability := range ptr.Deref(s.Capabilities, corev1.Capabilities{}).Add {
		name := strings.TrimPrefix(strings.ToUpper(string(capability)), "CAP_")
		if !slices.Contains(baselineCapabilities, name) {
			field := at.to("capabilities").item("add", i)
			grants = append(grants, grant{message: subject + " adds the capability " + name, field: field})
		}
	}
	grants = append(grants, profileGrants(subject, s, at)...)
	for i := range grants {
		grants[i].broader = privileged
	}
	if ptr.Deref(s.Privileged, false) {
		grants = slices.Insert(grants, 0, grant{message: privileged, field: at.to("privileged")})
	}
	for i := range grants {
		grants[i].quotes = container.to("name")
	}
	return grants
}

// profileGrants returns a grant for each confinement that a security context turns off.
func profileGrants(subject string, s *corev1.SecurityContext, at fieldPath) (grants []grant) {
	add := func(mechanism, field string) {
		grants = append(grants, grant{message: subject + " is not confined by " + mechanism, field: at.to(field)})
	}
	if p := s.SeccompProfile; p != nil && p.Type == corev1.SeccompProfileTypeUnconfined {
		add("seccomp", "seccompProfile")
	}
	// Docker takes a Localhost profile named unconfined to mean no profile.
	p := ptr.Deref(s.AppArmorProfile, corev1.AppArmorProfile{})
	if p.Type == corev1.AppArmorProfileTypeUnconfined || ptr.Deref(p.LocalhostProfile, "") == "unconfined" {
		add("AppArmor", "appArmorProfile")
	}
	if o := s.SELinuxOptions; o != nil && (o.Type == "spc_t" || o.Type == "unconfined_t") {
		add("SELinux", "seLinuxOptions")
	}
	return grants
}

func hostPathGrants(spec *corev1.PodSpec, at fieldPath) (grants []grant) {
	writable := map[string]bool{}
	for _, c := range containersOf(spec, at) {
		for _, mount := range c.VolumeMounts {
			writable[mount.Name] = writable[mount.Name] || !mount.ReadOnly
		}
	}
	for i, volume := range spec.Volumes {
		if volume.HostPath == nil {
			continue
		}
		g := grant{field: at.item("volumes", i).to("hostPath", "path")}
		if g.message = "can write to the host path " + volume.HostPath.Path; !writable[volume.Name] {
			g.message, g.broader = "can read the host path "+volume.HostPath.Path, g.message
		}
		grants = append(grants, g)
	}
	return grants
}

// volumeGrants returns the access to a node that the users of a PersistentVolume have.
func volumeGrants(v *corev1.PersistentVolume) (grants []grant) {
	const exposes = "exposes the host path "
	spec := fieldPath{"spec"}
	if source := v.Spec.HostPath; source != nil {
		grants = append(grants, grant{message: exposes + source.Path, field: spec.to("hostPath", "path")})
	}
	if source := v.Spec.Local; source != nil {
		grants = append(grants, grant{message: exposes + source.Path, field: spec.to("local", "path")})
	}
	return grants
}

// classGrants returns the options that a StorageClass passes to a volume driver. They can mount any host path. Their
// values are not shown, because they may hold a password.
func classGrants(c *storagev1.StorageClass) (grants []grant) {
	if c.Provisioner != object.DockerVolumes {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(c.Parameters)) {
		grants = append(grants, grant{
			message: "sets the volume driver option " + name,
			value:   c.Parameters[name],
			field:   fieldPath{"parameters", name},
		})
	}
	if len(c.MountOptions) > 0 {
		grants = append(grants, grant{
			message: "passes mount options to the volume driver",
			value:   strings.Join(c.MountOptions, ","),
			field:   fieldPath{"mountOptions"},
		})
	}
	return grants
}
