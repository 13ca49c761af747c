package convert

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// setSecurity converts privileged, read_only, cap_add, cap_drop and security_opt.
func (b containerBuilder) setSecurity() {
	var context corev1.SecurityContext
	if b.Privileged {
		context.Privileged, b.origins["securityContext.privileged"] = new(true), b.key.Child("privileged")
	}
	if b.ReadOnly {
		context.ReadOnlyRootFilesystem = new(true)
		b.origins["securityContext.readOnlyRootFilesystem"] = b.key.Child("read_only")
	}
	if len(b.CapAdd)+len(b.CapDrop) > 0 {
		context.Capabilities = &corev1.Capabilities{Add: capabilities(b.CapAdd), Drop: capabilities(b.CapDrop)}
		b.origins["securityContext.capabilities.add"] = b.key.Child("cap_add")
		b.origins["securityContext.capabilities.drop"] = b.key.Child("cap_drop")
	}
	for i, option := range b.SecurityOpt {
		key := b.key.Child("security_opt", i)
		switch field := applySecurityOption(&context, option); {
		case field == "":
			b.refuse(object.CodeUnsupportedValue, key, "is not supported: use no-new-privileges, seccomp=unconfined, "+
				"apparmor=PROFILE or label=…, or remove it")
		case b.Privileged && context.AllowPrivilegeEscalation != nil:
			b.refuse(object.CodeConflict, key, "no-new-privileges cannot be combined with privileged: "+
				"remove it, or replace privileged with cap_add and devices")
			context.AllowPrivilegeEscalation = nil
		default:
			b.origins["securityContext."+field] = key
		}
	}
	if context != (corev1.SecurityContext{}) {
		b.container.SecurityContext = &context
	}
}

// noteRestartsNeedAgent notes a service that can change its network. Only the agent can give it the new one that a
// restart needs.
func (b podBuilder) noteRestartsNeedAgent() {
	s := b.owner
	if b.isJob() || b.template.Spec.HostNetwork || s.options.Restart == dockeropts.RestartNo {
		return
	}
	const text = "the service is not restarted while the node's agent or `mainstay up` is down, because it can " +
		"change its network and needs a new one"
	i := slices.IndexFunc(capabilities(s.CapAdd), func(name corev1.Capability) bool {
		return name == "NET_ADMIN" || name == "SYS_ADMIN" || name == "ALL"
	})
	switch {
	case s.Privileged:
		b.note(object.CodeSubstituted, s.key.Child("privileged"), text)
	case i >= 0:
		b.note(object.CodeSubstituted, s.key.Child("cap_add", i), text)
	}
}

// capabilities returns names as Kubernetes writes them. Docker accepts any case, and the prefix CAP_.
func capabilities(names []string) (all []corev1.Capability) {
	for _, name := range names {
		all = append(all, corev1.Capability(strings.TrimPrefix(strings.ToUpper(name), "CAP_")))
	}
	return all
}

// applySecurityOption applies an entry of security_opt. It returns the field for it, or "" if there is none.
func applySecurityOption(context *corev1.SecurityContext, option string) (field string) {
	name, value := option, ""
	if i := strings.IndexAny(option, ":="); i >= 0 {
		name, value = option[:i], option[i+1:]
	}
	switch {
	case name == "no-new-privileges":
		isSet, err := strconv.ParseBool(cmp.Or(value, "true"))
		if err != nil {
			return ""
		}
		if isSet {
			context.AllowPrivilegeEscalation = new(false)
		}
		return "allowPrivilegeEscalation"
	case name == "seccomp" && value == "unconfined":
		context.SeccompProfile = &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeUnconfined}
		return "seccompProfile"
	case name == "seccomp" && value == "builtin":
		context.SeccompProfile = &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault}
		return "seccompProfile"
	case name == "apparmor" && value != "":
		context.AppArmorProfile = appArmorProfile(value)
		return "appArmorProfile"
	case name == "label":
		context.SELinuxOptions = cmp.Or(context.SELinuxOptions, &corev1.SELinuxOptions{})
		if applySELinuxLabel(context.SELinuxOptions, value) {
			return "seLinuxOptions"
		}
	}
	return ""
}

func appArmorProfile(name string) *corev1.AppArmorProfile {
	switch name {
	case "unconfined":
		return &corev1.AppArmorProfile{Type: corev1.AppArmorProfileTypeUnconfined}
	case "docker-default":
		return &corev1.AppArmorProfile{Type: corev1.AppArmorProfileTypeRuntimeDefault}
	}
	return &corev1.AppArmorProfile{Type: corev1.AppArmorProfileTypeLocalhost, LocalhostProfile: &name}
}

func applySELinuxLabel(options *corev1.SELinuxOptions, label string) (ok bool) {
	switch part, value, _ := strings.Cut(label, ":"); part {
	case "disable":
		options.Type = "spc_t" // the type of a container without separation
	case "user":
		options.User = value
	case "role":
		options.Role = value
	case "type":
		options.Type = value
	case "level":
		options.Level = value
	default:
		return false
	}
	return true
}
