package kube

import (
	"cmp"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/component-helpers/node/util/sysctl"
	corevalidation "k8s.io/kubernetes/pkg/apis/core/validation"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
	"github.com/mainstay-cluster/mainstay/internal/object/podstatus"
)

const (
	mustBePositive   = "must be greater than 0"
	maxLogFiles      = 1000
	maxSignal        = 64
	dockerHostDetail = "must be at most 64 letters, digits, '-', '_' and '.'"
	minCPUShares     = 2
	maxCPUShares     = 262144
)

var (
	ulimitNames = strings.Fields(
		"core cpu data fsize locks memlock msgqueue nice nofile nproc rss rtprio rttime sigpending stack")
	signalNames = strings.Fields(`ABRT ALRM BUS CHLD CLD CONT FPE HUP ILL INT IO IOT KILL PIPE POLL PROF PWR QUIT SEGV
		STKFLT STOP SYS TERM TRAP TSTP TTIN TTOU URG USR1 USR2 VTALRM WINCH XCPU XFSZ`)
	// Docker also accepts flags such as bind and remount, which do not make a tmpfs.
	tmpfsFlags = strings.Fields(`defaults ro rw exec noexec suid nosuid dev nodev sync async dirsync mand nomand
		atime noatime diratime nodiratime relatime norelatime strictatime nostrictatime`)
	tmpfsSettings = strings.Fields("size mode uid gid nr_inodes nr_blocks mpol")

	accountPattern    = wholeText(`[A-Za-z0-9_][A-Za-z0-9_.@$-]*`)
	dockerHostPattern = wholeText(`[\w.-]{1,64}`)
	realTimePattern   = wholeText(`RTMIN(\+([1-9]|1[0-5]))?|RTMAX(-([1-9]|1[0-4]))?`)
	cdiPattern        = wholeText(`[\w.-]+/[\w.-]+=[\w.:-]+`)
	rulePattern       = wholeText(`[acb] (\d+|\*):(\d+|\*) [rwm]{1,3}`)
	cpuSetPattern     = wholeText(`\d{1,4}(-\d{1,4})?(,\d{1,4}(-\d{1,4})?)*`)
)

// wholeText returns a test for a pattern, which is compiled when it is first needed.
func wholeText(pattern string) func(string) bool {
	compiled := sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile("^(?:" + pattern + ")$") })
	return func(text string) bool { return compiled().MatchString(text) }
}

// checkUser also keeps the option from overriding a security context, which policies rely on.
func (c *optionCheck) checkUser(o *dockeropts.ContainerOptions) {
	user, group, hasGroup := strings.Cut(o.User, ":")
	c.require(accountPattern(user) && (!hasGroup || accountPattern(group)), "user",
		"must be USER or USER:GROUP, by name or number")
	own := ptr.Deref(c.container.SecurityContext, corev1.SecurityContext{})
	shared := ptr.Deref(c.spec.SecurityContext, corev1.PodSecurityContext{})
	c.require(cmp.Or(own.RunAsUser, own.RunAsGroup, shared.RunAsUser, shared.RunAsGroup) == nil, "user",
		"conflicts with runAsUser and runAsGroup: keep one")
	uid, err := strconv.ParseUint(user, 10, 31)
	c.require(!ptr.Deref(cmp.Or(own.RunAsNonRoot, shared.RunAsNonRoot), false) || err == nil && uid != 0, "user",
		"must be a number other than 0, because runAsNonRoot is set and a name may stand for root")
	c.require(!slices.ContainsFunc(o.Groups, func(g string) bool { return !accountPattern(g) }), "groups",
		"must list groups by name or number")
}

func (c *optionCheck) checkCommand(o *dockeropts.ContainerOptions) {
	c.require(!o.NoEntrypoint || len(c.container.Command) == 0, "noEntrypoint", "conflicts with command: keep one")
	c.require(!o.NoCommand || len(c.container.Args) == 0, "noCommand", "conflicts with args: keep one")
	c.require(!o.NoCommand || !o.NoEntrypoint, "noCommand", "leaves nothing to run without an entrypoint")
	unknown := slices.ContainsFunc(o.HiddenEnv, func(name string) bool {
		return !slices.ContainsFunc(c.container.Env, func(e corev1.EnvVar) bool { return e.Name == name })
	})
	c.require(!unknown, "hiddenEnv", "must list only names from the container's env")
	for _, m := range c.container.VolumeMounts {
		isUsed := func(name string) bool { return strings.Contains(m.SubPathExpr, "$("+name+")") }
		c.require(!slices.ContainsFunc(o.HiddenEnv, isUsed), "hiddenEnv", "must not hide a variable of a subPathExpr")
	}
}

