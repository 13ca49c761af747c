package convert

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/gitsync/load/encrypted"
	"github.com/mainstay-cluster/mainstay/gitsync/load/source/compose/project"
	"github.com/mainstay-cluster/mainstay/gitsync/load/yamltree"
	"github.com/mainstay-cluster/mainstay/internal/object"
)

// setEnvironment converts the variables and the commands of a service. Their secret text goes into one Secret.
func (c *converter) setEnvironment(s *service) {
	for _, name := range slices.Sorted(maps.Keys(s.Environment)) {
		switch value, key := s.Environment[name], s.key.Child("environment", name); {
		case value == nil: // Compose does not set it either
		case c.project.IsSecret(key):
			c.addSecretVariable(s, name, *value, key)
		default:
			s.addVariable(corev1.EnvVar{Name: name, Value: literal(*value)}, key)
		}
	}
	c.setCommand(s)
	c.setProbeAndHooks(s)
}

func (s *service) addVariable(variable corev1.EnvVar, key project.Key) {
	s.origins[fmt.Sprintf("env[%d]", len(s.container.Env))] = key
	s.container.Env = append(s.container.Env, variable)
}

// addSecretVariable adds a variable whose value is in the service's Secret.
func (c *converter) addSecretVariable(s *service, name, value string, key project.Key) {
	if s.variables == nil {
		// No other name has a dot, so this one cannot collide.
		secret := &corev1.Secret{ObjectMeta: c.meta(s.name + ".env"), Data: map[string][]byte{}}
		secret.APIVersion, secret.Kind = "v1", "Secret"
		secret.Labels[object.ComposeServiceLabel] = labelValue(s.Name)
		s.variables = c.add(secret, key)
	}
	secret := s.variables.Value.(*corev1.Secret)
	ref := &corev1.SecretKeySelector{Key: name}
	ref.Name = secret.Name
	if len(validation.IsConfigMapKey(name)) > 0 {
		ref.Key = objectName(name) + "." + shortHash(name)
	}
	if encrypted.HasPlaceholder(value) { // in base64, it would not be found inside a longer text
		secret.StringData = withEntry(secret.StringData, ref.Key, value)
		s.variables.Origins["stringData["+ref.Key+"]"] = key
	} else {
		secret.Data[ref.Key] = []byte(value)
		s.variables.Origins["data["+ref.Key+"]"] = key
	}
	s.addVariable(corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{SecretKeyRef: ref}}, key)
}

// setCommand converts entrypoint and command. An empty one overrides the image's, and a nil one does not.
func (c *converter) setCommand(s *service) {
	s.container.Command = c.words(s, s.Entrypoint, s.key.Child("entrypoint"))
	s.container.Args = c.words(s, s.Command, s.key.Child("command"))
	s.origins["command"], s.origins["args"] = s.key.Child("entrypoint"), s.key.Child("command")
	if s.Entrypoint != nil && strings.Join(s.Entrypoint, " ") == "" {
		s.container.Command, s.options.NoEntrypoint = nil, true
	}
	s.options.NoCommand = s.Command != nil && len(s.Command) == 0 && s.Entrypoint == nil
}

// words returns the words of a command, escaped. A secret word becomes a reference to a hidden variable.
func (c *converter) words(s *service, command []string, key project.Key) (words []string) {
	written := c.written(key)
	isList := written != nil && written.Type == yamltree.List && len(written.Items) == len(command)
	for i, word := range command {
		origin := key
		if isList {
			origin = key.Child(i)
		}
		if !c.project.IsSecret(origin) {
			words = append(words, literal(word))
			continue
		}
		name := fmt.Sprintf("MAINSTAY_%s_%d", strings.ToUpper(key[len(s.key)]), i)
		for s.Environment[name] != nil {
			name += "_"
		}
		c.addSecretVariable(s, name, word, origin)
		s.options.HiddenEnv = append(s.options.HiddenEnv, name)
		words = append(words, "$("+name+")")
	}
	return words
}

// literal escapes the text that Kubernetes would expand in a command or a variable.
func literal(text string) string {
	if !strings.Contains(text, "$(") && !strings.Contains(text, "$$") {
		return text
	}
	return strings.ReplaceAll(text, "$", "$$")
}
