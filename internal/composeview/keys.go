package composeview

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/object"
)

// A table gives Compose's key for a field, and for all fields below it. The first match counts.
type table [][2]string

func (t table) keyOf(field string) string {
	for _, row := range t {
		if rest, ok := strings.CutPrefix(field, row[0]); ok && (rest == "" || rest[0] == '.' || rest[0] == '[') {
			return row[1]
		}
	}
	return ""
}

var containerKeys = table{
	{"image", "image"},
	{"imagePullPolicy", "pull_policy"},
	{"command", "entrypoint"},
	{"args", "command"},
	{"workingDir", "working_dir"},
	{"stdin", "stdin_open"},
	{"tty", "tty"},
	{"env", "environment"},
	{"ports", "ports"},
	{"volumeMounts", "volumes"},
	{"readinessProbe.exec", "healthcheck.test"},
	{"readinessProbe.periodSeconds", "healthcheck.interval"},
	{"readinessProbe.timeoutSeconds", "healthcheck.timeout"},
	{"readinessProbe.failureThreshold", "healthcheck.retries"},
	{"lifecycle.postStart", "post_start"},
	{"lifecycle.preStop", "pre_stop"},
	{"resources.limits.memory", "mem_limit"},
	{"resources.limits.cpu", "cpus"},
	{"resources.limits[nvidia.com/gpu]", "gpus"},
	{"resources.requests.memory", "deploy.resources.reservations.memory"},
	{"resources.requests.cpu", "deploy.resources.reservations.cpus"},
	{"securityContext.privileged", "privileged"},
	{"securityContext.readOnlyRootFilesystem", "read_only"},
	{"securityContext.capabilities.add", "cap_add"},
	{"securityContext.capabilities.drop", "cap_drop"},
	{"securityContext.runAsUser", "user"},
	{"securityContext.runAsGroup", "user (group)"},
	{"securityContext.allowPrivilegeEscalation", "security_opt (new privileges)"},
	{"securityContext.seccompProfile", "security_opt (seccomp)"},
	{"securityContext.appArmorProfile", "security_opt (apparmor)"},
}

var workloadKeys = table{
	{"metadata.annotations[mainstay.dev/after]", "depends_on"},
	{"spec.replicas", "deploy.replicas"},
	{"spec.strategy", "deploy.update_config"},
	{"spec.template.metadata.annotations[kubectl.kubernetes.io/restartedAt]", "x-mainstay.restarted_at"},
	{"spec.template.spec.volumes", "volumes"},
	{"spec.template.spec.hostnameOverride", "hostname"},
	{"spec.template.spec.hostNetwork", "network_mode (host)"},
	{"spec.template.spec.hostPID", "pid (host)"},
	{"spec.template.spec.hostIPC", "ipc (host)"},
	{"spec.template.spec.hostAliases", "extra_hosts"},
	{"spec.template.spec.dnsConfig.nameservers", "dns"},
	{"spec.template.spec.dnsConfig.searches", "dns_search"},
	{"spec.template.spec.dnsConfig.options", "dns_opt"},
	{"spec.template.spec.restartPolicy", "restart"},
	{"spec.template.spec.runtimeClassName", "runtime"},
	{"spec.template.spec.terminationGracePeriodSeconds", "stop_grace_period"},
	{"spec.template.spec.nodeSelector", "placement"},
	{"spec.template.spec.affinity", "placement"},
}

// optionKeys has the Docker options whose key is not their name in snake case.
var optionKeys = map[string]string{
	"awaitReady":        "depends_on",
	"oneShot":           "restart (may exit)",
	"mounts":            "volumes",
	"groups":            "group_add",
	"healthCheck":       "healthcheck",
	"stopSeconds":       "stop_grace_period",
	"memorySwap":        "memswap_limit",
	"memoryReservation": "mem_reservation",
	"memorySwappiness":  "mem_swappiness",
	"cpuSet":            "cpuset",
	"logMaxSize":        "logging.options.max-size",
	"logMaxFiles":       "logging.options.max-file",
}

var (
	containerField = regexp.MustCompile(`^spec\.template\.spec\.(?:initC|c)ontainers\[(?:name=([^\]]+)|\d+)\]\.(.+)`)
	optionField    = regexp.MustCompile(
		`^spec\.template\.metadata\.annotations\[(?:([^.]+)\.)?docker\.mainstay\.dev/(\w+)\]$`)
	networkField  = regexp.MustCompile(`\.labels\[network\.compose\.mainstay\.dev/(.+)\]$`)
	variableField = regexp.MustCompile(`^env\[name=([^\]]+)\]`)
	wordBoundary  = regexp.MustCompile(`([a-z])([A-Z])`)
)

// Setting is a key of a service.
type Setting struct {
	Container string // "" for the service that the workload is named after
	Key       string // such as image or environment.MODE
}

// IsImplied reports whether the setting has no key of its own, and only comes and goes with others.
func (s Setting) IsImplied() bool {
	return slices.Contains([]string{
		"name", "plain", "restartPolicy", "terminationMessagePath", "terminationMessagePolicy",
		"readinessProbe.successThreshold",
	}, s.Key)
}

// String returns the key. That of another service in the same Pod begins with the service.
func (s Setting) String() string {
	if s.Container == "" {
		return s.Key
	}
	return "services." + s.Container + "." + s.Key
}

// SettingOf returns the setting that a field of a service's workload comes from. The field's path is like those in
// plans: spec.template.spec.containers[name=web].image. A field that no single key stands for keeps its name.
func SettingOf(workload object.Object, field string) (s Setting) {
	if m := containerField.FindStringSubmatch(field); m != nil {
		s = Setting{m[1], cmp.Or(containerKeys.keyOf(m[2]), m[2])}
		if variable := variableField.FindStringSubmatch(m[2]); variable != nil {
			s.Key += "." + variable[1]
		}
	} else if m := optionField.FindStringSubmatch(field); m != nil {
		s = Setting{m[1], cmp.Or(optionKeys[m[2]], strings.ToLower(wordBoundary.ReplaceAllString(m[2], "${1}_$2")))}
	} else if m := networkField.FindStringSubmatch(field); m != nil {
		s.Key = "networks." + m[1]
	} else {
		s.Key = cmp.Or(workloadKeys.keyOf(field), strings.TrimPrefix(field, "spec.template.metadata."))
	}
	if s.Container == workload.GetName() {
		s.Container = ""
	}
	return s
}