func (c *optionCheck) checkLifecycle(o *dockeropts.ContainerOptions) {
	isApp := slices.ContainsFunc(c.spec.Containers, func(a corev1.Container) bool { return a.Name == c.container.Name })
	_, ok := dockeropts.ParseRestart(o.Restart)
	c.require(ok, "restart", "must be no, on-failure or on-failure:RETRIES")
	c.require(isApp && c.spec.RestartPolicy == corev1.RestartPolicyAlways, "restart",
		"is only valid with restartPolicy Always, and not for an init container")
	c.require(!o.OneShot || o.Restart != "", "oneShot", "needs the option restart")
	c.require(c.annotations[dockeropts.ContainerOptionKey(c.container.Name,
		"oneShot")] == strconv.FormatBool(o.OneShot),
		"oneShot", "must be true or false")
	c.require(isSignal(o.StopSignal), "stopSignal", "must be a signal, such as SIGINT or 2")
	grace := ptr.Deref(c.spec.TerminationGracePeriodSeconds, corev1.DefaultTerminationGracePeriodSeconds)
	stop := ptr.Deref(o.StopSeconds, 0)
	c.require(stop >= 0 && stop <= grace, "stopSeconds", "must be between 0 and terminationGracePeriodSeconds")
	h := ptr.Deref(o.HealthCheck, dockeropts.HealthCheck{})
	c.require(min(h.IntervalSeconds, h.TimeoutSeconds, h.Retries, h.StartPeriodSeconds, h.StartIntervalSeconds) >= 0,
		"healthCheck", "must not have negative values")
	c.require(podstatus.IsSidecar(c.container), "awaitReady", "is only valid for a sidecar")
}

func isSignal(text string) bool {
	if number, err := strconv.Atoi(text); err == nil {
		return number >= 1 && number <= maxSignal
	}
	name := strings.TrimPrefix(strings.ToUpper(text), "SIG")
	return slices.Contains(signalNames, name) || realTimePattern(name)
}

func (c *optionCheck) checkTmpfs(o *dockeropts.ContainerOptions) {
	for _, target := range slices.Sorted(maps.Keys(o.Tmpfs)) {
		c.require(path.IsAbs(target) && path.Clean(target) != "/", "tmpfs", "must have absolute paths other than /")
		isMounted := func(m corev1.VolumeMount) bool { return path.Join("/", m.MountPath) == path.Clean(target) }
		c.require(!slices.ContainsFunc(c.container.VolumeMounts, isMounted), "tmpfs",
			"has a path at which a volume is mounted: keep one")
		for _, option := range object.SplitList(o.Tmpfs[target]) {
			name, value, _ := strings.Cut(option, "=")
			c.require(slices.Contains(tmpfsFlags, option) || value != "" && slices.Contains(tmpfsSettings, name),
				"tmpfs", "has an unknown mount option: use options such as size=64m, mode=1777, uid=1000 or exec")
		}
	}
	c.require(o.ShmSize > 0, "shmSize", mustBePositive)
}

func (c *optionCheck) checkDevices(o *dockeropts.ContainerOptions) {
	for _, d := range o.Devices {
		c.require(path.IsAbs(d.Host) && path.IsAbs(cmp.Or(d.Path, "/")) || cdiPattern(d.Host), "devices",
			"must have absolute paths, or CDI names such as vendor.com/class=name")
		c.require(strings.Trim(d.Permissions, "rwm") == "" && len(d.Permissions) <= len("rwm"), "devices",
			"must have permissions made of r, w and m")
	}
	c.require(!slices.ContainsFunc(o.DeviceCgroupRules, func(rule string) bool { return !rulePattern(rule) }),
		"deviceCgroupRules", `must list rules such as "c 189:* rmw"`)
	for _, r := range o.DeviceRequests {
		c.require(r.Count >= -1 && (r.Count == 0 || len(r.IDs) == 0), "deviceRequests",
			"must have a count or IDs, or neither for all devices")
	}
	_, reserves := c.container.Resources.Limits[podspec.GPU]
	c.require(!reserves, "deviceRequests", "conflicts with the resource "+string(podspec.GPU)+": keep one")
}

func (c *optionCheck) checkSysctls(o *dockeropts.ContainerOptions) {
	for _, name := range slices.Sorted(maps.Keys(o.Sysctls)) {
		namespace, normalized, _ := sysctl.GetNamespace(name)
		isNamespaced := namespace != sysctl.UnknownNamespace || normalized == "kernel.domainname"
		isShared := namespace == sysctl.NetNamespace && c.spec.HostNetwork ||
			namespace == sysctl.IPCNamespace && c.spec.HostIPC
		c.require(corevalidation.IsValidSysctlName(strings.ToLower(name)), "sysctls",
			"must have names such as net.ipv4.ip_forward")
		c.require(isNamespaced && !isShared, "sysctls",
			"has a setting that would apply to the whole host, which Docker refuses: set it on the node")
	}
	c.require(dockerHostPattern(o.Domainname), "domainname", dockerHostDetail)
}

func (c *optionCheck) checkLimits(o *dockeropts.ContainerOptions) {
	memory := c.container.Resources.Limits.Memory().Value()
	c.require(o.PidsLimit >= -1, "pidsLimit", "must be greater than 0, or -1")
	c.require(o.MemorySwap == -1 || memory > 0 && o.MemorySwap >= memory, "memorySwap",
		"needs a memory limit, and must be at least that limit, or -1")
	c.require(o.MemoryReservation >= minMemoryLimit && (memory == 0 || o.MemoryReservation <= memory),
		"memoryReservation", "must be at least 6Mi, Docker's minimum, and at most the memory limit")
	swappiness, score := ptr.Deref(o.MemorySwappiness, 0), ptr.Deref(o.OOMScoreAdj, 0)
	c.require(swappiness >= 0 && swappiness <= 100, "memorySwappiness", between(0, 100))
	c.require(score >= -1000 && score <= 1000, "oomScoreAdj", between(-1000, 1000))
	c.require(o.CPUShares >= minCPUShares && o.CPUShares <= maxCPUShares, "cpuShares",
		between(minCPUShares, maxCPUShares))
	c.require(cpuSetPattern(o.CPUSet), "cpuSet", "must list CPUs, such as 0-2,4")
}
