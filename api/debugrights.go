package api

import (
	"cmp"
	"fmt"
	"net/http"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	apiequality "k8s.io/apimachinery/pkg/api/equality"
	"k8s.io/utils/ptr"
)

// ptrace is the capability that kubectl's default profile adds to a debug container.
const ptrace corev1.Capability = "SYS_PTRACE"

// secureDebug gives a debug container the security context of the container that it is modeled on, with the changes
// that it asks for. A change that adds privileges needs the verb escalate. Without that verb, ptrace is left out with a
// warning, so that a plain `kubectl debug` works.
func (a *API) secureDebug(w http.ResponseWriter, r *http.Request, pod *corev1.Pod, c *corev1.EphemeralContainer) error {
	own := effectiveSecurity(pod, modelOf(pod, c))
	asked := cmp.Or(c.SecurityContext, &corev1.SecurityContext{}).DeepCopy()
	escalate := Access{
		Verb:        "escalate",
		Resource:    "pods",
		Subresource: debugSubresource,
		Namespace:   pod.Namespace,
		Name:        pod.Name,
	}
	more := addedPrivileges(own, asked)
	if slices.Equal(more, []string{"capability " + string(ptrace)}) && !a.allowed(callerOf(r), escalate) {
		asked.Capabilities.Add = slices.DeleteFunc(asked.Capabilities.Add, func(c corev1.Capability) bool {
			return c == ptrace
		})
		w.Header().Add("Warning", `299 - "the debug container runs without SYS_PTRACE: `+
			`that needs the verb escalate on pods/ephemeralcontainers"`)
		more = nil
	}
	if len(more) > 0 && a.authorize(r, escalate) != nil {
		return forbidden(fmt.Sprintf("the debug container asks for more than the Pod has (%s), which needs the verb "+
			"escalate on pods/%s; use --profile=baseline", strings.Join(more, ", "), debugSubresource))
	}
	c.SecurityContext = overlay(own, asked)
	return nil
}

// effectiveSecurity returns a container's security context, including what it inherits from its Pod.
func effectiveSecurity(pod *corev1.Pod, c *corev1.Container) *corev1.SecurityContext {
	p := cmp.Or(pod.Spec.SecurityContext, &corev1.PodSecurityContext{})
	inherited := &corev1.SecurityContext{
		RunAsUser:       p.RunAsUser,
		RunAsGroup:      p.RunAsGroup,
		RunAsNonRoot:    p.RunAsNonRoot,
		SELinuxOptions:  p.SELinuxOptions,
		SeccompProfile:  p.SeccompProfile,
		AppArmorProfile: p.AppArmorProfile,
	}
	return overlay(inherited, cmp.Or(c.SecurityContext, &corev1.SecurityContext{}))
}

// overlay returns base with the fields that top sets. A read-only root file system is never taken from base, because a
// debug container has a file system of its own.
func overlay(base, top *corev1.SecurityContext) *corev1.SecurityContext {
	return &corev1.SecurityContext{
		Capabilities:             overlayCapabilities(base.Capabilities, top.Capabilities),
		Privileged:               cmp.Or(top.Privileged, base.Privileged),
		SELinuxOptions:           cmp.Or(top.SELinuxOptions, base.SELinuxOptions),
		RunAsUser:                cmp.Or(top.RunAsUser, base.RunAsUser),
		RunAsGroup:               cmp.Or(top.RunAsGroup, base.RunAsGroup),
		RunAsNonRoot:             cmp.Or(top.RunAsNonRoot, base.RunAsNonRoot),
		ReadOnlyRootFilesystem:   top.ReadOnlyRootFilesystem,
		AllowPrivilegeEscalation: cmp.Or(top.AllowPrivilegeEscalation, base.AllowPrivilegeEscalation),
		ProcMount:                cmp.Or(top.ProcMount, base.ProcMount),
		SeccompProfile:           cmp.Or(top.SeccompProfile, base.SeccompProfile),
		AppArmorProfile:          cmp.Or(top.AppArmorProfile, base.AppArmorProfile),
	}
}

// overlayCapabilities drops what either side drops. It adds what top adds, and what base adds unless top drops it.
func overlayCapabilities(base, top *corev1.Capabilities) *corev1.Capabilities {
	if base == nil || top == nil {
		return cmp.Or(top, base)
	}
	kept := slices.DeleteFunc(slices.Clone(base.Add), func(c corev1.Capability) bool {
		return slices.Contains(top.Drop, c) || slices.Contains(top.Drop, "ALL")
	})
	return &corev1.Capabilities{Add: append(kept, top.Add...), Drop: slices.Concat(base.Drop, top.Drop)}
}

// addedPrivileges names the settings in asked that may allow more than own does.
func addedPrivileges(own, asked *corev1.SecurityContext) (more []string) {
	// The engine's default profile applies where none is set.
	seccomp := cmp.Or(own.SeccompProfile, &corev1.SeccompProfile{Type: corev1.SeccompProfileTypeRuntimeDefault})
	for _, setting := range []struct {
		name string
		adds bool
	}{
		{"privileged", ptr.Deref(asked.Privileged, false) && !ptr.Deref(own.Privileged, false)},
		{"allowPrivilegeEscalation", ptr.Deref(asked.AllowPrivilegeEscalation, false) &&
			!ptr.Deref(own.AllowPrivilegeEscalation, true)},
		{"runAsNonRoot", !ptr.Deref(asked.RunAsNonRoot, true) && ptr.Deref(own.RunAsNonRoot, false)},
		{"runAsUser", own.RunAsUser != nil && differs(asked.RunAsUser, own.RunAsUser)},
		{"runAsGroup", own.RunAsGroup != nil && differs(asked.RunAsGroup, own.RunAsGroup)},
		{"procMount", differs(asked.ProcMount, cmp.Or(own.ProcMount, ptr.To(corev1.DefaultProcMount)))},
		{"seLinuxOptions", differs(asked.SELinuxOptions, own.SELinuxOptions)},
		{"seccompProfile", differs(asked.SeccompProfile, seccomp)},
		{"appArmorProfile", differs(asked.AppArmorProfile, own.AppArmorProfile)},
	} {
		if setting.adds {
			more = append(more, setting.name)
		}
	}
	has := cmp.Or(own.Capabilities, &corev1.Capabilities{}).Add
	for _, c := range cmp.Or(asked.Capabilities, &corev1.Capabilities{}).Add {
		if !slices.Contains(has, c) && !ptr.Deref(own.Privileged, false) {
			more = append(more, "capability "+string(c))
		}
	}
	return more
}

// differs reports whether asked is set, and to something other than own.
func differs[T any](asked, own *T) bool {
	return asked != nil && !apiequality.Semantic.DeepEqual(asked, own)
}
