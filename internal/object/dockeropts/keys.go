package dockeropts

import (
	"reflect"
	"slices"
	"strings"
)

// DockerOptionsLevel is the minimum storage format level at which servers understand Docker options. An older server
// would put the Pod on a node that ignores them.
const DockerOptionsLevel = 6

// IsDockerOption reports whether an annotation is in the domain of Docker options, whether or not the option exists.
func IsDockerOption(key string) bool {
	return strings.HasPrefix(key, dockerOptionDomain) || strings.Contains(key, "."+dockerOptionDomain)
}

// SplitDockerOption returns the parts of a Docker option's key. container is "" for an option of the Pod.
func SplitDockerOption(key string) (container, option string) {
	container, option, _ = strings.Cut(key, dockerOptionDomain)
	return strings.TrimSuffix(container, "."), option
}

// DockerOptionKeys returns the annotations that are Docker options, sorted.
func DockerOptionKeys(annotations map[string]string) (keys []string) {
	for key := range annotations {
		if IsDockerOption(key) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys
}

// HasDockerOptions reports whether any annotation is a Docker option.
func HasDockerOptions(annotations map[string]string) bool {
	for key := range annotations {
		if IsDockerOption(key) {
			return true
		}
	}
	return false
}

// SameDockerOptions reports whether two Pods' annotations hold the same Docker options.
func SameDockerOptions(a, b map[string]string) bool {
	keys := DockerOptionKeys(a)
	return slices.Equal(keys, DockerOptionKeys(b)) &&
		!slices.ContainsFunc(keys, func(key string) bool { return a[key] != b[key] })
}

// OptionNames returns the names of the options in PodOptions or ContainerOptions.
func OptionNames[T PodOptions | ContainerOptions]() (names []string) {
	for field := range reflect.TypeFor[T]().Fields() {
		names = append(names, optionName(field))
	}
	return names
}
