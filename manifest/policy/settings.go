package policy

import (
	"cmp"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/pod-security-admission/api"
)

// This file lists the settings of a Pod that the Pod Security Standards look at. Kubernetes decides which values pass.

// setting is one field of a Pod.
type setting struct {
	field  string
	advice string
	// copyTo copies the field's value, or its absence, to a Pod with one container.
	copyTo func(pod *corev1.PodTemplateSpec, c *corev1.Container)
}

// alone returns a Pod that has the setting, and otherwise passes every standard.
func (s setting) alone() *corev1.PodTemplateSpec {
	pod := &corev1.PodTemplateSpec{Spec: corev1.PodSpec{
		SecurityContext: &corev1.PodSecurityContext{},
		Containers: []corev1.Container{{SecurityContext: &corev1.SecurityContext{
			AllowPrivilegeEscalation: new(false),
			RunAsNonRoot:             new(true),
			Capabilities:             &corev1.Capabilities{Drop: []corev1.Capability{"ALL"}},
			SeccompProfile:           &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault},
		}}},
	}}
	s.copyTo(pod, &pod.Spec.Containers[0])
	return pod
}

const (
	mustBeFalse    = "must be false"
	mustBeRemoved  = "must be removed"
	seccompAdvice  = "must have the type RuntimeDefault or Localhost"
	appArmorAdvice = "must have the type RuntimeDefault, or name a Localhost profile that confines the container"
	seLinuxAdvice  = "must not set user or role; type must be unset or a container type such as container_t"
	userAdvice     = "must not be 0"
	nonRootAdvice  = "must be true"
	addAdvice      = "must be removed, as only Docker's default capabilities other than NET_RAW may be added"
)

func (s setting) adviceFor(level api.Level) string {
	if s.advice == addAdvice && level == api.LevelRestricted {
		return "must be removed, as only NET_BIND_SERVICE may be added"
	}
	return s.advice
}

type settings []setting

func (s *settings) add(field, advice string, copyTo func(*corev1.PodTemplateSpec, *corev1.Container)) {
	*s = append(*s, setting{field, advice, copyTo})
}

func (s *settings) addSpec(field, advice string, copyTo func(*corev1.PodSpec)) {
	s.add("spec."+field, advice, func(pod *corev1.PodTemplateSpec, _ *corev1.Container) { copyTo(&pod.Spec) })
}

func (s *settings) addContainer(field, advice string, copyTo func(*corev1.Container)) {
	s.add(field, advice, func(_ *corev1.PodTemplateSpec, c *corev1.Container) { copyTo(c) })
}

func settingsOf(pod *corev1.PodTemplateSpec) (s settings) {
	spec := &pod.Spec
	for _, key := range slices.Sorted(maps.Keys(pod.Annotations)) {
		if strings.Contains(key, ".security.") { // the legacy annotations for AppArmor and seccomp
			field := "metadata.annotations[" + key + "]"
			s.add(field, mustBeRemoved, func(to *corev1.PodTemplateSpec, _ *corev1.Container) {
				to.Annotations = map[string]string{key: pod.Annotations[key]}
			})
		}
	}
	s.addSpec("hostNetwork", mustBeFalse, func(to *corev1.PodSpec) { to.HostNetwork = spec.HostNetwork })
	s.addSpec("hostPID", mustBeFalse, func(to *corev1.PodSpec) { to.HostPID = spec.HostPID })
	s.addSpec("hostIPC", mustBeFalse, func(to *corev1.PodSpec) { to.HostIPC = spec.HostIPC })
	for i, volume := range spec.Volumes {
		field := fmt.Sprintf("volumes[%d]", i)
		if volume.HostPath != nil {
			field += ".hostPath"
		} else if volume.NFS != nil {
			field += ".nfs"
		}
		s.addSpec(field, volumeAdvice, func(to *corev1.PodSpec) { to.Volumes = []corev1.Volume{volume} })
	}
	shared := cmp.Or(spec.SecurityContext, &corev1.PodSecurityContext{})
	s.addPodSecurityContext(shared)
	for at, c := range containersOf(spec) {
		own := cmp.Or(c.SecurityContext, &corev1.SecurityContext{})
		s.addSecurityContext(at+".securityContext.", own)
		s.addInheritable(at+".securityContext.", own, shared)
		s.addHostAccess(at+".", c)
	}
	return s
}

const volumeAdvice = "must be replaced, for example with an emptyDir or a persistentVolumeClaim"

func (s *settings) addPodSecurityContext(from *corev1.PodSecurityContext) {
	type context = corev1.PodSecurityContext
	add := func(field, advice string, copyTo func(*context)) {
		s.addSpec("securityContext."+field, advice, func(to *corev1.PodSpec) { copyTo(to.SecurityContext) })
	}
	add("runAsNonRoot", nonRootAdvice, func(to *context) { to.RunAsNonRoot = from.RunAsNonRoot })
	add("runAsUser", userAdvice, func(to *context) { to.RunAsUser = from.RunAsUser })
	add("seccompProfile", seccompAdvice, func(to *context) { to.SeccompProfile = from.SeccompProfile })
	add("appArmorProfile", appArmorAdvice, func(to *context) { to.AppArmorProfile = from.AppArmorProfile })
	add("seLinuxOptions", seLinuxAdvice, func(to *context) { to.SELinuxOptions = from.SELinuxOptions })
	for i, sysctl := range from.Sysctls {
		add(fmt.Sprintf("sysctls[%d]", i), "must be removed, as it is not one of Kubernetes' safe sysctls",
			func(to *context) { to.Sysctls = []corev1.Sysctl{sysctl} })
	}
}

