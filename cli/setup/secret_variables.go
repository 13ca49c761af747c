package setup

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/mainstay-cluster/mainstay/internal/redact"
)

// assignedValue spans lines if it is quoted. The last line of a key in base64 must not be taken for a variable's name.
const assignedValue = `((?:"(?:[^"\\]|\\.)*"|'[^']*')?.*)`

var (
	// usualSecretName begins the suggested pattern, so that it also covers variables that are added later.
	usualSecretName = regexp.MustCompile(`PASS|SECRET|TOKEN|KEY`)
	assignment      = regexp.MustCompile(`(?m)^[ \t]*(?:export[ \t]+)?([\w.-]+)[ \t]*=` + assignedValue + `$`)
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
		seemsSecret := redact.Setting(name, value) != value
		if seemsSecret && !usualSecretName.MatchString(name) {
			names = append(names, name)
		}
	}
	return names
}
