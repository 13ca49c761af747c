package agentproxy

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/apiserver/auth"
	"github.com/mainstay-cluster/mainstay/apiserver/request"
	"github.com/mainstay-cluster/mainstay/apiserver/respond"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// ptrace is the capability that kubectl's default profile adds to a debug container.
const ptrace corev1.Capability = "SYS_PTRACE"

// setDebugSecurityContext gives a debug container the security context of its target container, plus the overrides that
// the debug container requests. An override that adds privileges requires the escalate verb. Without that verb, ptrace
// is omitted with a warning, so that a plain `kubectl debug` works.
func (h *Handler) setDebugSecurityContext(
	w http.ResponseWriter, r *http.Request, pod *corev1.Pod, c *corev1.EphemeralContainer,
) error {
	target := targetContainer(pod, c)
	current := effectiveSecurityContext(pod, target)
	requested := cmp.Or(c.SecurityContext, &corev1.SecurityContext{}).DeepCopy()
	escalate := escalateIn(pod)
	if name := namedAccount(pod, target.Name); name != "" && !h.Authz.Allowed(auth.CallerOf(r), escalate) {
		replaceNames(w, current, name)
	}
	added := addedPrivileges(current, requested)
	if slices.Equal(added, []string{"capability " + string(ptrace)}) && !h.Authz.Allowed(auth.CallerOf(r), escalate) {
		requested.Capabilities.Add = slices.DeleteFunc(requested.Capabilities.Add, func(c corev1.Capability) bool {
			return c == ptrace
		})
		w.Header().Add("Warning", `299 - "the debug container runs without SYS_PTRACE: `+
			`that capability requires the escalate verb on pods/ephemeralcontainers"`)
		added = nil
	}
	if len(added) > 0 && h.Authz.Authorize(r, escalate) != nil {
		const why = "the debug container requests more privileges than the Pod has (%s), which requires the " +
			"escalate verb on pods/%s; use --profile=baseline"
		return respond.Forbidden(fmt.Sprintf(why, strings.Join(added, ", "), request.DebugSubresource))
	}
	c.SecurityContext = mergeSecurityContexts(current, requested)
	return nil
}

// namedAccount returns a container's USER[:GROUP] if that contains a name, which a security context cannot hold.
func namedAccount(pod *corev1.Pod, container string) string {
	options, _ := dockeropts.ContainerOptionsOf(pod.Annotations, container) // validated before it was stored
	isName := func(part string) bool { return part != "" && numericID(part) == nil }
	if slices.ContainsFunc(strings.Split(options.User, ":"), isName) {
		return options.User
	}
	return ""
}

// replaceNames makes a debug container run as nobody instead of as root. Its image does not know the target's names.
func replaceNames(w http.ResponseWriter, c *corev1.SecurityContext, account string) {
	const nobody int64 = 65534
	user, _, _ := strings.Cut(account, ":")
	if user == "root" {
		return
	}
	c.RunAsUser = cmp.Or(numericID(user), new(nobody))
	c.RunAsGroup = cmp.Or(c.RunAsGroup, new(nobody))
	w.Header().Add("Warning", fmt.Sprintf(`299 - "the debug container runs as %d:%d, `+
		`because it cannot inherit a user or a group that is declared by name"`, *c.RunAsUser, *c.RunAsGroup))
}

// escalateIn returns the permission to have more privileges in a Pod than it has itself.
func escalateIn(pod *corev1.Pod) auth.Access {
	return auth.Access{
		Verb:        "escalate",
		Resource:    "pods",
		Subresource: request.DebugSubresource,
		Namespace:   pod.Namespace,
		Name:        pod.Name,
	}
}

// effectiveSecurityContext returns a container's security context, including what it inherits from its Pod.
func effectiveSecurityContext(pod *corev1.Pod, c *corev1.Container) *corev1.SecurityContext {
	p := cmp.Or(pod.Spec.SecurityContext, &corev1.PodSecurityContext{})
	inherited := &corev1.SecurityContext{
		RunAsUser:       p.RunAsUser,
		RunAsGroup:      p.RunAsGroup,
		RunAsNonRoot:    p.RunAsNonRoot,
		SELinuxOptions:  p.SELinuxOptions,
		SeccompProfile:  p.SeccompProfile,
		AppArmorProfile: p.AppArmorProfile,
	}
	options, _ := dockeropts.ContainerOptionsOf(pod.Annotations, c.Name) // validated before it was stored
	user, group, _ := strings.Cut(options.User, ":")
	inherited.RunAsUser = cmp.Or(numericID(user), inherited.RunAsUser)
	inherited.RunAsGroup = cmp.Or(numericID(group), inherited.RunAsGroup)
	return mergeSecurityContexts(inherited, cmp.Or(c.SecurityContext, &corev1.SecurityContext{}))
}

