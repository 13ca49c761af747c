package networks

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	corev1 "k8s.io/api/core/v1"

	"github.com/mainstay-cluster/mainstay/node/docker/engine"
	"github.com/mainstay-cluster/mainstay/node/runtime"
)

// WarnOfNeighbors completes an error of checkComposeStopped with the containers that would no longer reach the project
// once Compose has stopped it. Only the node knows them, and afterwards nothing of the cluster fails.
func (en *External) WarnOfNeighbors(ctx context.Context, p *corev1.Pod, why error) error {
	wait, isWaiting := errors.AsType[*runtime.WaitError](why)
	if !isWaiting {
		return why
	}
	foreign, _ := en.engine.ListRunningForeign(ctx) // the Pod waits either way, and the next attempt lists them again
	for _, name := range en.unjoinedNetworks(p.Namespace) {
		if neighbors := neighborsOn(name, engine.ProjectOf(p), foreign); len(neighbors) > 0 {
			const text = "other containers (%s) would lose the project on the Docker network %s: first commit " +
				"`external: true` and `name: %[2]s` for that network; %s"
			wait.Message = fmt.Sprintf(text, engine.DescribeContainers(neighbors), name, wait.Message)
		}
	}
	return why
}

// unjoinedNetworks returns the networks of a project that exist only in the cluster, sorted.
func (en *External) unjoinedNetworks(namespace string) []string {
	en.mu.Lock()
	defer en.mu.Unlock()
	names := map[string]bool{}
	for key, spec := range en.specs {
		if key.Namespace == namespace && !spec.Joins && key.Network != network.NetworkBridge {
			names[key.Network] = true
		}
	}
	return slices.Sorted(maps.Keys(names))
}

// neighborsOn returns the containers on a network that do not belong to a project.
func neighborsOn(name, project string, all []container.Summary) (found []container.Summary) {
	for _, c := range all {
		isOnNetwork := c.NetworkSettings != nil && c.NetworkSettings.Networks[name] != nil
		if isOnNetwork && c.Labels[engine.ComposeProjectLabel] != project {
			found = append(found, c)
		}
	}
	return found
}
