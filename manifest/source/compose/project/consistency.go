package project

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/compose-spec/compose-go/v2/types"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// checkConsistency reports what Compose rejects although each value is valid. The check of compose-go has no positions,
// and takes exponential time for some dependencies.
func (r *reader) checkConsistency() {
	if len(r.Services)+len(r.DisabledServices) == 0 {
		r.fail(object.CodeMissingField, nil, "the project has no services: add one, or list the file in "+
			".mainstayignore")
	}
	if r.IsUnnamed && r.Settings().Adopt {
		r.fail(object.CodeMissingField, Key{ExtensionKey, "adopt"}, "needs the project's name, to find its volumes: "+
			"add `name:` with what `docker compose ls` shows")
	}
	for _, name := range slices.Sorted(maps.Keys(r.Services)) {
		s, key := r.Services[name], Key{"services", name}
		r.checkService(s, key)
		r.checkReferences(s, key)
		r.checkDependencies(s, key)
		if s.Deploy != nil {
			r.checkDeploy(s, key)
		}
	}
	isDone := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(r.Services)) {
		r.checkCycles([]string{name}, isDone)
	}
}

// fail reports a problem at a key of the finished project.
func (r *reader) fail(code object.ProblemCode, key Key, format string, args ...any) {
	r.refuse(code, key, &node{place: r.Place(key)}, format, args...)
}

func (r *reader) checkService(s types.ServiceConfig, key Key) {
	if s.Image == "" && s.Build == nil && s.Provider == nil {
		r.fail(object.CodeMissingField, key, "needs an image")
	}
	if s.NetworkMode != "" && len(s.Networks) > 0 {
		r.fail(object.CodeConflict, key.Child("network_mode"), "excludes networks: remove one of them")
	}
	testKinds := []string{"CMD", "CMD-SHELL", "NONE"}
	if h := s.HealthCheck; h != nil && len(h.Test) > 0 && !slices.Contains(testKinds, h.Test[0]) {
		r.fail(object.CodeInvalidValue, key.Child("healthcheck", "test"), "must begin with CMD, CMD-SHELL or NONE")
	}
	if s.GetScale() < 0 {
		r.fail(object.CodeInvalidValue, key, "the number of replicas must not be negative")
	}
	if s.GetScale() > 1 && s.ContainerName != "" {
		r.fail(object.CodeConflict, key.Child("container_name"), "names one container, but the service has replicas: "+
			"remove it")
	}
	for i, tmpfs := range s.Tmpfs {
		target, _, _ := strings.Cut(tmpfs, ":")
		if slices.ContainsFunc(s.Volumes, func(v types.ServiceVolumeConfig) bool { return v.Target == target }) {
			r.fail(object.CodeConflict, key.Child("tmpfs", i), "volumes has the same target: remove one of them")
		}
	}
}

func (r *reader) checkReferences(s types.ServiceConfig, key Key) {
	require := func(key Key, section, name string) {
		if r.root.get(section, name) == nil {
			n, _ := r.root.find(key)
			r.refuseReference(key, n, strings.TrimSuffix(section, "s"), name, r.root.get(section).names())
		}
	}
	for _, name := range slices.Sorted(maps.Keys(s.Networks)) {
		if name != "default" {
			require(key.Child("networks", name), "networks", name)
		}
	}
	for i, v := range s.Volumes {
		if v.Type == types.VolumeTypeVolume && v.Source != "" {
			require(key.Child("volumes", i), "volumes", v.Source)
		} else if v.Type == types.VolumeTypeBind && v.Source == "" {
			r.fail(object.CodeMissingField, key.Child("volumes", i), "needs a source")
		}
	}
	for i, use := range s.Secrets {
		require(key.Child("secrets", i), "secrets", use.Source)
	}
	for i, use := range s.Configs {
		require(key.Child("configs", i), "configs", use.Source)
	}
}