// numericID returns a user's or group's number, or nil for a name, which only the container's own image knows.
func numericID(account string) *int64 {
	if id, err := strconv.ParseInt(account, 10, 64); err == nil {
		return &id
	}
	return nil
}

// mergeSecurityContexts returns base, overridden by the fields that are set in override. A read-only root file system
// is never taken from base, because a debug container has a file system of its own.
func mergeSecurityContexts(base, override *corev1.SecurityContext) *corev1.SecurityContext {
	return &corev1.SecurityContext{
		Capabilities:             mergeCapabilities(base.Capabilities, override.Capabilities),
		Privileged:               cmp.Or(override.Privileged, base.Privileged),
		SELinuxOptions:           cmp.Or(override.SELinuxOptions, base.SELinuxOptions),
		RunAsUser:                cmp.Or(override.RunAsUser, base.RunAsUser),
		RunAsGroup:               cmp.Or(override.RunAsGroup, base.RunAsGroup),
		RunAsNonRoot:             cmp.Or(override.RunAsNonRoot, base.RunAsNonRoot),
		ReadOnlyRootFilesystem:   override.ReadOnlyRootFilesystem,
		AllowPrivilegeEscalation: cmp.Or(override.AllowPrivilegeEscalation, base.AllowPrivilegeEscalation),
		ProcMount:                cmp.Or(override.ProcMount, base.ProcMount),
		SeccompProfile:           cmp.Or(override.SeccompProfile, base.SeccompProfile),
		AppArmorProfile:          cmp.Or(override.AppArmorProfile, base.AppArmorProfile),
	}
}

// mergeCapabilities drops the capabilities that either side drops. It adds the capabilities that override adds. It also
// adds the capabilities that base adds, unless override drops them.
func mergeCapabilities(base, override *corev1.Capabilities) *corev1.Capabilities {
	if base == nil || override == nil {
		return cmp.Or(override, base)
	}
	kept := slices.DeleteFunc(slices.Clone(base.Add), func(c corev1.Capability) bool {
		return slices.Contains(override.Drop, c) || slices.Contains(override.Drop, "ALL")
	})
	return &corev1.Capabilities{Add: append(kept, override.Add...), Drop: slices.Concat(base.Drop, override.Drop)}
}

// addedPrivileges lists the settings in requested that may grant more privileges than current does.
func addedPrivileges(current, requested *corev1.SecurityContext) (added []string) {
	// The engine's default profile applies where none is set.
	seccomp := cmp.Or(current.SeccompProfile, &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault})
	for _, setting := range []struct {
		name string
		adds bool
	}{
		{"privileged", ptr.Deref(requested.Privileged, false) && !ptr.Deref(current.Privileged, false)},
		{"allowPrivilegeEscalation", ptr.Deref(requested.AllowPrivilegeEscalation, false) &&
			!ptr.Deref(current.AllowPrivilegeEscalation, true)},
		{"runAsNonRoot", !ptr.Deref(requested.RunAsNonRoot, true) && ptr.Deref(current.RunAsNonRoot, false)},
		{"runAsUser", current.RunAsUser != nil && isOverridden(requested.RunAsUser, current.RunAsUser)},
		{"runAsGroup", current.RunAsGroup != nil && isOverridden(requested.RunAsGroup, current.RunAsGroup)},
		{"procMount", isOverridden(requested.ProcMount, cmp.Or(current.ProcMount, ptr.To(corev1.DefaultProcMount)))},
		{"seLinuxOptions", isOverridden(requested.SELinuxOptions, current.SELinuxOptions)},
		{"seccompProfile", isOverridden(requested.SeccompProfile, seccomp)},
		{"appArmorProfile", isOverridden(requested.AppArmorProfile, current.AppArmorProfile)},
	} {
		if setting.adds {
			added = append(added, setting.name)
		}
	}
	granted := cmp.Or(current.Capabilities, &corev1.Capabilities{}).Add
	for _, c := range cmp.Or(requested.Capabilities, &corev1.Capabilities{}).Add {
		if !slices.Contains(granted, c) && !ptr.Deref(current.Privileged, false) {
			added = append(added, "capability "+string(c))
		}
	}
	return added
}

// isOverridden reports whether requested is set and differs from current.
func isOverridden[T any](requested, current *T) bool {
	return requested != nil && !apiequality.Semantic.DeepEqual(requested, current)
}
