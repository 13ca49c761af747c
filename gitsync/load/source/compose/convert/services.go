package convert

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/project"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// listServices sets c.services, and gives each service its Pod.
func (c *converter) listServices() {
	byName := map[string]*service{}
	for _, name := range slices.Sorted(maps.Keys(c.project.Services)) {
		s := &service{ServiceConfig: c.project.Services[name], key: project.Key{"services", name}}
		s.Name, s.written = name, c.written(s.key)
		s.name, s.origins = objectName(name), map[string]project.Key{}
		if other := byName[s.name]; other != nil {
			c.refuse(object.CodeConflict, s.key, "would run under the name %s, like the service %s: rename one of them",
				s.name, other.Name)
		}
		byName[s.name] = s
		c.services = append(c.services, s)
	}
	var guests []*service
	for _, s := range c.services {
		c.listDependencies(s)
		if c.networkOwner(s) == s {
			c.newPod(s)
		} else {
			guests = append(guests, s)
		}
	}
	for _, s := range guests {
		s.pod = c.networkOwner(s).pod
		s.pod.services = append(s.pod.services, s)
	}
}

func (c *converter) newPod(s *service) {
	s.pod = &pod{owner: s, services: []*service{s}}
	s.pod.annotations, s.pod.origins = map[string]string{}, map[string]project.Key{}
	s.pod.template.Labels, s.pod.template.Annotations = c.selector(s), map[string]string{}
}

// networkOwner returns the service whose network s uses. That is s itself if network_mode names no service of the
// project, or leads into a cycle.
func (c *converter) networkOwner(s *service) *service {
	owner := s
	for range c.services {
		next := c.sharedWith(owner.NetworkMode)
		if next == nil {
			return owner
		}
		owner = next
	}
	return s
}

// sharedWith returns the service that a value of network_mode, pid or ipc names, or nil.
func (c *converter) sharedWith(mode string) *service {
	if name, ok := strings.CutPrefix(mode, types.ServicePrefix); ok {
		return c.serviceNamed(name)
	}
	if name, ok := strings.CutPrefix(mode, types.ContainerPrefix); ok {
		for _, s := range c.services {
			if name == cmp.Or(s.ContainerName, c.project.Name+"-"+s.Name+"-1") {
				return s
			}
		}
	}
	return nil
}

// serviceNamed returns the enabled service with a name of Compose, or nil.
func (c *converter) serviceNamed(name string) *service {
	i, found := slices.BinarySearchFunc(c.services, name, func(s *service, name string) int {
		return strings.Compare(s.Name, name)
	})
	if !found {
		return nil
	}
	return c.services[i]
}
