// Package agentfeature says which features an agent must declare for the Docker options of a Pod. Agents and the
// scheduler share it, so a new option needs no code to stay off older agents. Start at Required.
package agentfeature

import (
	"fmt"
	"slices"

	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
)

// The options that dockeropts.FeatureDockerOptions stands for. Never add one: each later option is a feature of its
// own.
var (
	firstPodOptions       = []string{"files", "dockerDNS", "extraHosts", "project", "hostname"}
	firstContainerOptions = []string{
		"plain", "init", "user", "groups", "noEntrypoint", "noCommand", "hiddenEnv", "restart", "oneShot",
		"imageVolumes", "stopSignal", "stopSeconds", "healthCheck", "awaitReady", "tmpfs", "shmSize", "mounts",
		"devices", "deviceCgroupRules", "deviceRequests", "sysctls", "domainname", "ulimits", "pidsLimit",
		"memorySwap", "memoryReservation", "memorySwappiness", "cpuShares", "cpuSet", "oomScoreAdj",
		"logMaxSize", "logMaxFiles",
	}
)

// optionalOptions are ignored by earlier agents, whose Pods then run as they always have. If they needed a feature,
// each Compose service that changes during an upgrade would stay down until its agent is upgraded.
var optionalOptions = []string{"restartInPlace", "labels", "folders"}

func featureOf(key string) string {
	container, option := dockeropts.SplitDockerOption(key)
	switch {
	case slices.Contains(optionalOptions, option):
	case container == "" && !slices.Contains(firstPodOptions, option):
		return "DockerPodOption/" + option
	case container != "" && !slices.Contains(firstContainerOptions, option):
		return "DockerContainerOption/" + option
	}
	return dockeropts.FeatureDockerOptions
}

// Required returns the features that the options in a Pod's annotations need, sorted.
func Required(annotations map[string]string) (features []string) {
	for _, key := range dockeropts.DockerOptionKeys(annotations) {
		features = append(features, featureOf(key))
	}
	slices.Sort(features)
	return slices.Compact(features)
}

// Supported returns the features for all options that this version knows.
func Supported() []string {
	all := map[string]string{}
	for _, option := range dockeropts.OptionNames[dockeropts.PodOptions]() {
		all[dockeropts.PodOptionKey(option)] = ""
	}
	for _, option := range dockeropts.OptionNames[dockeropts.ContainerOptions]() {
		all[dockeropts.ContainerOptionKey("any", option)] = ""
	}
	return Required(all)
}

// CheckOptions returns an error if a Pod's annotations have an option that this version does not know.
func CheckOptions(annotations map[string]string) error {
	for _, key := range dockeropts.DockerOptionKeys(annotations) {
		if !slices.Contains(Supported(), featureOf(key)) {
			return fmt.Errorf("the node's agent does not know the option %s: upgrade the agent", key)
		}
	}
	_, err := dockeropts.PodOptionsOf(annotations)
	return err
}
