package policy

import (
	"slices"
	"strings"

	"k8s.io/pod-security-admission/api"

	"github.com/mainstay-cluster/mainstay/manifest/decode"
)

// composeAdvice has the advice for a Compose service by the last name in the path of a field. The advice for any other
// field suits its key as well.
var composeAdvice = map[string]string{
	"hostPort":        "must be replaced with expose, and x-mainstay.host for HTTP",
	"hostPath":        "must be replaced with a named volume, or with files of Git",
	"hostNetwork":     "must not be host",
	"hostPID":         "must not be host",
	"hostIPC":         "must not be host",
	"seccompProfile":  mustBeRemoved,
	"appArmorProfile": "must be removed, or name a profile that confines the container",
	"seLinuxOptions":  "must be removed, or set only a level or a container type such as container_t",
	"sysctls":         "must have only safe ones, such as net.ipv4.ip_local_port_range",
}

// composeViolations is violationsOf for a service of a Compose file. No such service meets the level restricted,
// because no key sets runAsNonRoot. Listing what else it lacks would send the user on a futile search.
func composeViolations(d decode.Located, level api.LevelVersion) []violation {
	if level.Level == api.LevelRestricted {
		level.Level = api.LevelBaseline
		const advice = "needs the level baseline for its project, because Compose has no keys for a stricter one"
		return slices.Insert(composeViolations(d, level), 0, violation{"spec", advice})
	}
	all := violationsOf(d, level)
	for i, v := range all {
		name := strings.TrimSuffix(v.field[strings.LastIndexAny(v.field, "./")+1:], "]")
		if advice, ok := composeAdvice[name]; ok {
			all[i].advice = advice
		}
	}
	return all
}
