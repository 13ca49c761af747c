package setup

import (
	"os"
	"regexp"
	"slices"
	"strings"
)

// These patterns guess which variables are secret. The result is only a suggestion.
var (
	usualSecretName = regexp.MustCompile(`PASS|SECRET|TOKEN|KEY`)
	otherSecretName = regexp.MustCompile(`(?i)pass|pwd|secret|token|key|(^|_)(pw|dsn|salt)(_|$)`)
	// passwordInValue matches a URL, a DSN of Go's MySQL driver, and a connection string.
	passwordInValue = regexp.MustCompile(`(?i)://[^/:\s]*:\S+@|:\S+@(tcp|unix)\(|(password|pwd|secret|token)=\S`)

	assignment = regexp.MustCompile(`(?m)^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*=(.*)$`)
)

// secretKeysPattern returns the value of `secret encrypt --keys` for files of variables. It reads them from the disk,
// because Git may ignore them.
func secretKeysPattern(files []string) string {
	var names []string
	for _, file := range files {
		text, _ := os.ReadFile(file) // `secret encrypt` reports the error
		names = append(names, unusualSecrets(string(text))...)
	}
	patterns := []string{usualSecretName.String()}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		patterns = append(patterns, `\b`+regexp.QuoteMeta(name)+`\b`)
	}
	return strings.Join(patterns, "|")
}

// unusualSecrets returns the variables that seem to be secret, but that usualSecretName does not match.
func unusualSecrets(text string) (names []string) {
	for _, match := range assignment.FindAllStringSubmatch(text, -1) {
		name, value := match[1], match[2]
		seemsSecret := otherSecretName.MatchString(name) || passwordInValue.MatchString(value)
		if seemsSecret && !usualSecretName.MatchString(name) {
			names = append(names, name)
		}
	}
	return names
}
