package kube

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"

	"github.com/mainstay-cluster/mainstay/internal/display"
	"github.com/mainstay-cluster/mainstay/internal/object/dockeropts"
	"github.com/mainstay-cluster/mainstay/internal/object/podspec"
)

const misplacedOptionAdvice = "is a Docker option, which is only valid as an annotation of a Pod or a Pod template: " +
	"move it there"

// isKnownOption reports whether a key names a Docker option. Other kinds have annotations in the same domain.
func isKnownOption(key string) bool {
	if !dockeropts.IsDockerOption(key) {
		return false
	}
	_, option := dockeropts.SplitDockerOption(key)
	return slices.Contains(dockeropts.OptionNames[dockeropts.PodOptions](), option) ||
		slices.Contains(dockeropts.OptionNames[dockeropts.ContainerOptions](), option)
}

// optionCheck collects the errors in the Docker options of a Pod, or of one of its containers.
type optionCheck struct {
	at          *field.Path // of the annotations
	annotations map[string]string
	spec        *corev1.PodSpec
	container   *corev1.Container // nil for the Pod's options
	errs        field.ErrorList
}

// require reports an option that is set and not valid. detail must not quote the value, which may be encrypted.
func (c *optionCheck) require(valid bool, option, detail string) {
	key := dockeropts.PodOptionKey(option)
	if c.container != nil {
		key = dockeropts.ContainerOptionKey(c.container.Name, option)
	}
	if value, isSet := c.annotations[key]; isSet && !valid {
		c.errs = append(c.errs, field.Invalid(c.at.Key(key), value, detail))
	}
}

// strictDockerOptions checks the Docker options among the annotations of a Pod. at is the path of its metadata.
func strictDockerOptions(at *field.Path, annotations map[string]string, spec *corev1.PodSpec) field.ErrorList {
	keys := dockeropts.DockerOptionKeys(annotations)
	if len(keys) == 0 {
		return nil
	}
	c := &optionCheck{at: at.Child("annotations"), annotations: annotations, spec: spec}
	var containers []string
	for container := range podspec.Containers(spec) {
		containers = append(containers, container.Name)
	}
	for _, key := range keys {
		if detail := optionKeyProblem(key, containers); detail != "" {
			c.errs = append(c.errs, field.Forbidden(c.at.Key(key), detail))
		} else if detail := optionSyntaxProblem(key, annotations[key]); detail != "" {
			c.errs = append(c.errs, field.Invalid(c.at.Key(key), annotations[key], detail))
		}
	}
	if len(c.errs) > 0 {
		return c.errs
	}
	podOptions, _ := dockeropts.PodOptionsOf(annotations) // each value was decoded above
	c.checkPodOptions(&podOptions)
	for c.container = range podspec.Containers(spec) {
		options, _ := dockeropts.ContainerOptionsOf(annotations, c.container.Name)
		c.checkContainerOptions(&options)
	}
	return c.errs
}

// optionKeyProblem says why a key names no option of the Pod or of one of its containers, or returns "".
func optionKeyProblem(key string, containers []string) string {
	container, option := dockeropts.SplitDockerOption(key)
	ofPod, ofContainer := dockeropts.OptionNames[dockeropts.PodOptions](),
		dockeropts.OptionNames[dockeropts.ContainerOptions]()
	switch {
	case container != "" && !slices.Contains(containers, container):
		return "names no container of the Pod" + didYouMean(container, containers)
	case container == "" && slices.Contains(ofPod, option), container != "" && slices.Contains(ofContainer, option):
		return ""
	case slices.Contains(ofPod, option):
		return "is an option of the Pod: write " + dockeropts.PodOptionKey(option)
	case slices.Contains(ofContainer, option):
		return "is an option of a container: write " + dockeropts.ContainerOptionKey("CONTAINER", option)
	}
	return "is not a Docker option" + didYouMean(option, slices.Concat(ofContainer, ofPod))
}

func didYouMean(word string, known []string) string {
	if best := display.Closest(word, known); best != "" {
		return ": did you mean " + best + "?"
	}
	return ""
}

// optionSyntaxProblem says why the value of a known option cannot be decoded, or returns "".
func optionSyntaxProblem(key, value string) string {
	container, _ := dockeropts.SplitDockerOption(key)
	alone := map[string]string{key: value}
	_, podErr := dockeropts.PodOptionsOf(alone)
	_, containerErr := dockeropts.ContainerOptionsOf(alone, container)
	err := cmp.Or(podErr, containerErr)
	if err == nil {
		return ""
	}
	if wrong, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		return strings.TrimSpace(wrong.Field + " must be " + jsonTypeName(wrong.Type))
	}
	if _, name, ok := strings.Cut(err.Error(), "unknown field "); ok {
		return "has the unknown field " + name
	}
	return `must be one JSON value, such as true, 10, ["a"] or {"a": "b"}`
}

func jsonTypeName(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Bool:
		return "true or false"
	case reflect.String:
		return "a string"
	case reflect.Slice:
		return "a JSON list"
	case reflect.Map, reflect.Struct:
		return "a JSON object"
	}
	return "a whole number in range"
}

func (c *optionCheck) checkPodOptions(o *dockeropts.PodOptions) {
	c.checkFiles(o)
	c.require(dockerHostPattern(o.Hostname), "hostname", dockerHostDetail)
	c.require(c.spec.HostnameOverride == nil, "hostname", "conflicts with hostnameOverride: keep one")
	c.errs = append(c.errs, validateExtraHosts(c.at.Key(dockeropts.PodOptionKey("extraHosts")), o.ExtraHosts)...)
}

func (c *optionCheck) checkContainerOptions(o *dockeropts.ContainerOptions) {
	c.checkUser(o)
	c.checkCommand(o)
	c.checkLifecycle(o)
	c.checkTmpfs(o)
	c.checkMounts(o)
	c.checkFolders(o)
	c.checkDataFiles(o)
	c.require(slices.ContainsFunc(c.spec.Volumes, func(v corev1.Volume) bool {
		return v.Name == o.ImageVolumes && v.PersistentVolumeClaim != nil
	}), "imageVolumes", "must name a volume of the Pod that has a persistentVolumeClaim")
	c.checkDevices(o)
	c.checkSysctls(o)
	c.checkLimits(o)
	for _, name := range slices.Sorted(maps.Keys(o.Ulimits)) {
		c.require(slices.Contains(ulimitNames, name), "ulimits", "has an unknown limit"+didYouMean(name, ulimitNames))
		l := o.Ulimits[name]
		c.require(min(l.Soft, l.Hard) >= -1 && uint64(l.Soft) <= uint64(l.Hard), "ulimits",
			"must have a soft limit of at most the hard limit; -1 is unlimited")
	}
	c.require(!slices.ContainsFunc(slices.Collect(maps.Keys(o.Labels)), dockeropts.IsReservedLabel), "labels",
		"must not have a label of mainstay.dev or com.docker.compose")
	c.require(o.LogMaxSize > 0, "logMaxSize", mustBePositive)
	c.require(o.LogMaxFiles > 0 && o.LogMaxFiles <= maxLogFiles, "logMaxFiles", between(1, maxLogFiles))
}

func between(low, high int) string { return fmt.Sprintf("must be between %d and %d", low, high) }
