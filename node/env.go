package node

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/kubectl/pkg/util/fieldpath"
	"k8s.io/kubectl/pkg/util/resource"
	"k8s.io/utils/ptr"

	"github.com/mainstay-cluster/mainstay/internal/nodeproto"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// envData holds the values that a container's environment can refer to. ConfigMaps and Secrets come from the Pod's
// namespace.
type envData struct {
	Pod         *corev1.Pod
	PodIP       string
	HostIPs     []string
	Allocatable corev1.ResourceList // the node's resources; the default for unset limits
	ConfigMaps  envSources
	Secrets     envSources
	Services    []*corev1.Service // Services for which the container gets variables
}

// envSources holds the data of ConfigMaps, or of Secrets.
type envSources struct {
	kind   string
	byName map[string]map[string]string
}

// data returns the data of an object. It returns nil and no error for an optional object that does not exist.
func (s envSources) data(name string, optional *bool) (map[string]string, error) {
	data, exists := s.byName[name]
	if !exists && !ptr.Deref(optional, false) {
		return nil, fmt.Errorf("%s %q not found", strings.ToLower(s.kind), name)
	}
	return data, nil
}

// value returns the value of a key. found is false if the object or the key does not exist.
func (s envSources) value(namespace, name, key string, optional *bool) (value string, found bool, err error) {
	data, err := s.data(name, optional)
	value, found = data[key]
	if err == nil && !found && !ptr.Deref(optional, false) {
		err = fmt.Errorf("couldn't find key %s in %s %s/%s", key, s.kind, namespace, name)
	}
	return value, found, err
}

// setConfig replaces the ConfigMaps and Secrets with those in config. A nil config clears them.
func (s *envData) setConfig(config *nodeproto.ConfigResponse) {
	s.ConfigMaps = envSources{kind: "ConfigMap", byName: map[string]map[string]string{}}
	s.Secrets = envSources{kind: "Secret", byName: map[string]map[string]string{}}
	if config == nil {
		return
	}
	for _, cm := range config.ConfigMaps {
		s.ConfigMaps.byName[cm.Name] = cm.Data
	}
	for _, secret := range config.Secrets {
		data := map[string]string{}
		for key, value := range secret.Data {
			data[key] = string(value)
		}
		s.Secrets.byName[secret.Name] = data
	}
}

// resolveEnv resolves a container's env and envFrom as Kubernetes does, in a fixed order: the names from envFrom,
// sorted; then env as declared; then the variables of Services, except for names that are already set. Errors name what
// is missing and never contain a value.
func resolveEnv(c *corev1.Container, s envData) ([]string, error) {
	values := map[string]string{}
	for i := range c.EnvFrom {
		if err := s.addEnvFrom(&c.EnvFrom[i], values); err != nil {
			return nil, err
		}
	}
	order := slices.Sorted(maps.Keys(values))
	links := linkVariables(s.Services)
	declared, err := s.addEnv(c, values, links)
	if err != nil {
		return nil, err
	}
	order = append(order, declared...)
	for _, l := range links {
		if _, declared := values[l.Name]; !declared {
			order = append(order, l.Name)
			values[l.Name] = l.Value
		}
	}
	env := make([]string, 0, len(order))
	for _, name := range order {
		env = append(env, name+"="+values[name])
	}
	return env, nil
}

// AddEnv adds a container's env to values, and returns the names that it added. A value may refer to earlier variables
// and to Service links.
func (s *envData) addEnv(
	c *corev1.Container, values map[string]string, links []corev1.EnvVar,
) (added []string, err error) {
	lookup := func(name string) (string, bool) {
		if v, ok := values[name]; ok {
			return v, true
		}
		i := slices.IndexFunc(links, func(l corev1.EnvVar) bool { return l.Name == name })
		if i < 0 {
			return "", false
		}
		return links[i].Value, true
	}
	for i := range c.Env {
		e := &c.Env[i]
		value := runtime.Expand(e.Value, lookup)
		found := true
		if e.Value == "" && e.ValueFrom != nil {
			if value, found, err = s.resolveValueFrom(c, e); err != nil {
				return nil, err
			}
		}
		if !found {
			continue
		}
		if _, exists := values[e.Name]; !exists {
			added = append(added, e.Name)
		}
		values[e.Name] = value
	}
	return added, nil
}

