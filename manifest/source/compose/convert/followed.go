package convert

import (
	"cmp"
	"regexp"
	"slices"

	"github.com/compose-spec/compose-go/v2/types"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
)

// priorityUlimits let a process raise its own CPU priority.
var priorityUlimits = []string{"nice", "rtprio"}

// numberedName matches PROJECT-SERVICE-NUMBER, which is the name of a container without a container_name.
var numberedName = regexp.MustCompile(`^(.+-.+)-\d+$`)

// confineFollowed keeps a followed repository from ranking its services above those of others, and from taking their
// container names. A file of the cluster's repository may do both.
func (c *converter) confineFollowed() {
	for _, name := range sortedKeys(c.project.Services) {
		s := c.project.Services[name]
		key := project.Key{"services", name}
		if c.project.Preview == nil { // a preview ranks below all others
			c.capPriority(&s, key)
		}
		match := numberedName.FindStringSubmatch(s.ContainerName)
		mayBeForeign := match != nil && match[1] != c.project.Name+"-"+name
		if key := key.Child("container_name"); mayBeForeign && c.project.IsFromFollowed(key) {
			c.note(object.CodeNoEffect, key, "works only as a host name, because names of the form "+
				"PROJECT-SERVICE-NUMBER belong to that service: choose another one")
			dropContainerName(&s)
		}
		c.project.Services[name] = s
	}
}

func (c *converter) capPriority(s *types.ServiceConfig, service project.Key) {
	isCapped := func(path ...any) bool {
		key := service.Child(path...)
		if !c.project.IsFromFollowed(key) {
			return false
		}
		c.note(object.CodeNoEffect, key, "does not rank the service above others, because it is in a followed "+
			"repository: set it in a file of the cluster's repository")
		return true
	}
	if s.OomScoreAdj < 0 && isCapped("oom_score_adj") {
		s.OomScoreAdj = 0
	}
	if s.CPUShares > sharesPerCPU && isCapped("cpu_shares") {
		s.CPUShares = sharesPerCPU
	}
	reserved := ptr.Deref(ptr.Deref(s.Deploy, types.DeployConfig{}).Resources.Reservations, types.Resource{})
	if s.CPUShares == 0 && reserved.NanoCPUs > 1 && isCapped("deploy", "resources", "reservations", "cpus") {
		s.CPUShares = sharesPerCPU
	}
	for _, name := range priorityUlimits {
		if s.Ulimits[name] != nil && isCapped("ulimits", name) {
			delete(s.Ulimits, name)
		}
	}
}

// dropContainerName turns a container_name into a network alias, because other services may connect to that name.
func dropContainerName(s *types.ServiceConfig) {
	for title, attachment := range s.Networks {
		if dockeropts.IsDockerHostName(s.ContainerName) {
			aliased := *cmp.Or(attachment, &types.ServiceNetworkConfig{})
			aliased.Aliases = append(slices.Clone(aliased.Aliases), s.ContainerName)
			s.Networks[title] = &aliased
		}
	}
	s.ContainerName = ""
}