// refuseReference reports a name that is not among the declared ones.
func (r *reader) refuseReference(key Key, n *node, kind, name string, declared []string) {
	remedy := fmt.Sprintf(": declare it in the top-level key %ss", kind)
	if best := display.Closest(name, declared); best != "" {
		remedy = fmt.Sprintf(" (did you mean %q?)", best)
	} else if kind == "profile" || kind == "service" {
		remedy = ": check its spelling"
	}
	if len(n.allVariables()) > 0 && key[len(key)-1] == name {
		key = key[:len(key)-1]
	}
	r.refuse(object.CodeUndeclaredReference, key, n, "%s %s is not declared%s", kind, shown(n, name), remedy)
}

// shown returns a name for a message, unless it comes from a variable.
func shown(n *node, name string) string {
	if places := n.allVariables(); len(places) > 0 {
		return fmt.Sprintf("from %s:%d", places[0].Path, places[0].Line)
	}
	return display.Printable(display.Shorten(name))
}

// checkDependencies also removes the optional dependencies on disabled services.
func (r *reader) checkDependencies(s types.ServiceConfig, service Key) {
	for _, name := range slices.Sorted(maps.Keys(s.DependsOn)) {
		key := r.dependencyKey(service, name)
		n, _ := r.root.find(key)
		_, isEnabled := r.Services[name]
		switch _, isDisabled := r.DisabledServices[name]; {
		case isEnabled:
		case !isDisabled:
			r.refuseReference(key, n, "service", name, slices.Collect(maps.Keys(r.Services)))
		case s.DependsOn[name].Required:
			const text = "service %s has a profile that is not enabled: add the profile to x-mainstay.profiles"
			r.refuse(object.CodeUndeclaredReference, key, n, text, name)
		default:
			delete(s.DependsOn, name)
		}
	}
}

// dependencyKey returns the key by which a service depends on another. Several keys imply a dependency.
func (r *reader) dependencyKey(service Key, name string) Key {
	for _, field := range []string{"depends_on", "links", "volumes_from"} {
		if _, ok := r.root.find(service.Child(field, name)); ok {
			return service.Child(field, name)
		}
	}
	for _, field := range []string{"network_mode", "ipc", "pid", "uts"} {
		if r.root.get(service.Child(field)...).text() == types.ServicePrefix+name {
			return service.Child(field)
		}
	}
	return service
}

// checkCycles follows the dependencies of the last service in chain.
func (r *reader) checkCycles(chain []string, isDone map[string]bool) {
	last := chain[len(chain)-1]
	if isDone[last] {
		return
	}
	for _, name := range slices.Sorted(maps.Keys(r.Services[last].DependsOn)) {
		if i := slices.Index(chain, name); i >= 0 {
			const text = "the services wait for each other (%s -> %s): remove one dependency"
			key := r.dependencyKey(Key{"services", last}, name)
			r.fail(object.CodeConflict, key, text, strings.Join(chain[i:], " -> "), name)
		} else {
			r.checkCycles(append(chain, name), isDone)
		}
	}
	isDone[last] = true
}

// checkDeploy reports the keys of a service that contradict their counterparts in deploy.
func (r *reader) checkDeploy(s types.ServiceConfig, key Key) {
	compare := func(field, other string, differs bool) {
		if differs {
			r.fail(object.CodeConflict, key.Child(field), "differs from deploy.%s: remove one of them", other)
		}
	}
	compare("scale", "replicas", s.Scale != nil && s.Deploy.Replicas != nil && *s.Scale != *s.Deploy.Replicas)
	if l := s.Deploy.Resources.Limits; l != nil {
		compare("cpus", "resources.limits.cpus", differ(s.CPUS, l.NanoCPUs.Value()))
		compare("mem_limit", "resources.limits.memory", differ(s.MemLimit, l.MemoryBytes))
		compare("pids_limit", "resources.limits.pids", differ(s.PidsLimit, l.Pids))
	}
	if reserved := s.Deploy.Resources.Reservations; reserved != nil {
		compare("mem_reservation", "resources.reservations.memory", differ(s.MemReservation, reserved.MemoryBytes))
	}
}

// differ reports whether both values are set, and not equal.
func differ[T comparable](a, b T) bool {
	var unset T
	return a != unset && b != unset && a != b
}
