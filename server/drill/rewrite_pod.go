package drill

import (
	"path"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

// isNodeAgent reports whether a DaemonSet's Pods work on their node, and have no data to recover.
func isNodeAgent(spec *corev1.PodSpec) bool {
	hasHostPath := slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool { return v.HostPath != nil })
	hasClaim := slices.ContainsFunc(spec.Volumes, func(v corev1.Volume) bool { return v.PersistentVolumeClaim != nil })
	return !hasClaim && (hasHostPath || spec.HostNetwork || spec.HostPID)
}

func (r *rewriter) rewritePod(annotations map[string]string, spec *corev1.PodSpec) {
	r.removePlacement(spec)
	if spec.HostNetwork || spec.HostPID || spec.HostIPC {
		r.note("it runs without the host's network and processes")
	}
	spec.HostNetwork = false
	spec.HostPID, spec.HostIPC = false, false
	unmounted := map[string]bool{}
	for i := range spec.Volumes {
		v := &spec.Volumes[i]
		unmounted[v.Name] = v.HostPath != nil && !mayHoldData(v.HostPath)
		r.rewriteVolume(v)
	}
	for c := range podspec.Containers(spec) {
		c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, func(m corev1.VolumeMount) bool { return unmounted[m.Name] })
		for i := range c.VolumeMounts {
			c.VolumeMounts[i].MountPropagation = nil // no mount may outlive the Pod
		}
		r.replaceShares(annotations, c)
		removeHandlerHosts(c)
		removeRequests(&c.Resources)
		for i := range c.Ports {
			c.Ports[i].HostPort, c.Ports[i].HostIP = 0, ""
		}
	}
}

// removePlacement lets a Pod run on the drill's node, beside all others.
func (r *rewriter) removePlacement(spec *corev1.PodSpec) {
	hasNodeAffinity := spec.Affinity != nil && spec.Affinity.NodeAffinity != nil &&
		spec.Affinity.NodeAffinity.RequiredDuringSchedulingIgnoredDuringExecution != nil
	delete(spec.NodeSelector, corev1.LabelOSStable) // many charts have it
	if spec.NodeName != "" || len(spec.NodeSelector) > 0 || hasNodeAffinity {
		r.note("a real rebuild needs a node with the name or labels that it selects")
	}
	spec.NodeName, spec.NodeSelector = "", nil
	spec.Affinity, spec.TopologySpreadConstraints = nil, nil
}

// removeRequests lets the Pods of many nodes fit on one. A missing request would default to the limit.
func removeRequests(resources *corev1.ResourceRequirements) {
	if resources.Requests == nil {
		resources.Requests = corev1.ResourceList{}
	}
	for _, name := range append(podspec.ResizableResources(), corev1.ResourceEphemeralStorage) {
		resources.Requests[name] = resource.Quantity{}
	}
}

// rewriteVolume replaces storage outside the data directory. A host path may lead to a share, such as the backup
// target, or to the engine's socket.
func (r *rewriter) rewriteVolume(v *corev1.Volume) {
	empty := corev1.VolumeSource{EmptyDir: &corev1.EmptyDirVolumeSource{}}
	switch {
	case v.HostPath != nil:
		r.noteValue("the host path %s is not mounted, and has no backup", v.HostPath.Path)
		v.VolumeSource = empty
	case v.NFS != nil:
		r.noteValue("the share of volume %s is not mounted, and has no backup", v.Name)
		v.VolumeSource = empty
	case v.Ephemeral != nil:
		claim := v.Ephemeral.VolumeClaimTemplate
		r.rewriteClaim(&claim.ObjectMeta, &claim.Spec)
	}
}

// mayHoldData reports whether an empty directory can stand in for a host path. It cannot for a file, such as
// /etc/localtime, and would hide the image's version of a system directory.
func mayHoldData(hostPath *corev1.HostPathVolumeSource) bool {
	top, _, _ := strings.Cut(strings.TrimPrefix(hostPath.Path, "/"), "/")
	if slices.Contains([]string{"dev", "etc", "lib", "proc", "sys", "usr"}, top) {
		return false
	}
	switch ptr.Deref(hostPath.Type, corev1.HostPathUnset) {
	case corev1.HostPathDirectory, corev1.HostPathDirectoryOrCreate:
		return true
	case corev1.HostPathUnset:
		return path.Ext(hostPath.Path) == ""
	}
	return false
}

// replaceShares puts a tmpfs in the place of each network file system in a container's Docker options.
func (r *rewriter) replaceShares(annotations map[string]string, c *corev1.Container) {
	options, _ := dockeropts.ContainerOptionsOf(annotations, c.Name) // validated
	for target, mount := range options.Mounts {
		if mount.Share == nil || mount.Share.Type == "tmpfs" {
			continue
		}
		r.noteValue("the share at %s is not mounted, and has no backup", target)
		isShare := func(m corev1.VolumeMount) bool { return m.MountPath == target }
		c.VolumeMounts = slices.DeleteFunc(c.VolumeMounts, isShare)
		delete(options.Mounts, target)
		if options.Tmpfs == nil {
			options.Tmpfs = map[string]string{}
		}
		options.Tmpfs[target] = "exec,mode=1777"
		options.Annotate(annotations, c.Name)
	}
}

// removeHandlerHosts points probes and hooks at their Pod. The agent sends them, and it is not isolated.
func removeHandlerHosts(c *corev1.Container) {
	removeHosts := func(get *corev1.HTTPGetAction, socket *corev1.TCPSocketAction) {
		if get != nil {
			get.Host = ""
		}
		if socket != nil {
			socket.Host = ""
		}
	}
	for _, probe := range []*corev1.Probe{c.StartupProbe, c.ReadinessProbe, c.LivenessProbe} {
		if probe != nil {
			removeHosts(probe.HTTPGet, probe.TCPSocket)
		}
	}
	hooks := ptr.Deref(c.Lifecycle, corev1.Lifecycle{})
	for _, hook := range []*corev1.LifecycleHandler{hooks.PostStart, hooks.PreStop} {
		if hook != nil {
			removeHosts(hook.HTTPGet, hook.TCPSocket)
		}
	}
}
