package object

import (
	"encoding/json"
	"fmt"
	"reflect"
	"strings"
)

// Docker options are settings of the engine for which a Pod has no field. Each is one annotation of the Pod:
// docker.mainstay.dev/OPTION for the Pod, and CONTAINER.docker.mainstay.dev/OPTION for one container. A value is JSON,
// unless the option is text.
const dockerOptionDomain = "docker.mainstay.dev/"

// FeatureDockerOptions is in a Node's status.declaredFeatures if its agent applies Docker options.
const FeatureDockerOptions = "DockerOptions"

// PodOptions are the Docker options of a Pod.
type PodOptions struct {
	// Networks lists the Compose networks that the Pod is on.
	Networks []string `json:"networks,omitempty"`

	// Project is the name of the Pod's Compose project, as Compose writes it.
	Project string `json:"project,omitempty"`
}

// ContainerOptions are the Docker options of a container.
type ContainerOptions struct {
	Init bool   `json:"init,omitempty"`
	User string `json:"user,omitempty"` // USER[:GROUP], by name or number
}

// PodOptionsOf returns the options in a Pod's annotations.
func PodOptionsOf(annotations map[string]string) (options PodOptions, err error) {
	err = readOptions(annotations, dockerOptionDomain, &options)
	return options, err
}

// ContainerOptionsOf returns the options of a container, from its Pod's annotations.
func ContainerOptionsOf(annotations map[string]string, container string) (options ContainerOptions, err error) {
	err = readOptions(annotations, ContainerOptionKey(container, ""), &options)
	return options, err
}

// PodOptionKey returns the annotation that holds an option of the Pod.
func PodOptionKey(option string) string { return dockerOptionDomain + option }

// ContainerOptionKey returns the annotation that holds an option of a container.
func ContainerOptionKey(container, option string) string {
	return container + "." + dockerOptionDomain + option
}

// Annotate adds the options to a Pod's annotations.
func (o PodOptions) Annotate(annotations map[string]string) {
	writeOptions(annotations, dockerOptionDomain, o)
}

// Annotate adds the options of a container to its Pod's annotations.
func (o ContainerOptions) Annotate(annotations map[string]string, container string) {
	writeOptions(annotations, ContainerOptionKey(container, ""), o)
}

func optionName(field reflect.StructField) string {
	name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
	return name
}

func writeOptions(annotations map[string]string, prefix string, options any) {
	for field, value := range reflect.ValueOf(options).Fields() {
		switch key := prefix + optionName(field); {
		case value.IsZero():
		case value.Kind() == reflect.String:
			annotations[key] = value.String()
		default:
			text, _ := json.Marshal(value.Interface()) // options hold nothing that cannot be encoded
			annotations[key] = string(text)
		}
	}
}

func readOptions(annotations map[string]string, prefix string, options any) error {
	if len(annotations) == 0 {
		return nil
	}
	for field, value := range reflect.ValueOf(options).Elem().Fields() {
		key := prefix + optionName(field)
		switch text, isSet := annotations[key]; {
		case !isSet:
		case value.Kind() == reflect.String:
			value.SetString(text)
		default:
			decoder := json.NewDecoder(strings.NewReader(text))
			decoder.DisallowUnknownFields()
			if err := decoder.Decode(value.Addr().Interface()); err != nil {
				return fmt.Errorf("annotation %s: %w", key, err)
			}
		}
	}
	return nil
}
