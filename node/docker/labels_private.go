package docker

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	corev1 "k8s.io/api/core/v1"
)

// Private labels hold decrypted values, or could confirm a guess of one. The engine's labels are in every list and
// event, and collectors export them. So these are stored like hidden variables: see noHealthCheck. Containers of
// earlier releases have them as ordinary labels.
const (
	labelManifest = "mainstay.dev/manifest" // the Pod's metadata and spec as JSON
	labelSpecHash = "mainstay.dev/spec-hash"
)

var privateLabels = []string{labelManifest, labelSpecHash}

// hidePrivateLabels returns the configuration that the engine gets.
func hidePrivateLabels(config container.Config) *container.Config {
	config.Labels = maps.Clone(config.Labels)
	for _, name := range privateLabels {
		if value, isSet := config.Labels[name]; isSet {
			words := slices.Concat([]string{noHealthCheck}, hiddenPairs(&config), []string{name + "=" + value})
			config.Healthcheck = &container.HealthConfig{Test: words}
			delete(config.Labels, name)
		}
	}
	return &config
}

// hiddenPairs returns a container's hidden variables and private labels, each as NAME=value.
func hiddenPairs(config *container.Config) []string {
	if h := config.Healthcheck; h != nil && len(h.Test) > 1 && h.Test[0] == noHealthCheck {
		return h.Test[1:]
	}
	return nil
}

// labelsAndHiddenEnv returns all labels of an inspected container, also the private ones, and its hidden variables.
func labelsAndHiddenEnv(config *container.Config) (labels map[string]string, hiddenEnv []string) {
	labels = map[string]string{}
	maps.Copy(labels, config.Labels)
	for _, pair := range hiddenPairs(config) {
		name, value, _ := strings.Cut(pair, "=")
		if slices.Contains(privateLabels, name) {
			labels[name] = value
		} else {
			hiddenEnv = append(hiddenEnv, pair)
		}
	}
	return labels, hiddenEnv
}

// storedSpec is what a container's private labels hold. It never changes.
type storedSpec struct {
	pod  *corev1.Pod
	hash string // see runtime.ContainerHash
}

func storedSpecIn(config *container.Config) storedSpec {
	labels, _ := labelsAndHiddenEnv(config)
	return storedSpec{pod: decodePod(labels), hash: labels[labelSpecHash]}
}

// storedSpecOf inspects a listed container, unless its spec is cached. A manifest among the listed labels would not do,
// because it may be inherited from the image.
func (e *engine) storedSpecOf(ctx context.Context, c *container.Summary) (storedSpec, error) {
	if cached := e.cache.spec(c.ID); cached.pod != nil {
		return cached, nil
	}
	if c.State == stateUnlisted {
		return storedSpec{pod: decodePod(c.Labels)}, nil
	}
	inspected, err := e.inspect(ctx, c.ID)
	if err != nil {
		return storedSpec{}, err
	}
	spec := storedSpecIn(inspected.Config)
	e.cache.setSpec(c.ID, spec)
	return spec, nil
}

// storedSpecs returns the specs of the listed containers of Pods, by ID. It omits containers that are gone by now.
func (e *engine) storedSpecs(ctx context.Context, list []container.Summary) (map[string]storedSpec, error) {
	specs := make(map[string]storedSpec, len(list))
	for i := range list {
		if _, ours := e.identify(list[i].Labels); !ours {
			continue
		}
		spec, err := e.storedSpecOf(ctx, &list[i])
		if err == nil {
			specs[list[i].ID] = spec
		} else if ignoreNotFound(err) != nil {
			return nil, err
		}
	}
	return specs, nil
}
