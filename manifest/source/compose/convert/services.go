package convert

import (
	"cmp"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/internal/object"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// service is a Compose service, and the container that it becomes.
type service struct {
	types.ServiceConfig
	key        project.Key // services, NAME
	name       string      // of its container, and of its workload if it has one
	dockerName string      // of its first container under Compose
	pod        *pod        // shared with the services whose network it uses
	container  corev1.Container
	options    dockeropts.ContainerOptions
	origins    map[string]project.Key // by field path below the container

	written       *yamltree.Value // its keys, without defaults
	variables     *Object         // the Secret with its secret variables, or nil
	dependencies  []dependency
	hostPath      project.Key // the first directory of the node that holds its data, or nil
	mustComplete  bool        // another service waits for it to complete
	hasDependents bool        // another Pod has a service that depends on it
	hasRoute      bool
}

// pod is the Pod template of a workload.
type pod struct {
	owner    *service               // the service that the workload is named after
	services []*service             // the owner first
	template corev1.PodTemplateSpec // has labels and annotations, but gets its containers and options last
	options  dockeropts.PodOptions
	// annotations are those of the workload.
	annotations map[string]string
	origins     map[string]project.Key // by field path below the template

	writes []obstacle // see recordWrites
}

// serviceList holds the enabled services, sorted by name.
type serviceList []*service

// listServices sets c.all, and gives each service its Pod.
func (c *converter) listServices() {
	byName := map[string]*service{}
	for _, name := range sortedKeys(c.project.Services) {
		s := &service{ServiceConfig: c.project.Services[name], key: project.Key{"services", name}}
		s.Name, s.written = name, c.valueAt(s.key)
		s.name, s.origins = objectName(name), map[string]project.Key{}
		s.dockerName = cmp.Or(s.ContainerName, c.project.Name+"-"+name+"-1")
		if other := byName[s.name]; other != nil {
			c.refuse(object.CodeConflict, s.key, "would run under the name %s, like the service %s: rename one of them",
				s.name, other.Name)
		}
		byName[s.name] = s
		c.all = append(c.all, s)
	}
	var guests []*service
	for _, s := range c.all {
		s.listDependencies(c.all)
		if c.all.networkOwner(s) == s {
			c.newPod(s)
		} else {
			guests = append(guests, s)
		}
	}
	for _, s := range guests {
		s.pod = c.all.networkOwner(s).pod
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
func (all serviceList) networkOwner(s *service) *service {
	owner := s
	for range all {
		next := all.sharedWith(owner.NetworkMode)
		if next == nil {
			return owner
		}
		owner = next
	}
	return s
}

// sharedWith returns the service that a value of network_mode, pid or ipc names, or nil.
func (all serviceList) sharedWith(mode string) *service {
	if name, ok := strings.CutPrefix(mode, types.ServicePrefix); ok {
		return all.named(name)
	}
	if name, ok := strings.CutPrefix(mode, types.ContainerPrefix); ok {
		for _, s := range all {
			if name == s.dockerName {
				return s
			}
		}
	}
	return nil
}

// named returns the enabled service with a name of Compose, or nil.
func (all serviceList) named(name string) *service {
	i, found := slices.BinarySearchFunc(all, name, func(s *service, name string) int {
		return strings.Compare(s.Name, name)
	})
	if !found {
		return nil
	}
	return all[i]
}
