package convert

import (
	"cmp"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// defaultStopSeconds is Docker's time between the stop signal and SIGKILL.
const defaultStopSeconds = 10

// setSharedSettings converts the keys that apply to all containers of a Pod.
func (c *converter) setSharedSettings(p *pod) {
	spec := &p.template.Spec
	spec.HostPID = c.sharesWithHost(p, "pid", func(s *service) string { return s.Pid })
	spec.HostIPC = c.sharesWithHost(p, "ipc", func(s *service) string { return s.Ipc })
	p.origins["spec.hostPID"], p.origins["spec.hostIPC"] = p.owner.key.Child("pid"), p.owner.key.Child("ipc")
	c.setHostname(p)
	c.setRuntime(p)
	p.setGracePeriod()
	for _, s := range p.services {
		if c.sharedWith(s.Pid) != nil && !spec.HostPID {
			spec.ShareProcessNamespace, p.origins["spec.shareProcessNamespace"] = new(true), s.key.Child("pid")
		}
		c.checkOtherNamespaces(s)
		c.checkMode(s)
		c.setPlatform(s)
		c.setConstraints(s)
	}
}

// sharesWithHost reports whether pid or ipc is "host" for a Pod. It refuses the values that a Pod cannot have.
func (c *converter) sharesWithHost(p *pod, name string, modeOf func(*service) string) bool {
	isHost := modeOf(p.owner) == "host"
	for _, s := range p.services {
		switch mode, other := modeOf(s), c.sharedWith(modeOf(s)); {
		case other != nil && other.pod == p:
		case other != nil:
			c.refuse(object.CodeUnsupportedValue, s.key.Child(name),
				"only services that share a network can share this: add network_mode: service:%s", other.Name)
		case !slices.Contains([]string{"", "host", "private", "shareable"}, mode):
			c.refuse(object.CodeUnsupportedValue, s.key.Child(name),
				"is not supported: use host, or name a service of this project")
		case isHost != (mode == "host"):
			c.refuse(object.CodeConflict, s.key.Child(name), "must be host for all services that share the network "+
				"of %s, or for none of them", p.owner.Name)
		}
	}
	return isHost
}

func (c *converter) checkOtherNamespaces(s *service) {
	if s.Uts != "" && (s.Uts != "host" || !s.pod.template.Spec.HostNetwork) {
		c.refuse(object.CodeUnsupportedValue, s.key.Child("uts"),
			"can only be host, together with network_mode: host; set hostname instead")
	}
	if s == s.pod.owner && c.sharedWith(s.NetworkMode) != nil {
		c.refuse(object.CodeConflict, s.key.Child("network_mode"),
			"leads into a cycle: give one of the services its own network")
	}
	if s.Cgroup == "host" {
		c.refuse(object.CodeUnsupportedValue, s.key.Child("cgroup"),
			"host is not supported: remove it, and mount /sys/fs/cgroup to read the node's cgroups")
	}
}

func (c *converter) setHostname(p *pod) {
	for _, s := range p.services[1:] {
		if s.Hostname != "" && s.Hostname != p.owner.Hostname {
			c.refuse(object.CodeConflict, s.key.Child("hostname"),
				"the service has the network of %s, and so its host name: remove this one", p.owner.Name)
		}
	}
	switch name, key := p.owner.Hostname, p.owner.key.Child("hostname"); {
	case name == "":
	case len(validation.IsDNS1123Subdomain(name)) == 0 && !p.template.Spec.HostNetwork:
		p.template.Spec.HostnameOverride, p.origins["spec.hostnameOverride"] = &name, key
	default:
		p.options.Hostname = name
		p.origins["metadata.annotations["+object.PodOptionKey("hostname")+"]"] = key
	}
}

// setGracePeriod gives a Pod the longest stop_grace_period of its containers.
func (p *pod) setGracePeriod() {
	var longest int64
	for _, s := range p.services {
		if s.stopSeconds() >= longest {
			longest, p.origins["spec.terminationGracePeriodSeconds"] = s.stopSeconds(), s.key.Child("stop_grace_period")
		}
	}
	p.template.Spec.TerminationGracePeriodSeconds = &longest
	for _, s := range p.services {
		if s.stopSeconds() < longest {
			s.options.StopSeconds = new(s.stopSeconds())
		}
	}
}

func (s *service) stopSeconds() int64 {
	if s.StopGracePeriod == nil {
		return defaultStopSeconds
	}
	return int64(seconds(s.StopGracePeriod))
}

// setRuntime gives a Pod a RuntimeClass, if one of its services names a runtime.
func (c *converter) setRuntime(p *pod) {
	var chosen string
	for _, s := range p.services {
		switch key := s.key.Child("runtime"); {
		case s.Runtime == "" || s.Runtime == "runc" || s.Runtime == chosen:
		case chosen != "":
			c.refuse(object.CodeConflict, key, "services that share a network need the same runtime: change one")
		case len(validation.IsDNS1123Label(s.Runtime)) > 0:
			c.refuse(object.CodeUnsupportedValue, key,
				`must be a name of letters, digits and dashes: add one to "runtimes" in the nodes' daemon.json`)
		default:
			chosen = s.Runtime
			class := &nodev1.RuntimeClass{ObjectMeta: c.meta(c.Namespace + "." + p.owner.name), Handler: chosen}
			class.APIVersion, class.Kind = "node.k8s.io/v1", "RuntimeClass"
			class.Namespace, class.Labels = "", c.selector(s)
			c.add(class, key)
			p.template.Spec.RuntimeClassName, p.origins["spec.runtimeClassName"] = &class.Name, key
		}
	}
}

// setPlatform selects the nodes of a service's architecture.
func (c *converter) setPlatform(s *service) {
	if s.Platform == "" || s.Platform == "linux" {
		return
	}
	key := s.key.Child("platform")
	arch, _, _ := strings.Cut(strings.TrimPrefix(strings.ToLower(s.Platform), "linux/"), "/")
	arch = architecture(arch)
	if !slices.Contains([]string{"386", "amd64", "arm", "arm64", "ppc64le", "riscv64", "s390x"}, arch) {
		c.refuse(object.CodeUnsupportedValue, key, "is not supported: use a Linux platform, such as linux/amd64")
		return
	}
	s.requireNodes(key, corev1.LabelArchStable, corev1.NodeSelectorOpIn, arch)
}

// architecture returns the name that Go and Kubernetes have for an architecture.
func architecture(name string) string {
	return cmp.Or(map[string]string{"x86_64": "amd64", "aarch64": "arm64", "armhf": "arm", "i386": "386"}[name], name)
}

func (p *pod) hasClaim() bool {
	return slices.ContainsFunc(p.template.Spec.Volumes, func(v corev1.Volume) bool {
		return v.PersistentVolumeClaim != nil && !strings.HasSuffix(v.PersistentVolumeClaim.ClaimName, imageClaimSuffix)
	})
}

// isSingleWriter reports whether a Pod may be a database, whose files a second Pod would corrupt.
func (p *pod) isSingleWriter() bool {
	return p.owner.GetScale() == 1 && (p.hasClaim() || p.writesHostPath)
}

// usesHostPorts reports whether two such Pods cannot run on one node.
func (p *pod) usesHostPorts() bool {
	isPublished := func(port corev1.ContainerPort) bool { return port.HostPort != 0 }
	return p.template.Spec.HostNetwork || slices.ContainsFunc(p.services, func(s *service) bool {
		return slices.ContainsFunc(s.container.Ports, isPublished)
	})
}
