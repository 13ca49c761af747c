package privilege

import (
	"iter"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	storagev1 "k8s.io/api/storage/v1"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/provision"
)

// baselineCapabilities are the capabilities that the baseline Pod Security Standard lets a container add.
var baselineCapabilities = []string{
	"AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "KILL", "MKNOD", "NET_BIND_SERVICE", "SETFCAP",
	"SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
}

// isPrivilegedPodField reports whether podGrants looks at a field of this name, or below it.
func isPrivilegedPodField(name string) bool {
	switch name {
	case "hostNetwork", "hostPID", "hostIPC", "hostPath", "nfs", "volumeMounts",
		"privileged", "capabilities", "seccompProfile", "appArmorProfile", "seLinuxOptions":
		return true
	}
	return isPrivilegedOption(name)
}

// PodSpec returns the Pod spec of a Pod or a workload, and its path. The spec is nil for other objects.
func PodSpec(obj object.Object) (*corev1.PodSpec, Path) {
	spec, at := object.PodSpec(obj)
	return spec, strings.Split(at, ".")
}

// Containers yields the init containers and the containers of a spec, with their paths.
func Containers(spec *corev1.PodSpec, at Path) iter.Seq2[Path, *corev1.Container] {
	return func(yield func(Path, *corev1.Container) bool) {
		for i := range spec.InitContainers {
			if !yield(at.Item("initContainers", i), &spec.InitContainers[i]) {
				return
			}
		}
		for i := range spec.Containers {
			if !yield(at.Item("containers", i), &spec.Containers[i]) {
				return
			}
		}
	}
}

// podGrants returns the node access of a Pod, or of a workload's Pods.
func podGrants(obj object.Object) (grants []Grant) {
	spec, at := PodSpec(obj)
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
			grants = append(grants, Grant{Message: message, Field: at.To(shared.field)})
		}
	}
	if s := spec.SecurityContext; s != nil {
		profiles := &corev1.SecurityContext{
			SeccompProfile:  s.SeccompProfile,
			AppArmorProfile: s.AppArmorProfile,
			SELinuxOptions:  s.SELinuxOptions,
		}
		grants = append(grants, profileGrants("the Pod", profiles, at.To("securityContext"))...)
	}
	for container, c := range Containers(spec, at) {
		grants = append(grants, containerGrants(c, container)...)
	}
	annotations := object.KindOf(obj).PodAnnotations(obj)
	grants = append(grants, optionGrants(annotations, spec, at)...)
	return slices.Concat(grants, hostPathGrants(annotations, spec, at), nfsGrants(spec, at))
}

// nfsGrants returns the NFS volumes of a Pod. The node mounts them itself, from its own address.
func nfsGrants(spec *corev1.PodSpec, at Path) (grants []Grant) {
	for i, volume := range spec.Volumes {
		if nfs := volume.NFS; nfs != nil {
			grants = append(grants, Grant{
				Class:   Share,
				Message: "mounts the nfs share " + nfs.Server + ":" + nfs.Path,
				Field:   at.Item("volumes", i).To("nfs"),
			})
		}
	}
	return grants
}

func containerGrants(c *corev1.Container, container Path) (grants []Grant) {
	s, at := c.SecurityContext, container.To("securityContext")
	if s == nil {
		return nil
	}
	subject := "container " + c.Name
	privileged := subject + " is privileged"
	for i, capability := range ptr.Deref(s.Capabilities, corev1.Capabilities{}).Add {
		name := strings.TrimPrefix(strings.ToUpper(string(capability)), "CAP_")
		if !slices.Contains(baselineCapabilities, name) {
			field := at.To("capabilities").Item("add", i)
			grants = append(grants, Grant{Message: subject + " adds the capability " + name, Field: field})
		}
	}
	grants = append(grants, profileGrants(subject, s, at)...)
	for i := range grants {
		grants[i].Broader = privileged
	}
	if ptr.Deref(s.Privileged, false) {
		grants = slices.Insert(grants, 0, Grant{Message: privileged, Field: at.To("privileged")})
	}
	for i := range grants {
		grants[i].Quotes = container.To("name")
	}
	return grants
}

// profileGrants returns a grant for each confinement that a security context turns off.
func profileGrants(subject string, s *corev1.SecurityContext, at Path) (grants []Grant) {
	add := func(mechanism, field string) {
		grants = append(grants, Grant{Message: subject + " is not confined by " + mechanism, Field: at.To(field)})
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

func hostPathGrants(annotations map[string]string, spec *corev1.PodSpec, at Path) (grants []Grant) {
	writable := map[string]bool{}
	for _, c := range Containers(spec, at) {
		options, _ := dockeropts.ContainerOptionsOf(annotations, c.Name) // validation reports errors
		for _, mount := range c.VolumeMounts {
			_, isFolder := options.Folders[mount.MountPath] // the node writes there
			writable[mount.Name] = writable[mount.Name] || !mount.ReadOnly || isFolder
		}
	}
	for i, volume := range spec.Volumes {
		if volume.HostPath == nil {
			continue
		}
		g := Grant{Field: at.Item("volumes", i).To("hostPath", "path")}
		g.Message = "can write to the host path " + volume.HostPath.Path
		if !writable[volume.Name] {
			g.Message, g.Broader = "can read the host path "+volume.HostPath.Path, g.Message
		}
		grants = append(grants, g)
	}
	return grants
}

// volumeGrants returns the access to a node that the users of a PersistentVolume have.
func volumeGrants(v *corev1.PersistentVolume) (grants []Grant) {
	const exposes = "exposes the host path "
	spec := Path{"spec"}
	if source := v.Spec.HostPath; source != nil {
		grants = append(grants, Grant{Message: exposes + source.Path, Field: spec.To("hostPath", "path")})
	}
	if source := v.Spec.Local; source != nil {
		grants = append(grants, Grant{Message: exposes + source.Path, Field: spec.To("local", "path")})
	}
	if source := v.Spec.NFS; source != nil {
		message := "exposes the nfs share " + source.Server + ":" + source.Path
		grants = append(grants, Grant{Message: message, Field: spec.To("nfs")})
	}
	if len(grants) == 0 {
		return []Grant{{Message: "exposes storage that the cluster did not create", Field: spec}}
	}
	return grants
}

// classGrants returns the options that a StorageClass passes to a volume driver. They can mount any host path. Their
// values are not shown, because they may hold a password.
func classGrants(c *storagev1.StorageClass) (grants []Grant) {
	if c.Provisioner != provision.DockerVolumes {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(c.Parameters)) {
		grants = append(grants, Grant{
			Message: "sets the volume driver option " + name,
			Value:   c.Parameters[name],
			Field:   Path{"parameters", name},
		})
	}
	if len(c.MountOptions) > 0 {
		grants = append(grants, Grant{
			Message: "passes mount options to the volume driver",
			Value:   strings.Join(c.MountOptions, ","),
			Field:   Path{"mountOptions"},
		})
	}
	return grants
}

func runtimeGrants(c *nodev1.RuntimeClass) []Grant {
	if c.Handler == "runc" {
		return nil
	}
	return []Grant{{Message: "runs containers with the runtime " + c.Handler, Field: Path{"handler"}}}
}

// serviceGrants returns the external IPs of a Service. They can be any address, even a node's.
func serviceGrants(s *corev1.Service) (grants []Grant) {
	for _, ip := range s.Spec.ExternalIPs {
		grants = append(grants, Grant{Message: "receives the traffic to " + ip, Field: Path{"spec", "externalIPs"}})
	}
	return grants
}
