package convert

import (
	"fmt"
	"strings"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/mainstay-cluster/mainstay/internal/composeview"
	"github.com/mainstay-cluster/mainstay/manifest/encrypted"
	"github.com/mainstay-cluster/mainstay/manifest/source/compose/project"
	"github.com/mainstay-cluster/mainstay/manifest/yamltree"
)

// setEnvironment converts the variables and the commands of a service. Their secret text goes into one Secret.
func (b containerBuilder) setEnvironment() {
	for _, name := range sortedKeys(b.Environment) {
		switch value, key := b.Environment[name], b.key.Child("environment", name); {
		case value == nil: // Compose does not set it either
		case b.project.IsSecret(key):
			b.addSecretVariable(name, *value, key)
		default:
			b.addVariable(corev1.EnvVar{Name: name, Value: literal(*value)}, key)
		}
	}
	b.setCommand()
	b.setProbeAndHooks()
}

func (s *service) addVariable(variable corev1.EnvVar, key project.Key) {
	s.origins[fmt.Sprintf("env[%d]", len(s.container.Env))] = key
	s.container.Env = append(s.container.Env, variable)
}

// addSecretVariable adds a variable whose value is in the service's Secret.
func (b containerBuilder) addSecretVariable(name, value string, key project.Key) {
	if b.variables == nil {
		secret := &corev1.Secret{ObjectMeta: b.ownedBy(b.service, b.name+".env"), Data: map[string][]byte{}}
		b.variables = b.add(secret, key)
	}
	secret := b.variables.Value.(*corev1.Secret)
	ref := &corev1.SecretKeySelector{Key: name}
	ref.Name = secret.Name
	if len(validation.IsConfigMapKey(name)) > 0 {
		ref.Key = objectName(name) + "." + composeview.ShortHash(name)
	}
	if encrypted.HasPlaceholder(value) { // in base64, it would not be found inside a longer text
		secret.StringData = withEntry(secret.StringData, ref.Key, value)
		b.variables.Origins["stringData["+ref.Key+"]"] = key
	} else {
		secret.Data[ref.Key] = []byte(value)
		b.variables.Origins["data["+ref.Key+"]"] = key
	}
	b.addVariable(corev1.EnvVar{Name: name, ValueFrom: &corev1.EnvVarSource{SecretKeyRef: ref}}, key)
}

// setCommand converts entrypoint and command. An empty one overrides the image's, and a nil one does not.
func (b containerBuilder) setCommand() {
	b.container.Command = b.words(b.Entrypoint, b.key.Child("entrypoint"))
	b.container.Args = b.words(b.Command, b.key.Child("command"))
	b.origins["command"], b.origins["args"] = b.key.Child("entrypoint"), b.key.Child("command")
	if b.Entrypoint != nil && strings.Join(b.Entrypoint, " ") == "" {
		b.container.Command, b.options.NoEntrypoint = nil, true
	}
	b.options.NoCommand = b.Command != nil && len(b.Command) == 0 && b.Entrypoint == nil
}

// words returns the words of a command, escaped or hidden.
func (b containerBuilder) words(command []string, key project.Key) (words []string) {
	written := b.valueAt(key)
	isList := written != nil && written.Type == yamltree.List && len(written.Items) == len(command)
	for i, word := range command {
		origin := key
		if isList {
			origin = key.Child(i)
		}
		words = append(words, b.escapeOrHide(word, origin, i))
	}
	return words
}

// escapeOrHide returns a text that the node expands to the i-th value of a key. A secret value becomes a reference to a
// hidden variable.
func (b containerBuilder) escapeOrHide(value string, key project.Key, i int) string {
	if !b.project.IsSecret(key) {
		return literal(value)
	}
	name := fmt.Sprintf("MAINSTAY_%s_%d", strings.ToUpper(key[len(b.key)]), i)
	for b.Environment[name] != nil {
		name += "_"
	}
	b.addSecretVariable(name, value, key)
	b.options.HiddenEnv = append(b.options.HiddenEnv, name)
	return "$(" + name + ")"
}

// literal escapes the text that Kubernetes would expand in a command or a variable.
func literal(text string) string {
	if !strings.Contains(text, "$(") && !strings.Contains(text, "$$") {
		return text
	}
	return strings.ReplaceAll(text, "$", "$$")
}
