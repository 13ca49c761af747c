package redact

import (
	"maps"
	"slices"
)

// minArgument is the length from which an argument can be a secret. A shorter one would hide the numbers of the steps.
const minArgument = 4

// ForBuild returns a function that removes a build's secrets from the name of a step or from an error. Those quote the
// Dockerfile with its arguments expanded, so the function also hides what only seems to be secret.
func ForBuild(secrets map[string][]byte, args map[string]string) (hide func(string) string) {
	values := slices.Collect(maps.Values(secrets))
	for name, value := range args {
		if len(value) >= minArgument && IsSecret(name, value) {
			values = append(values, []byte(value))
		}
	}
	replacer := replacerOf(values)
	return func(text string) string { return Passwords(replacer.Replace(text)) }
}
