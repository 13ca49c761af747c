package convert

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
)

// setEnvironment converts environment, entrypoint and command.
func (c *converter) setEnvironment(s *service) {
	secret := &corev1.Secret{ObjectMeta: c.meta(s.name + ".env"), StringData: map[string]string{}}
	secret.APIVersion, secret.Kind = "v1", "Secret"
	for _, name := range slices.Sorted(maps.Keys(s.Environment)) {
		value, key := s.Environment[name], s.key.Child("environment", name)
		if value == nil {
			continue
		}
		variable := corev1.EnvVar{Name: name, Value: literal(*value)}
		if c.project.IsSecret(key) {
			secret.StringData[name] = *value
			ref := &corev1.SecretKeySelector{Key: name}
			ref.Name = secret.Name
			variable = corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{SecretKeyRef: ref}}
		}
		s.origins[fmt.Sprintf("env[%d]", len(s.container.Env))] = key
		s.container.Env = append(s.container.Env, variable)
	}
	if len(secret.StringData) > 0 {
		c.add(secret, s.key.Child("environment"))
	}
	for _, word := range s.Entrypoint {
		s.container.Command = append(s.container.Command, literal(word))
	}
	for _, word := range s.Command {
		s.container.Args = append(s.container.Args, literal(word))
	}
}

// literal escapes the text that Kubernetes would expand in a command or a variable.
func literal(text string) string {
	if !strings.Contains(text, "$(") && !strings.Contains(text, "$$") {
		return text
	}
	return strings.ReplaceAll(text, "$", "$$")
}
