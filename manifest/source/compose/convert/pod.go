package convert

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	nodev1 "k8s.io/api/node/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// defaultStopSeconds is Docker's time between the stop signal and SIGKILL.
const defaultStopSeconds = 10

// podBuilder completes the template of a Pod whose containers have been built.
type podBuilder struct {
	*report
	*output
	*pod
	all serviceList
}

// build gives a template its containers and options. It returns their origins within the workload.
func (b podBuilder) build() map[string]project.Key {
	b.keepImageVolumes()
	spec, origins := &b.template.Spec, map[string]project.Key{}
	spec.EnableServiceLinks, spec.AutomountServiceAccountToken = new(false), new(false)
	b.setSharedSettings()
	for _, s := range b.startOrder() {
		b.setRole(s)
		list, field := &spec.Containers, "containers"
		if s.isInit() {
			list, field = &spec.InitContainers, "initContainers"
		}
		path := fmt.Sprintf("spec.template.spec.%s[%d]", field, len(*list))
		*list = append(*list, s.container)
		origins[path] = s.key
		for field, key := range s.origins {
			origins[path+"."+field] = key
		}
		options := map[string]string{}
		s.options.Annotate(options, s.name)
		for name, value := range options {
			b.template.Annotations[name] = value
			origins[annotationPath(name)] = s.optionKey(name)
		}
	}
	b.noteRestartsNeedAgent()
	for field, key := range b.origins {
		origins["spec.template."+field] = key
	}
	b.options.RestartInPlace = !b.isJob() // a Job that differs would run again
	b.options.Annotate(b.template.Annotations)
	return origins
}

func annotationPath(name string) string { return "spec.template.metadata.annotations[" + name + "]" }

// setSharedSettings converts the keys that apply to all containers of a Pod.
func (b podBuilder) setSharedSettings() {
	spec := &b.template.Spec
	spec.HostPID = b.sharesWithHost("pid", func(s *service) string { return s.Pid })
	spec.HostIPC = b.sharesWithHost("ipc", func(s *service) string { return s.Ipc })
	b.origins["spec.hostPID"], b.origins["spec.hostIPC"] = b.owner.key.Child("pid"), b.owner.key.Child("ipc")
	b.setHostname()
	b.setRuntime()
	b.setGracePeriod()
	for _, s := range b.services {
		if b.all.sharedWith(s.Pid) != nil && !spec.HostPID {
			spec.ShareProcessNamespace, b.origins["spec.shareProcessNamespace"] = new(true), s.key.Child("pid")
		}
		b.checkOtherNamespaces(s)
		b.checkMode(s)
		b.setPlatform(s)
		b.setConstraints(s)
	}
}

// sharesWithHost reports whether pid or ipc is "host" for a Pod. It refuses the values that a Pod cannot have.
func (b podBuilder) sharesWithHost(name string, modeOf func(*service) string) bool {
	isHost := modeOf(b.owner) == "host"
	for _, s := range b.services {
		switch mode, other := modeOf(s), b.all.sharedWith(modeOf(s)); {
		case other != nil && other.pod == b.pod:
		case other != nil:
			b.refuse(object.CodeUnsupportedValue, s.key.Child(name),
				"only services that share a network can share this: add network_mode: service:%s", other.Name)
		case !slices.Contains([]string{"", "host", "private", "shareable"}, mode):
			b.refuse(object.CodeUnsupportedValue, s.key.Child(name),
				"is not supported: use host, or name a service of this project")
		case isHost != (mode == "host"):
			b.refuse(object.CodeConflict, s.key.Child(name), "must be host for all services that share the network "+
				"of %s, or for none of them", b.owner.Name)
		}
	}
	return isHost
}

func (b podBuilder) checkOtherNamespaces(s *service) {
	if s.Uts != "" && (s.Uts != "host" || !s.pod.template.Spec.HostNetwork) {
		b.refuse(object.CodeUnsupportedValue, s.key.Child("uts"),
			"can only be host, together with network_mode: host; set hostname instead")
	}
	if s == s.pod.owner && b.all.sharedWith(s.NetworkMode) != nil {
		b.refuse(object.CodeConflict, s.key.Child("network_mode"),
			"leads into a cycle: give one of the services its own network")
	}
	if s.Cgroup == "host" {
		b.refuse(object.CodeUnsupportedValue, s.key.Child("cgroup"),
			"host is not supported: remove it, and mount /sys/fs/cgroup to read the node's cgroups")
	}
}

func (b podBuilder) setHostname() {
	for _, s := range b.services[1:] {
		if s.Hostname != "" && s.Hostname != b.owner.Hostname {
			b.refuse(object.CodeConflict, s.key.Child("hostname"),
				"the service has the network of %s, and so its host name: remove this one", b.owner.Name)
		}
	}
	switch name, key := b.owner.Hostname, b.owner.key.Child("hostname"); {
	case name == "":
	case len(validation.IsDNS1123Subdomain(name)) == 0 && !b.template.Spec.HostNetwork:
		b.template.Spec.HostnameOverride, b.origins["spec.hostnameOverride"] = &name, key
	default:
		b.options.Hostname = name
		b.origins["metadata.annotations["+dockeropts.PodOptionKey("hostname")+"]"] = key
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
func (b podBuilder) setRuntime() {
	var chosen string
	for _, s := range b.services {
		switch key := s.key.Child("runtime"); {
		case s.Runtime == "" || s.Runtime == "runc" || s.Runtime == chosen:
		case chosen != "":
			b.refuse(object.CodeConflict, key, "services that share a network need the same runtime: change one")
		case len(validation.IsDNS1123Label(s.Runtime)) > 0:
			b.refuse(object.CodeUnsupportedValue, key,
				`must be a name of letters, digits and dashes: add one to "runtimes" in the nodes' daemon.json`)
		default:
			chosen = s.Runtime
			class := &nodev1.RuntimeClass{ObjectMeta: b.meta(b.namespace.Name + "." + b.owner.name), Handler: chosen}
			class.Namespace, class.Labels = "", b.selector(s)
			b.add(class, key)
			b.template.Spec.RuntimeClassName, b.origins["spec.runtimeClassName"] = &class.Name, key
		}
	}
}

// setPlatform selects the nodes of a service's architecture.
func (b podBuilder) setPlatform(s *service) {
	if s.Platform == "" || s.Platform == "linux" {
		return
	}
	key := s.key.Child("platform")
	arch, _, _ := strings.Cut(strings.TrimPrefix(strings.ToLower(s.Platform), "linux/"), "/")
	arch = architecture(arch)
	if !slices.Contains([]string{"386", "amd64", "arm", "arm64", "ppc64le", "riscv64", "s390x"}, arch) {
		b.refuse(object.CodeUnsupportedValue, key, "is not supported: use a Linux platform, such as linux/amd64")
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
		claim := v.PersistentVolumeClaim
		return claim != nil && !strings.HasSuffix(claim.ClaimName, composeview.ImageClaimSuffix)
	})
}
