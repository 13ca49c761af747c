package node

import (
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
// namespace and are keyed by name.
type envData struct {
	Pod         *corev1.Pod
	PodIP       string
	HostIPs     []string
	Allocatable corev1.ResourceList // the node's resources; the default for unset limits
	ConfigMaps  map[string]*corev1.ConfigMap
	Secrets     map[string]*corev1.Secret
	Services    []*corev1.Service // Services for which the container gets variables
}

// setConfig replaces the ConfigMaps and Secrets with those in config. A nil config clears them.
func (s *envData) setConfig(config *nodeproto.ConfigResponse) {
	s.ConfigMaps = map[string]*corev1.ConfigMap{}
	s.Secrets = map[string]*corev1.Secret{}
	if config == nil {
		return
	}
	for i := range config.ConfigMaps {
		s.ConfigMaps[config.ConfigMaps[i].Name] = &config.ConfigMaps[i]
	}
	for i := range config.Secrets {
		s.Secrets[config.Secrets[i].Name] = &config.Secrets[i]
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
		if _, declared := values[l.name]; !declared {
			order = append(order, l.name)
			values[l.name] = l.value
		}
	}
	env := make([]string, 0, len(order))
	for _, name := range order {
		env = append(env, name+"="+values[name])
	}
	return env, nil
}

// addEnv adds a container's env to values, and returns the names that it added. A value may refer to earlier variables
// and to Service links.
func (s *envData) addEnv(c *corev1.Container, values map[string]string, links []envVar) (added []string, err error) {
	lookup := func(name string) (string, bool) {
		if v, ok := values[name]; ok {
			return v, true
		}
		i := slices.IndexFunc(links, func(l envVar) bool { return l.name == name })
		if i < 0 {
			return "", false
		}
		return links[i].value, true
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

// addEnvFrom copies every key of a ConfigMap or Secret into the map.
func (s *envData) addEnvFrom(from *corev1.EnvFromSource, into map[string]string) error {
	if ref := from.ConfigMapRef; ref != nil {
		cm, err := s.configMap(ref.Name, ref.Optional)
		if cm == nil {
			return err
		}
		for key, value := range cm.Data {
			into[from.Prefix+key] = value
		}
	}
	if ref := from.SecretRef; ref != nil {
		secret, err := s.secret(ref.Name, ref.Optional)
		if secret == nil {
			return err
		}
		for key, value := range secret.Data {
			into[from.Prefix+key] = string(value)
		}
	}
	return nil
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
		cm, err := s.configMap(ref.Name, ref.Optional)
		if cm == nil {
			return "", false, err
		}
		value, found = cm.Data[ref.Key]
		if !found && !ptr.Deref(ref.Optional, false) {
			err = s.missingKeyError("ConfigMap", ref.Name, ref.Key)
		}
		return value, found, err
	case from.SecretKeyRef != nil:
		ref := from.SecretKeyRef
		secret, err := s.secret(ref.Name, ref.Optional)
		if secret == nil {
			return "", false, err
		}
		raw, found := secret.Data[ref.Key]
		if !found && !ptr.Deref(ref.Optional, false) {
			err = s.missingKeyError("Secret", ref.Name, ref.Key)
		}
		return string(raw), found, err
	default:
		return "", false, fmt.Errorf("environment variable %s has an unsupported source", e.Name)
	}
}

func (s *envData) missingKeyError(kind, name, key string) error {
	return fmt.Errorf("couldn't find key %s in %s %s/%s", key, kind, s.Pod.Namespace, name)
}

// configMap returns nil and no error for an optional ConfigMap that does not exist.
func (s *envData) configMap(name string, optional *bool) (*corev1.ConfigMap, error) {
	if cm := s.ConfigMaps[name]; cm != nil || ptr.Deref(optional, false) {
		return cm, nil
	}
	return nil, fmt.Errorf("configmap %q not found", name)
}

// secret is like configMap.
func (s *envData) secret(name string, optional *bool) (*corev1.Secret, error) {
	if secret := s.Secrets[name]; secret != nil || ptr.Deref(optional, false) {
		return secret, nil
	}
	return nil, fmt.Errorf("secret %q not found", name)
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
	if ref.ContainerName != "" {
		for other := range containers(s.Pod) {
			if other.Name == ref.ContainerName {
				c = other
			}
		}
	}
	c = c.DeepCopy()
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