func (s *settings) addSecurityContext(at string, from *corev1.SecurityContext) {
	type context = corev1.SecurityContext
	add := func(field, advice string, copyTo func(*context)) {
		s.addContainer(at+field, advice, func(to *corev1.Container) { copyTo(to.SecurityContext) })
	}
	add("privileged", mustBeFalse, func(to *context) { to.Privileged = from.Privileged })
	add("allowPrivilegeEscalation", mustBeFalse,
		func(to *context) { to.AllowPrivilegeEscalation = from.AllowPrivilegeEscalation })
	add("runAsUser", userAdvice, func(to *context) { to.RunAsUser = from.RunAsUser })
	add("appArmorProfile", appArmorAdvice, func(to *context) { to.AppArmorProfile = from.AppArmorProfile })
	add("seLinuxOptions", seLinuxAdvice, func(to *context) { to.SELinuxOptions = from.SELinuxOptions })
	add("procMount", "must be Default", func(to *context) { to.ProcMount = from.ProcMount })
	capabilities := cmp.Or(from.Capabilities, &corev1.Capabilities{})
	add("capabilities.drop", "must be [ALL]", func(to *context) { to.Capabilities.Drop = capabilities.Drop })
	for i, capability := range capabilities.Add {
		add(fmt.Sprintf("capabilities.add[%d]", i), addAdvice,
			func(to *context) { to.Capabilities.Add = []corev1.Capability{capability} })
	}
}

// addInheritable adds the settings that a container must set or inherit from its Pod. If neither sets one, the problem
// names the Pod's field, because setting that fixes all containers.
func (s *settings) addInheritable(at string, own *corev1.SecurityContext, shared *corev1.PodSecurityContext) {
	const podLevel = "spec.securityContext."
	nonRootAt, seccompAt := podLevel, podLevel
	if own.RunAsNonRoot != nil {
		nonRootAt = at
	}
	if own.SeccompProfile != nil {
		seccompAt = at
	}
	s.addContainer(nonRootAt+"runAsNonRoot", nonRootAdvice, func(to *corev1.Container) {
		to.SecurityContext.RunAsNonRoot = cmp.Or(own.RunAsNonRoot, shared.RunAsNonRoot)
	})
	s.addContainer(seccompAt+"seccompProfile", seccompAdvice, func(to *corev1.Container) {
		to.SecurityContext.SeccompProfile = cmp.Or(own.SeccompProfile, shared.SeccompProfile)
	})
}

// addHostAccess adds a container's host ports, and the hosts that its probes and hooks connect to.
func (s *settings) addHostAccess(at string, from *corev1.Container) {
	for i, port := range from.Ports {
		s.addContainer(fmt.Sprintf("%sports[%d].hostPort", at, i), "must be replaced with a Service",
			func(to *corev1.Container) { to.Ports = []corev1.ContainerPort{port} })
	}
	addHandler := func(name string, handler corev1.ProbeHandler) {
		field := at + name + ".tcpSocket.host"
		if handler.HTTPGet != nil {
			field = at + name + ".httpGet.host"
		}
		s.addContainer(field, mustBeRemoved,
			func(to *corev1.Container) { to.LivenessProbe = &corev1.Probe{ProbeHandler: handler} })
	}
	addHandler("startupProbe", cmp.Or(from.StartupProbe, &corev1.Probe{}).ProbeHandler)
	addHandler("readinessProbe", cmp.Or(from.ReadinessProbe, &corev1.Probe{}).ProbeHandler)
	addHandler("livenessProbe", cmp.Or(from.LivenessProbe, &corev1.Probe{}).ProbeHandler)
	hooks, none := cmp.Or(from.Lifecycle, &corev1.Lifecycle{}), &corev1.LifecycleHandler{}
	addHandler("lifecycle.postStart", corev1.ProbeHandler{HTTPGet: cmp.Or(hooks.PostStart, none).HTTPGet})
	addHandler("lifecycle.preStop", corev1.ProbeHandler{HTTPGet: cmp.Or(hooks.PreStop, none).HTTPGet})
}

// containersOf yields the containers of every type, with their paths.
func containersOf(spec *corev1.PodSpec) iter.Seq2[string, *corev1.Container] {
	return func(yield func(string, *corev1.Container) bool) {
		var debug []corev1.Container
		for _, c := range spec.EphemeralContainers {
			debug = append(debug, corev1.Container(c.EphemeralContainerCommon))
		}
		names := []string{"initContainers", "containers", "ephemeralContainers"}
		for n, list := range [][]corev1.Container{spec.InitContainers, spec.Containers, debug} {
			for i := range list {
				if !yield(fmt.Sprintf("spec.%s[%d]", names[n], i), &list[i]) {
					return
				}
			}
		}
	}
}
