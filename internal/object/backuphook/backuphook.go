// Package backuphook reads the commands that a claim or a Pod declares for its backups.
package backuphook

import (
	"encoding/json"
	"errors"
	"regexp"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation/field"
)

// jsonArray matches the start of a JSON array of strings, but not the shell's `[ -f FILE ]`.
var jsonArray = regexp.MustCompile(`^\s*\[(["'\]]|\s+"[^"]*"\s*,|\s*\n)`)

var errCommandArray = errors.New(`must be a valid JSON array of strings, such as ["/bin/sh", "-c", "sync"]`)

// ClaimCommand parses a command in an annotation of a claim: a JSON array, or else a script for /bin/sh.
func ClaimCommand(text string) ([]string, error) {
	command, err := commandArray(text)
	switch {
	case err == nil:
		return command, nil
	case strings.TrimSpace(text) == "":
		return nil, errors.New("is empty: write a command, or remove the annotation")
	case jsonArray.MatchString(text):
		return nil, err
	}
	return []string{"/bin/sh", "-c", text}, nil
}

func commandArray(text string) (command []string, err error) {
	if json.Unmarshal([]byte(text), &command) != nil || len(command) == 0 || command[0] == "" {
		return nil, errCommandArray
	}
	return command, nil
}

// The prefixes of Velero's hook annotations on Pods.
const (
	VeleroPreHook  = "pre." + veleroHook
	VeleroPostHook = "post." + veleroHook
	veleroHook     = "hook.backup.velero.io/" // the older name of VeleroPreHook
)

// veleroTimeout is Velero's default.
const veleroTimeout = 30 * time.Second

// Hook is a command that runs in a Pod before or after a backup.
type Hook struct {
	Container   string
	Command     []string
	Timeout     time.Duration
	IgnoreError bool
}

// VeleroHook returns a Pod's hook with the given prefix, or nil. The paths of the errors are relative to the Pod. As in
// Velero, the hook has defaults for the values that are wrong, and a command that is not an array gets no shell.
func VeleroHook(pod *corev1.PodTemplateSpec, prefix string) (hook *Hook, errs field.ErrorList) {
	if prefix == VeleroPreHook && pod.Annotations[prefix+"command"] == "" {
		prefix = veleroHook
	}
	value := func(name string) string { return pod.Annotations[prefix+name] }
	reject := func(name, detail string) {
		errs = append(errs, field.Forbidden(field.NewPath("metadata", "annotations").Key(prefix+name), detail))
	}
	if value("command") == "" || len(pod.Spec.Containers) == 0 {
		return nil, nil
	}
	hook = &Hook{Container: pod.Spec.Containers[0].Name, Command: []string{value("command")}, Timeout: veleroTimeout}
	if command, err := commandArray(value("command")); err == nil {
		hook.Command = command
	} else if strings.HasPrefix(value("command"), "[") {
		reject("command", err.Error())
	}
	if name := value("container"); name != "" {
		hook.Container = name
		if !HasContainer(&pod.Spec, name) {
			reject("container", "must name a container of the Pod")
		}
	}
	if timeout, err := time.ParseDuration(value("timeout")); err == nil && timeout > 0 {
		hook.Timeout = timeout
	} else if value("timeout") != "" && (err != nil || timeout < 0) {
		reject("timeout", "must be a duration with a unit, such as 90s")
	}
	hook.IgnoreError = value("on-error") == "Continue"
	if !slices.Contains(veleroModes, value("on-error")) {
		reject("on-error", "must be Fail or Continue")
	}
	return hook, errs
}

var veleroModes = []string{"", "Fail", "Continue"}

// HasContainer reports whether a Pod has a container or an init container of this name.
func HasContainer(spec *corev1.PodSpec, name string) bool {
	hasName := func(c corev1.Container) bool { return c.Name == name }
	return slices.ContainsFunc(spec.Containers, hasName) || slices.ContainsFunc(spec.InitContainers, hasName)
}
