package kube

import (
	"fmt"
	"net/netip"
	"path"
	"slices"
	"strconv"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/component-helpers/node/util/sysctl"

	"github.com/mainstay-cluster/mainstay/internal/display"
)

// The rules in this file are enforced by every Docker Engine, or by runc. A Pod that breaks such a rule could not start
// on any node, and its rollout would stop healthy Pods needlessly. Rules that depend on a node's kernel, files or
// modules are not checked here; the node reports those failures.

const (
	// minMemoryLimit is the smallest limit that Docker accepts.
	minMemoryLimit = 6 << 20
	// maxCores is more than any machine has.
	maxCores = 100_000
)

func strictResources(at *field.Path, r corev1.ResourceRequirements) (errs field.ErrorList) {
	if limit := r.Limits[corev1.ResourceMemory]; limit.Sign() > 0 && limit.Value() < minMemoryLimit {
		errs = append(errs, field.Invalid(at.Child("limits").Key("memory"), limit.String(), memoryLimitDetail(limit)))
	}
	request, requested := r.Requests[corev1.ResourceCPU]
	limit := r.Limits[corev1.ResourceCPU]
	list := at.Child("requests")
	if !requested || request.Cmp(limit) == 0 { // the request may have been defaulted from the limit, so name the limit
		request, list = limit, at.Child("limits")
	}
	if request.CmpInt64(maxCores) > 0 {
		detail := "is more cores than any machine has"
		if digits, ok := strings.CutSuffix(request.String(), "M"); ok {
			detail += ": did you mean " + digits + "m?"
		}
		errs = append(errs, field.Invalid(list.Key("cpu"), request.String(), detail))
	}
	return errs
}

// memoryLimitDetail returns the message for a limit below minMemoryLimit. If the limit has no unit, or the unit m
// (millibytes), the message suggests the unit that was probably meant.
func memoryLimitDetail(limit resource.Quantity) string {
	digits, thousandths := strings.CutSuffix(limit.String(), "m")
	n, err := strconv.ParseInt(digits, 10, 64)
	if err != nil {
		return "must be at least 6Mi, Docker's minimum"
	}
	bytes, unit := digits+" B", "Mi"
	if thousandths {
		bytes = strconv.FormatFloat(float64(n)/1000, 'f', -1, 64) + " bytes"
	}
	if n<<20 < minMemoryLimit {
		unit = "Gi"
	}
	return fmt.Sprintf("is %s, but Docker requires at least 6Mi: did you mean %d%s?", bytes, n, unit)
}

// strictProcess checks a container's command, working directory and capabilities.
func strictProcess(at *field.Path, c *corev1.Container) (errs field.ErrorList) {
	if c.WorkingDir != "" && !path.IsAbs(c.WorkingDir) {
		detail := "must be an absolute path: did you mean " + path.Join("/", c.WorkingDir) + "?"
		errs = append(errs, field.Invalid(at.Child("workingDir"), c.WorkingDir, detail))
	}
	if len(c.Command) == 1 && c.Command[0] == "" && len(c.Args) == 0 {
		errs = append(errs, field.Forbidden(at.Child("command").Index(0),
			"is empty: remove command to use the image's entrypoint"))
	}
	if c.SecurityContext == nil || c.SecurityContext.Capabilities == nil {
		return errs
	}
	names := at.Child("securityContext", "capabilities")
	errs = append(errs, strictCapabilities(names.Child("add"), c.SecurityContext.Capabilities.Add)...)
	return append(errs, strictCapabilities(names.Child("drop"), c.SecurityContext.Capabilities.Drop)...)
}

func strictCapabilities(at *field.Path, list []corev1.Capability) (errs field.ErrorList) {
	for i, c := range list {
		given := strings.ToUpper(string(c))
		name := strings.TrimPrefix(given, "CAP_")
		if given == "ALL" || slices.Contains(capabilityNames, name) {
			continue
		}
		detail := "is not a Linux capability"
		if best := display.Closest(name, capabilityNames); best != "" {
			detail += ": did you mean " + best + "?"
		}
		errs = append(errs, field.Invalid(at.Index(i), string(c), detail))
	}
	return errs
}

// capabilityNames lists the capabilities of Linux 6.18. The newest was added in 5.9.
var capabilityNames = strings.Fields(`
AUDIT_CONTROL AUDIT_READ AUDIT_WRITE BLOCK_SUSPEND BPF CHECKPOINT_RESTORE CHOWN DAC_OVERRIDE DAC_READ_SEARCH
FOWNER FSETID IPC_LOCK IPC_OWNER KILL LEASE LINUX_IMMUTABLE MAC_ADMIN MAC_OVERRIDE MKNOD NET_ADMIN NET_BIND_SERVICE
NET_BROADCAST NET_RAW PERFMON SETFCAP SETGID SETPCAP SETUID SYSLOG SYS_ADMIN SYS_BOOT SYS_CHROOT SYS_MODULE SYS_NICE
SYS_PACCT SYS_PTRACE SYS_RAWIO SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG WAKE_ALARM`)

// strictHostIPs rejects the IPv6 host addresses at which no port can be published.
func strictHostIPs(at *field.Path, ports []corev1.ContainerPort) (errs field.ErrorList) {
	for i, port := range ports {
		ip, err := netip.ParseAddr(port.HostIP)
		if err != nil || port.HostPort == 0 || !ip.Is6() {
			continue
		}
		if ip.Is4In6() || ip.Zone() != "" || ip.IsLinkLocalUnicast() || ip.IsMulticast() {
			const detail = "must not be a link-local, multicast or IPv4-mapped IPv6 address"
			errs = append(errs, field.Invalid(at.Index(i).Child("hostIP"), port.HostIP, detail))
		}
	}
	return errs
}

// strictSysctls rejects sysctls that are not namespaced, because they would apply to the whole host.
func strictSysctls(at *field.Path, security *corev1.PodSecurityContext) (errs field.ErrorList) {
	if security == nil {
		return nil
	}
	for i, s := range security.Sysctls {
		namespace, name, _ := sysctl.GetNamespace(s.Name)
		if namespace == sysctl.UnknownNamespace && name != "kernel.domainname" {
			errs = append(errs, field.Invalid(at.Child("securityContext", "sysctls").Index(i).Child("name"), s.Name,
				"is not namespaced, so a Pod cannot set it: set it on the nodes"))
		}
	}
	return errs
}