// addEnvFrom copies every key of a ConfigMap or Secret into the map. Validation allows only one of the two.
func (s *envData) addEnvFrom(from *corev1.EnvFromSource, into map[string]string) (err error) {
	var data map[string]string
	if ref := from.ConfigMapRef; ref != nil {
		data, err = s.ConfigMaps.data(ref.Name, ref.Optional)
	} else if ref := from.SecretRef; ref != nil {
		data, err = s.Secrets.data(ref.Name, ref.Optional)
	}
	for key, value := range data {
		into[from.Prefix+key] = value
	}
	return err
}

// resolveValueFrom resolves a valueFrom. found is false if the source does not exist but is optional.
func (s *envData) resolveValueFrom(c *corev1.Container, e *corev1.EnvVar) (value string, found bool, err error) {
	switch from := e.ValueFrom; {
	case from.FieldRef != nil:
		value, err = s.resolveFieldRef(from.FieldRef.FieldPath)
		return value, err == nil, err
	case from.ResourceFieldRef != nil:
		value, err = s.resolveResourceFieldRef(c, from.ResourceFieldRef)
		return value, err == nil, err
	case from.ConfigMapKeyRef != nil:
		ref := from.ConfigMapKeyRef
		return s.ConfigMaps.value(s.Pod.Namespace, ref.Name, ref.Key, ref.Optional)
	case from.SecretKeyRef != nil:
		ref := from.SecretKeyRef
		return s.Secrets.value(s.Pod.Namespace, ref.Name, ref.Key, ref.Optional)
	default:
		return "", false, fmt.Errorf("environment variable %s has an unsupported source", e.Name)
	}
}

// resolveFieldRef resolves a fieldRef.
func (s *envData) resolveFieldRef(path string) (string, error) {
	switch path {
	case "spec.nodeName":
		return s.Pod.Spec.NodeName, nil
	case "spec.serviceAccountName":
		return s.Pod.Spec.ServiceAccountName, nil
	case "status.podIP", "status.podIPs":
		return s.PodIP, nil
	case "status.hostIP":
		return strings.Join(s.HostIPs[:min(1, len(s.HostIPs))], ""), nil
	case "status.hostIPs":
		return strings.Join(s.HostIPs, ","), nil
	}
	return fieldpath.ExtractFieldPathAsString(s.Pod, path)
}

// limitedResources lists the resources whose limits a container can refer to.
var limitedResources = []corev1.ResourceName{
	corev1.ResourceCPU,
	corev1.ResourceMemory,
	corev1.ResourceEphemeralStorage,
}

// resolveResourceFieldRef resolves a resourceFieldRef. An unset limit defaults to the node's allocatable amount.
func (s *envData) resolveResourceFieldRef(c *corev1.Container, ref *corev1.ResourceFieldSelector) (string, error) {
	c = cmp.Or(findContainer(s.Pod, ref.ContainerName), c).DeepCopy()
	if c.Resources.Limits == nil {
		c.Resources.Limits = corev1.ResourceList{}
	}
	for _, name := range limitedResources {
		if _, set := c.Resources.Limits[name]; !set {
			if limit, ok := s.Allocatable[name]; ok {
				c.Resources.Limits[name] = limit
			}
		}
	}
	return resource.ExtractContainerResourceValue(ref, c)
}

// needsConfig reports whether the container refers to any ConfigMap or Secret.
func needsConfig(c *corev1.Container) bool {
	return len(c.EnvFrom) > 0 || slices.ContainsFunc(c.Env, func(e corev1.EnvVar) bool {
		return e.ValueFrom != nil && (e.ValueFrom.ConfigMapKeyRef != nil || e.ValueFrom.SecretKeyRef != nil)
	})
}
